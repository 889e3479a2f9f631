//! Warns about nodes that do not support a service's load-balancing algorithm.

use crate::fetch;
use weft_client::Client;
use weft_proto::object::{NodeDescription, Service, VipBackend};
use weft_proto::spec::VipScheduler;

/// Prints the warning to standard error. Does nothing if the user may not list nodes.
pub(super) async fn warn_unsupported(client: &Client, service: &Service) {
    let vip_scheduler = service.spec.vip_scheduler;
    if vip_scheduler != VipScheduler::Lc || service.vips.is_empty() {
        return;
    }
    let Ok(nodes) = fetch::nodes(client).await else {
        return;
    };
    let descriptions: Vec<_> = nodes.all.iter().map(|node| &node.description).collect();
    if let Some(note) = unsupported_warning(vip_scheduler, &descriptions) {
        eprintln!("{note}");
    }
}

/// Builds the warning; `None` if all nodes support the algorithm. Pure.
fn unsupported_warning(vip_scheduler: VipScheduler, nodes: &[&NodeDescription]) -> Option<String> {
    let counts_none = |node: &&&NodeDescription| node.vip_backend == Some(VipBackend::Nftables);
    let names: Vec<&str> =
        nodes.iter().filter(counts_none).map(|node| node.hostname.as_str()).collect();
    let one = vip_scheduler == VipScheduler::Lc && !names.is_empty();
    one.then(|| {
        format!(
            "Note: round-robin (rr) is used on {}: the nftables load balancer has no \
             least-connections mode",
            names.join(", ")
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_proto::wire;

    #[test]
    fn only_nodes_without_least_connections_are_named() {
        let node = |name: &str, backend| NodeDescription {
            hostname: name.to_owned(),
            vip_backend: backend,
            ..NodeDescription::from(wire::NodeDescription::default())
        };
        let nodes = [
            node("n1", Some(VipBackend::Ipvs)),
            node("n2", Some(VipBackend::Nftables)),
            node("n3", None),
        ];
        let [one, two, three] = &nodes;
        let note = unsupported_warning(VipScheduler::Lc, &[one, two, three]).unwrap();
        assert!(note.contains("is used on n2"), "{note}");
        assert_eq!(unsupported_warning(VipScheduler::Sh, &[one, two]), None);
        assert_eq!(unsupported_warning(VipScheduler::Lc, &[one]), None);
    }
}
