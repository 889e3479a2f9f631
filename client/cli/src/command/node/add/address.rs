//! Chooses the address that a machine advertises to the other nodes. Pure.

use crate::command::node::machines::facts::Facts;
use anyhow::{Context, bail};
use ipnet::IpNet;
use std::convert::Infallible;
use std::net::{IpAddr, SocketAddr};
use std::str::FromStr;
use weft_proto::Role;
use weft_proto::object::is_private;

/// Value of `--advertise-addr`, which selects one address on each machine.
#[derive(Clone, Debug)]
pub(super) enum Network {
    Subnet(IpNet),
    Interface(String),
}

impl FromStr for Network {
    type Err = Infallible;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let subnet = text.parse().or_else(|_| text.parse::<IpAddr>().map(IpNet::from));
        Ok(subnet.map_or_else(|_| Network::Interface(text.to_owned()), Network::Subnet))
    }
}

/// `reached` is the machine's address of the SSH connection.
pub(super) fn advertised(
    facts: &Facts,
    reached: Option<IpAddr>,
    network: Option<&Network>,
) -> anyhow::Result<IpAddr> {
    let all = facts.addresses.iter().map(|(interface, addr)| format!("{addr} on {interface}"));
    let all = all.collect::<Vec<_>>().join(", ");
    let Some(network) = network else {
        return reached
            .map(|addr| addr.to_canonical())
            .filter(|addr| !addr.is_loopback())
            .with_context(|| {
                format!(
                    "SSH did not reach it at an address that other nodes can use: choose a network \
                 with --advertise-addr (it has {all})"
                )
            });
    };
    let is_meant = |(interface, addr): &&(String, IpAddr)| match network {
        Network::Subnet(subnet) => subnet.contains(addr),
        Network::Interface(name) => name == interface,
    };
    let (ipv4, ipv6): (Vec<IpAddr>, Vec<IpAddr>) =
        facts.addresses.iter().filter(is_meant).map(|(_, addr)| *addr).partition(IpAddr::is_ipv4);
    match (ipv4.as_slice(), ipv6.as_slice()) {
        ([only], _) | ([], [only]) => Ok(*only),
        ([], []) => bail!("none of its addresses matches --advertise-addr: it has {all}"),
        _ => bail!("several of its addresses match --advertise-addr: it has {all}"),
    }
}

/// Returns the address that is forwarded to a machine with 1:1 NAT, as in clouds: SSH `dialed` it,
/// and `reached` another one.
pub(super) fn forwarded(
    facts: &Facts,
    reached: SocketAddr,
    dialed: &[SocketAddr],
) -> Option<IpAddr> {
    let own = reached.ip().to_canonical();
    let is_own = |ip: IpAddr| ip == own || facts.addresses.iter().any(|(_, addr)| *addr == ip);
    if dialed.iter().any(|addr| is_own(addr.ip())) {
        return None;
    }
    let usable = dialed.iter().filter(|addr| addr.is_ipv4() == own.is_ipv4());
    let usable: Vec<&SocketAddr> = usable.collect();
    let [only] = usable.as_slice() else { return None };
    // Another port means that only SSH is forwarded, from an address that machines may share.
    (only.port() == reached.port() && !only.ip().is_loopback()).then_some(only.ip())
}

/// Returns the forwarded address if a node of this role advertises it. Workers need not be
/// reachable, so it only helps them if everybody can use it.
pub(super) fn public(forwarded: Option<IpAddr>, role: Role) -> Option<IpAddr> {
    forwarded.filter(|addr| role == Role::Manager || !is_private(*addr))
}

/// Returns a hint for a node at `target` that a node at `source` cannot reach, if a firewall is
/// not the only likely cause.
pub(super) fn hint(source: IpAddr, target: IpAddr) -> Option<String> {
    if source.is_ipv4() != target.is_ipv4() {
        return Some(format!(
            "{source} and {target} are of different IP versions: choose one network for all \
             nodes with --advertise-addr"
        ));
    }
    let (IpAddr::V4(from), IpAddr::V4(to)) = (source, target) else { return None };
    // Providers give a private network a /16 at most.
    let is_elsewhere = from.octets()[..2] != to.octets()[..2];
    (to.is_private() && is_elsewhere).then(|| {
        format!(
            "{target} is a private address, and may be behind NAT: if so, run \"weft cluster \
             update-addr --advertise-addr ADDR\" with its public address on each manager"
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::node::machines::fixture::debian;

    fn choose(reached: &str, network: Option<&str>) -> String {
        let network = network.map(|text| text.parse().unwrap());
        advertised(&debian(""), reached.parse().ok(), network.as_ref())
            .map_or_else(|error| error.to_string(), |addr| addr.to_string())
    }

    #[test]
    fn the_address_is_the_one_that_ssh_reached_unless_a_network_is_chosen() {
        assert_eq!(choose("192.0.2.1", None), "192.0.2.1");
        assert_eq!(choose("192.0.2.1", Some("10.1.0.0/16")), "10.1.0.1");
        assert_eq!(choose("192.0.2.1", Some("eth1")), "10.1.0.1");
        assert_eq!(choose("192.0.2.1", Some("fd00::/8")), "fd00::1");
        assert!(choose("127.0.0.1", None).contains("--advertise-addr (it has 192.0.2.1 on eth0"));
        assert!(choose("192.0.2.1", Some("eth2")).starts_with("none"));
        assert!(choose("192.0.2.1", Some("0.0.0.0/0")).starts_with("several"));
    }

    #[test]
    fn an_address_that_ssh_dialed_is_forwarded_if_the_machine_lacks_it() {
        let found = |dialed: &[&str]| {
            let dialed: Vec<SocketAddr> = dialed.iter().map(|addr| addr.parse().unwrap()).collect();
            forwarded(&debian(""), "10.1.0.1:22".parse().unwrap(), &dialed)
        };
        assert_eq!(found(&["[2001:db8::7]:22", "203.0.113.7:22"]), Some([203, 0, 113, 7].into()));
        for dialed in ["10.1.0.1:22", "192.0.2.1:22", "127.0.0.1:22", "203.0.113.7:2222"] {
            assert_eq!(found(&[dialed]), None, "{dialed}");
        }
        assert_eq!(found(&["203.0.113.7:22", "203.0.113.8:22"]), None);
    }

    #[test]
    fn a_worker_advertises_a_forwarded_address_only_if_it_is_not_private() {
        let (routed, private) = ("203.0.113.7".parse().ok(), "10.9.0.7".parse().ok());
        assert_eq!(public(routed, Role::Worker), routed);
        assert_eq!(public(private, Role::Worker), None);
        assert_eq!(public(private, Role::Manager), private);
    }

    #[test]
    fn nat_is_suspected_only_for_a_private_address_in_another_network() {
        let hint = |from: &str, to: &str| hint(from.parse().unwrap(), to.parse().unwrap());
        assert!(hint("192.0.2.1", "172.31.0.5").unwrap().contains("NAT"));
        assert!(hint("2001:db8::1", "192.0.2.1").unwrap().contains("IP versions"));
        assert_eq!(hint("172.31.9.1", "172.31.0.5"), None);
        assert_eq!(hint("172.31.0.5", "192.0.2.1"), None);
    }
}
