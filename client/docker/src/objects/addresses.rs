//! Formats addresses as Docker's clients expect them: with the prefix length of the subnet. A
//! single address without one aborts the whole refresh in Prometheus and Traefik.

use ipnet::IpNet;
use std::collections::BTreeMap;
use std::net::IpAddr;
use weft_proto::wire;

/// The networks of the cluster, by ID.
#[derive(Clone, Debug, Default)]
pub(crate) struct Networks(BTreeMap<String, wire::Network>);

impl From<Vec<wire::Network>> for Networks {
    fn from(networks: Vec<wire::Network>) -> Self {
        let networks = networks.into_iter();
        Networks(networks.map(|network| (network.id.clone(), network)).collect())
    }
}

impl Networks {
    pub(crate) fn get(&self, id: &str) -> Option<&wire::Network> {
        self.0.get(id)
    }

    /// Adds the prefix length to an address on a network.
    pub(crate) fn with_prefix(&self, network: &str, addr: &str) -> String {
        let network = self.get(network);
        let subnets = network.map(|network| [&network.subnet, &network.subnet6]);
        let same_family = |subnet: &&String| subnet.contains(':') == addr.contains(':');
        let mut added = network.into_iter().flat_map(|network| &network.added_subnets);
        let subnet = added
            .find(|subnet| contains(subnet, addr))
            .or_else(|| subnets.into_iter().flatten().find(same_family));
        let length = subnet.and_then(|subnet| subnet.split_once('/'));
        let single = match addr.parse::<IpAddr>() {
            Ok(IpAddr::V6(_)) => "128",
            Ok(IpAddr::V4(_)) | Err(_) => "32",
        };
        format!("{addr}/{}", length.map_or(single, |(_, length)| length))
    }
}

fn contains(subnet: &str, addr: &str) -> bool {
    let parsed = subnet.parse::<IpNet>().ok().zip(addr.parse::<IpAddr>().ok());
    parsed.is_some_and(|(subnet, addr)| subnet.contains(&addr))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_address_has_a_prefix_length() {
        let network = wire::Network {
            id: "net".to_owned(),
            subnet: "10.0.1.0/24".to_owned(),
            subnet6: "fd00::/64".to_owned(),
            added_subnets: vec!["10.9.0.0/23".to_owned()],
            ..wire::Network::default()
        };
        let networks = Networks::from(vec![network]);
        for (id, addr, shown) in [
            ("net", "10.0.1.5", "10.0.1.5/24"),
            ("net", "10.9.1.5", "10.9.1.5/23"),
            ("net", "fd00::5", "fd00::5/64"),
            ("gone", "10.0.1.5", "10.0.1.5/32"),
            ("gone", "fd00::5", "fd00::5/128"),
        ] {
            assert_eq!(networks.with_prefix(id, addr), shown);
        }
    }
}
