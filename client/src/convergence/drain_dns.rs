//! Finds out whether public DNS names still lead clients to drained nodes.

use crate::{Client, Control};
use weft_proto::object::{Node, Omission};
use weft_proto::wire;

/// What a name means for a reboot, from the least to the worst.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum InDns {
    /// It keeps the address, and waiting would not change that.
    Stays(String),
    /// The address is on its way out.
    Leaving(String),
    /// The address should leave, but cannot.
    Stuck(String),
}

/// Returns the worst finding; `None` if no client is led to these nodes.
pub(super) async fn find(client: &Client, nodes: &[Node]) -> anyhow::Result<Option<InDns>> {
    let response = client.read(&wire::ListDnsNamesRequest {}, Control::list_dns_names).await?;
    let going: Vec<&str> = nodes.iter().map(|node| node.id.as_str()).collect();
    Ok(judge(&response, &going))
}

fn judge(listed: &wire::ListDnsNamesResponse, going: &[&str]) -> Option<InDns> {
    let (going, others): (Vec<_>, Vec<_>) =
        listed.nodes.iter().partition(|node| going.contains(&node.id.as_str()));
    let serving = || others.iter().filter(|node| node.omission.is_empty());
    let has_successor = others
        .iter()
        .any(|it| !matches!(it.omission.parse(), Ok(Omission::NoIngress | Omission::NoAddress)));
    let of_address = |managed: &wire::ManagedName, address: &String| {
        let name = &managed.name;
        let leaving = managed.leaving.iter().find(|it| it.address == *address);
        if leaving.is_some_and(|it| it.cached_until_ms.is_some()) && managed.pause.is_empty() {
            let text = format!("{name} no longer points to {address}: waiting for its TTL to pass");
            return Some(InDns::Leaving(text));
        }
        if leaving.is_none()
            && !managed.wanted.contains(address)
            && !managed.served.contains(address)
        {
            return None;
        }
        let points = format!("{name} still points to {address}");
        Some(if !has_successor {
            InDns::Stays(format!(
                "{points}, and has no other node: a reboot interrupts its clients"
            ))
        } else if !managed.pause.is_empty() {
            InDns::Stuck(format!("{name} may still point to {address}, and is paused"))
        } else if let Some(failure) = &managed.failure {
            InDns::Stuck(format!("{points}: {}", failure.error))
        } else if serving().next().is_none() {
            InDns::Leaving(format!("{points}: waiting for another node that can serve"))
        } else {
            InDns::Leaving(format!("{points}: waiting for its name servers"))
        })
    };
    going
        .iter()
        .flat_map(|node| &node.addresses)
        // Nodes behind one load balancer share its address.
        .filter(|address| !serving().any(|node| node.addresses.contains(address)))
        .filter_map(|address| listed.names.iter().filter_map(|it| of_address(it, address)).max())
        .max()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Judges the drain of node `a`, whose address is `a`, next to a node with this omission.
    fn drained(name: &wire::ManagedName, other: &str) -> Option<InDns> {
        let nodes = [("a", "drained"), ("b", other)].map(|(id, omission)| wire::DnsNode {
            id: id.to_owned(),
            addresses: vec![id.to_owned()],
            omission: omission.to_owned(),
            ..Default::default()
        });
        judge(
            &wire::ListDnsNamesResponse { names: vec![name.clone()], nodes: nodes.into() },
            &["a"],
        )
    }

    #[test]
    fn a_drain_waits_for_servers_and_caches_and_notices_a_failing_provider() {
        let mut name = wire::ManagedName { wanted: vec!["a".to_owned()], ..Default::default() };
        assert!(matches!(drained(&name, ""), Some(InDns::Leaving(_))));
        assert!(matches!(drained(&name, "down"), Some(InDns::Leaving(_))));
        assert!(matches!(drained(&name, "no-address"), Some(InDns::Stays(_))));
        name.wanted = vec!["b".to_owned()];
        name.leaving =
            vec![wire::LeavingAddress { address: "a".to_owned(), cached_until_ms: None }];
        name.failure = Some(wire::DnsFailure::default());
        assert!(matches!(drained(&name, ""), Some(InDns::Stuck(_))));
        name.leaving[0].cached_until_ms = Some(1);
        assert!(matches!(drained(&name, ""), Some(InDns::Leaving(_))));
        name.leaving.clear();
        assert_eq!(drained(&name, ""), None);
    }
}
