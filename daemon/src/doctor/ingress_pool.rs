//! Checks that the routing mesh takes no addresses that the machine uses.

use ipnet::IpNet;
use weft_proto::finding::Finding;
use weft_proto::wire;
use weft_worker_network::host_network::{HostNetwork, OnLink, overlap};

const ABOUT: &str = "pool";
const REMEDY: &str = "move that network, or create the cluster anew with \"weft cluster init \
                      --ingress-addr-pool\": the pool's first range cannot be changed";
const ADDED_REMEDY: &str = "move that network; or remove the nodes in that range, and replace it \
                            with \"weft cluster update --ingress-addr-pool-rm CIDR \
                            --ingress-addr-pool-add CIDR\"";

/// A route with a shorter prefix says little about where hosts are.
const SITE_PREFIX: u8 = 16;

pub(super) fn evaluate(host: &HostNetwork, network: &wire::NodeNetwork) -> Option<Finding> {
    let pool: IpNet = network.ingress_pool.parse().ok()?;
    let routed: Vec<IpNet> = network.routed.iter().filter_map(|net| net.parse().ok()).collect();
    let overlaps = host.overlaps(pool);
    let list =
        |nets: &[&OnLink]| nets.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
    // A route that is wider than the pool says little about where hosts are.
    let collides = |own: &&OnLink| {
        pool.contains(&own.net) && routed.iter().any(|slices| overlap(*slices, own.net))
    };
    let colliding: Vec<_> = overlaps.iter().copied().filter(collides).collect();
    let beyond = routed.iter().filter(|net| !pool.contains(*net));
    let in_added = beyond.map(|net| (net, host.overlaps(*net))).find(|(_, own)| !own.is_empty());
    let routed = network.routed.join(", ");
    Some(if !colliding.is_empty() {
        let says = format!(
            "the nodes use {routed} of the ingress pool, and this machine has {}: at the same \
             addresses, either tasks or other machines are unreachable",
            list(&colliding)
        );
        Finding::problem(ABOUT, says, REMEDY)
    } else if let Some((net, own)) = in_added {
        let says = format!(
            "the nodes use {net} of an added range of the ingress pool, and this machine has {}: \
             at the same addresses, either tasks or other machines are unreachable",
            list(&own)
        );
        let report = if own.iter().any(|own| own.net.prefix_len() >= SITE_PREFIX) {
            Finding::problem
        } else {
            Finding::warning
        };
        report(ABOUT, says, ADDED_REMEDY)
    } else if !overlaps.is_empty() {
        let says = format!(
            "the ingress pool {pool} overlaps {}: this node does not reach machines in {routed}, \
             and each new node takes another /24",
            list(&overlaps)
        );
        Finding::warning(ABOUT, says, REMEDY)
    } else {
        Finding::ok(ABOUT, format!("the ingress pool {pool} overlaps no network of this machine"))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_proto::finding::Grade;

    #[test]
    fn an_overlap_is_a_problem_once_a_node_uses_the_addresses() {
        let network = wire::NodeNetwork {
            ingress_pool: "10.255.0.0/16".to_owned(),
            routed: ["10.254.255.0/24", "10.255.1.0/24", "10.255.2.0/23"].map(str::to_owned).into(),
            ..wire::NodeNetwork::default()
        };
        for (route, grade) in [
            ("192.0.2.0/24", Grade::Ok),
            ("10.255.77.0/24", Grade::Warning),
            ("10.0.0.0/8", Grade::Warning),
            ("10.255.3.128/25", Grade::Problem),
            ("10.255.0.0/16", Grade::Problem),
            ("10.254.0.0/16", Grade::Problem),
            ("10.254.7.0/24", Grade::Ok),
        ] {
            let routes = vec![OnLink { net: route.parse().unwrap(), link: "tun0".to_owned() }];
            let found = evaluate(&HostNetwork { addresses: Vec::new(), routes }, &network).unwrap();
            assert_eq!(found.grade, grade, "{found:?}");
            assert_eq!(found.says.contains(&format!("{route} on tun0")), grade != Grade::Ok);
        }
    }
}
