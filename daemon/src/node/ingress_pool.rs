//! Keeps the ingress pool apart from the networks of this machine.

use anyhow::bail;
use ipnet::{IpNet, Ipv4Net};
use std::net::Ipv4Addr;
use weft_proto::defaults;
use weft_worker::network::host_network::{HostNetwork, overlap};

/// Returns the default pool, or another private /16 if the machine uses part of that one.
pub(super) fn choose(host: &HostNetwork, address_pools: &[IpNet]) -> anyhow::Result<Ipv4Net> {
    let usual = defaults::ingress_pool();
    let Some(used) = overlaps(host, usual) else {
        return Ok(usual);
    };
    // Docker takes 172.17 and those after it in order, and AWS uses 172.31.
    let prefixes = (128..255).rev().map(|n| [10, n]).chain((24..31).rev().map(|n| [172, n]));
    let free =
        prefixes.map(|[a, b]| Ipv4Net::new_assert(Ipv4Addr::new(a, b, 0, 0), 16)).find(|net| {
            let of_networks = address_pools.iter().any(|pool| overlap(*pool, IpNet::V4(*net)));
            !of_networks && overlaps(host, *net).is_none()
        });
    let Some(free) = free else {
        bail!(
            "the default ingress pool {usual} overlaps {used} of this machine, and the other \
             candidates are in use too: choose a free range with --ingress-addr-pool"
        );
    };
    Ok(free)
}

/// Returns a warning about the pool of a new cluster; `given` is true if the user chose it.
pub(super) fn check_created(host: &HostNetwork, pool: Ipv4Net, given: bool) -> Option<String> {
    let usual = defaults::ingress_pool();
    if given {
        return warning(host, pool);
    }
    let used = overlaps(host, usual)?;
    Some(format!("the ingress pool is {pool}, since {usual} overlaps {used} of this machine"))
}

/// Returns warnings about the pool that a manager has named; managers of 0.2.0 name none.
pub(super) async fn check_joined(pool: &str) -> Vec<String> {
    let Ok(pool) = pool.parse() else {
        return Vec::new();
    };
    match HostNetwork::read().await {
        Ok(host) => warning(&host, pool).into_iter().collect(),
        Err(error) => vec![format!("cannot compare the ingress pool with the routes: {error}")],
    }
}

fn warning(host: &HostNetwork, pool: Ipv4Net) -> Option<String> {
    Some(format!(
        "the cluster's ingress pool {pool} overlaps {} of this machine, and each node takes a /24 \
         of the pool; \"weft doctor\" shows whether they collide",
        overlaps(host, pool)?
    ))
}

fn overlaps(host: &HostNetwork, pool: Ipv4Net) -> Option<String> {
    host.overlaps(IpNet::V4(pool)).first().map(ToString::to_string)
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_worker::network::host_network::OnLink;

    fn routing(nets: &[&str]) -> HostNetwork {
        let route = |net: &&str| OnLink { net: net.parse().unwrap(), link: "tun0".to_owned() };
        HostNetwork { addresses: Vec::new(), routes: nets.iter().map(route).collect() }
    }

    fn chosen(routes: &[&str], address_pool: &str) -> anyhow::Result<String> {
        Ok(choose(&routing(routes), &[address_pool.parse()?])?.to_string())
    }

    #[test]
    fn a_new_cluster_avoids_the_routes_of_the_machine_and_its_own_address_pools() {
        assert_eq!(chosen(&["0.0.0.0/0"], "10.0.0.0/9").unwrap(), "10.255.0.0/16");
        assert_eq!(chosen(&["10.255.77.0/24"], "10.0.0.0/9").unwrap(), "10.254.0.0/16");
        assert_eq!(chosen(&["10.255.77.0/24"], "10.254.0.0/16").unwrap(), "10.253.0.0/16");
        assert_eq!(chosen(&["10.0.0.0/8"], "10.0.0.0/9").unwrap(), "172.30.0.0/16");
    }

    #[test]
    fn without_a_free_pool_the_error_names_the_option() {
        let error = chosen(&["10.0.0.0/8", "172.16.0.0/12"], "10.0.0.0/9").unwrap_err().to_string();
        assert!(error.contains("10.0.0.0/8 on tun0") && error.contains("--ingress-addr-pool"));
    }

    #[test]
    fn a_pool_that_the_user_chose_gets_a_warning_only_if_it_overlaps() {
        let host = routing(&["10.255.77.0/24"]);
        let warning = check_created(&host, defaults::ingress_pool(), true).unwrap();
        assert!(warning.contains("overlaps 10.255.77.0/24 on tun0"), "{warning}");
        assert_eq!(check_created(&host, "10.200.0.0/16".parse().unwrap(), true), None);
    }
}
