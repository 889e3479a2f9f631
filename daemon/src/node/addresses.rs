//! Chooses a node's addresses from `--advertise-addr` and `--data-path-addr`. The advertised one
//! may be a public address that is on no interface, and that a cloud or a router forwards.

use crate::node::advertise_addr::{AdvertiseAddr, own_links};
use crate::node::node_file::NodeFile;
use anyhow::{Context, bail, ensure};
use std::net::{IpAddr, SocketAddr};
use weft_proto::object::is_private;

/// The network of this machine.
pub(super) struct LocalNetwork {
    /// Its addresses, each with the name of its interface.
    links: Vec<(String, IpAddr)>,
    route_to: fn(SocketAddr) -> anyhow::Result<AdvertiseAddr>,
}

impl LocalNetwork {
    pub(super) fn read() -> anyhow::Result<LocalNetwork> {
        Ok(LocalNetwork { links: own_links()?, route_to: AdvertiseAddr::for_route_to })
    }

    /// Returns the file of a new node, which may be joining through `manager`. Options that were
    /// not given are empty.
    pub(super) fn new_node(
        &self,
        advertise: &str,
        data_path: &str,
        manager: Option<SocketAddr>,
    ) -> anyhow::Result<NodeFile> {
        let advertise = match (advertise, manager) {
            ("", None) => AdvertiseAddr::choose(&self.links)?,
            ("", Some(manager)) => (self.route_to)(manager)?,
            (given, _) => self.advertised(given, !data_path.is_empty())?,
        };
        let advertise = advertise.0;
        let is_external = !self.has(advertise.ip());
        let data_addr = match data_path {
            "" if is_external => {
                let manager = manager.filter(|manager| manager.is_ipv4() == advertise.is_ipv4());
                self.source_for(manager.unwrap_or(advertise))?
            }
            "" => advertise.ip(),
            given => self.data_path(given)?,
        };
        checked(NodeFile { is_external, ..NodeFile::of(advertise, data_addr) })
    }

    /// Returns the file of a member after its addresses have changed. Empty ones stay.
    pub(super) fn moved_node(
        &self,
        old: &NodeFile,
        advertise: &str,
        data_path: &str,
    ) -> anyhow::Result<NodeFile> {
        let mut file = old.clone();
        if !advertise.is_empty() {
            let is_known =
                AdvertiseAddr::parse(advertise).is_ok_and(|new| old.public() == Some(new.0.ip()));
            let new = self.advertised(advertise, is_known || !data_path.is_empty())?.0;
            file.move_to(new, !self.has(new.ip()));
            let is_usable = self.has(file.data_addr) && file.data_addr.is_ipv4() == new.is_ipv4();
            if file.is_external && data_path.is_empty() && !is_usable {
                file.data_addr = self.source_for(new)?;
            }
        }
        if !data_path.is_empty() {
            file.data_addr = self.data_path(data_path)?;
        }
        checked(file)
    }

    fn has(&self, addr: IpAddr) -> bool {
        self.links.iter().any(|(_, own)| *own == addr)
    }

    /// Parses `--advertise-addr`. A private address of another machine is most likely a typo, so
    /// the user must have confirmed it.
    fn advertised(&self, text: &str, is_confirmed: bool) -> anyhow::Result<AdvertiseAddr> {
        let advertise = AdvertiseAddr::resolve(text, &self.links)?;
        let Err(foreign) = advertise.check_own(&self.links) else {
            return Ok(advertise);
        };
        let is_local = match advertise.0.ip() {
            IpAddr::V4(addr) => addr.is_link_local() || addr.is_broadcast() || addr.is_loopback(),
            IpAddr::V6(addr) => addr.is_unicast_link_local() || addr.is_loopback(),
        };
        if is_local {
            return Err(foreign);
        }
        if is_private(advertise.0.ip()) && !is_confirmed {
            bail!(
                "{foreign}: if it is forwarded to this node, also specify the address that it is \
                 forwarded to with --data-path-addr"
            );
        }
        Ok(advertise)
    }

    fn data_path(&self, text: &str) -> anyhow::Result<IpAddr> {
        let own = AdvertiseAddr::resolve(text, &self.links)
            .and_then(|addr| addr.check_own(&self.links).map(|()| addr.0.ip()));
        own.context("invalid --data-path-addr")
    }

    fn source_for(&self, remote: SocketAddr) -> anyhow::Result<IpAddr> {
        let source = (self.route_to)(remote).context(
            "the advertised address is on no interface, and no --data-path-addr was specified",
        )?;
        Ok(source.0.ip())
    }
}

/// A manager listens in the IP version of the advertised address, and WireGuard in that of the data
/// path address. NAT keeps the version.
fn checked(file: NodeFile) -> anyhow::Result<NodeFile> {
    let (public, own) = (file.advertise_addr.ip(), file.data_addr);
    ensure!(
        !file.is_external || public.is_ipv4() == own.is_ipv4(),
        "{public} is on no interface, and cannot be forwarded to {own}: specify a \
         --data-path-addr of the same IP version"
    );
    Ok(file)
}

/// Tells the user what to forward, if the advertised address is on no interface.
pub(super) fn forwarding_note(file: &NodeFile, wireguard_port: u16) -> Option<String> {
    let (public, own, port) = (file.public()?, file.data_addr, file.advertise_addr.port());
    let ports = match file.raft_id {
        Some(_) => format!("{port}/tcp and {wireguard_port}/udp"),
        None => format!("{wireguard_port}/udp, and {port}/tcp if this node becomes a manager"),
    };
    Some(format!(
        "{public} is on no interface of this node, and must be forwarded to {own}: {ports}"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A machine whose default route is on eth0, and whose route to 10.1.0.0/16 is on eth1.
    fn machine() -> LocalNetwork {
        let links = [("eth0", "10.0.0.5"), ("eth0", "fd00::5"), ("eth1", "10.1.0.5")];
        let links = links.map(|(link, addr)| (link.to_owned(), addr.parse::<IpAddr>().unwrap()));
        LocalNetwork {
            links: links.into(),
            route_to: |remote| {
                let is_near = remote.to_string().starts_with("10.1.");
                AdvertiseAddr::parse(if is_near { "10.1.0.5" } else { "10.0.0.5" })
            },
        }
    }

    fn show(file: anyhow::Result<NodeFile>) -> String {
        match file {
            Ok(file) if file.is_external => {
                format!("{} to {}", file.advertise_addr, file.data_addr)
            }
            Ok(file) => format!("{} and {}", file.advertise_addr, file.data_addr),
            Err(error) => format!("{error:#}"),
        }
    }

    fn new(advertise: &str, data_path: &str, manager: &str) -> String {
        show(machine().new_node(advertise, data_path, manager.parse().ok()))
    }

    #[test]
    fn a_public_address_may_be_on_no_interface() {
        assert_eq!(new("203.0.113.7", "", ""), "203.0.113.7:2377 to 10.0.0.5");
        assert_eq!(new("203.0.113.7", "", "10.1.0.1:2377"), "203.0.113.7:2377 to 10.1.0.5");
        assert_eq!(new("203.0.113.7", "eth1", ""), "203.0.113.7:2377 to 10.1.0.5");
        assert_eq!(new("eth1", "", ""), "10.1.0.5:2377 and 10.1.0.5");
        assert_eq!(new("", "", "10.1.0.1:2377"), "10.1.0.5:2377 and 10.1.0.5");
        assert!(new("203.0.113.7", "fd00::5", "").contains("same IP version"));
        assert!(new("203.0.113.7", "203.0.113.7", "").contains("invalid --data-path-addr"));
    }

    #[test]
    fn a_private_address_of_another_machine_needs_a_data_path_address() {
        let refused = new("10.0.0.6", "", "");
        assert!(refused.contains("is not an address of this node"), "{refused}");
        assert!(refused.contains("--data-path-addr"), "{refused}");
        assert_eq!(new("10.0.0.6", "10.0.0.5", ""), "10.0.0.6:2377 to 10.0.0.5");
        assert!(new("169.254.0.6", "10.0.0.5", "").contains("is not an address of this node"));
    }

    #[test]
    fn a_public_address_and_the_own_one_change_independently() {
        let moved = |file: &NodeFile, advertise: &str, data_path: &str| {
            show(machine().moved_node(file, advertise, data_path))
        };
        let plain = machine().new_node("eth1", "", None).unwrap();
        assert_eq!(moved(&plain, "203.0.113.7", ""), "203.0.113.7:2377 to 10.1.0.5");
        let mut cloud = machine().new_node("10.9.0.7", "eth1", None).unwrap();
        assert_eq!(moved(&cloud, "", "10.0.0.5"), "10.9.0.7:2377 to 10.0.0.5");
        assert_eq!(moved(&cloud, "10.9.0.7:99", ""), "10.9.0.7:99 to 10.1.0.5");
        assert_eq!(moved(&cloud, "eth1", ""), "10.1.0.5:2377 and 10.1.0.5");
        cloud.data_addr = "10.2.0.5".parse().unwrap();
        assert_eq!(moved(&cloud, "203.0.113.7", ""), "203.0.113.7:2377 to 10.0.0.5", "it is gone");
    }

    #[test]
    fn the_ports_to_forward_are_named_only_for_an_address_on_no_interface() {
        let note = |advertise: &str| {
            let file = machine().new_node(advertise, "", None).unwrap();
            forwarding_note(&NodeFile { raft_id: Some(1), ..file }, 51840)
        };
        assert_eq!(note("eth1"), None);
        assert!(note("203.0.113.7").unwrap().ends_with("10.0.0.5: 2377/tcp and 51840/udp"));
    }
}
