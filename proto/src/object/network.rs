//! Defines the overlay network object: a network with its allocated subnets and VNI.

use crate::addr::Vni;
use crate::id::NetworkId;
use crate::object::Meta;
use crate::spec::NetworkSpec;
use crate::subnets::Subnets;
use ipnet::{IpNet, Ipv4Net, Ipv6Net};
use serde::{Deserialize, Serialize};
use std::net::{IpAddr, Ipv6Addr};

/// An overlay network.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Network {
    /// Metadata maintained by the store.
    pub meta: Meta,
    /// Network ID.
    pub id: NetworkId,
    /// Requested configuration.
    pub spec: NetworkSpec,
    /// VXLAN network identifier.
    pub vni: Vni,
    /// The first subnet of its task addresses and virtual IPs.
    pub subnet: IpNet,
    /// Subnet of the derived IPv6 addresses; `None`: IPv4 only.
    #[serde(default)]
    pub subnet6: Option<Ipv6Net>,
    /// The subnets that it has grown by, oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub added_subnets: Vec<Ipv4Net>,
    /// The request of the Docker client that created it, in Docker's format; otherwise empty.
    #[serde(skip)]
    pub docker_json: String,
}

impl Network {
    /// Returns the network's tombstone, for when a user removes it while tasks on unreachable nodes
    /// may still use it. Its name is released, but its subnets and VNI stay reserved until those
    /// tasks have stopped.
    #[must_use]
    pub fn removed(&self) -> Network {
        let mut network = self.clone();
        if let Ok(name) = removed_name(self.id).parse() {
            network.spec.name = name;
        }
        network
    }

    /// Checks whether a user removed it, see [`Network::removed`].
    pub fn is_removed(&self) -> bool {
        self.spec.name.as_str() == removed_name(self.id)
    }

    /// Its subnets of both address families.
    pub fn subnets(&self) -> Subnets<'_> {
        Subnets { first: self.subnet, added: &self.added_subnets, ipv6: self.subnet6 }
    }

    /// Finds overlapping subnets: one of this network, one of the other.
    pub fn overlap(&self, other: &Network) -> Option<(IpNet, IpNet)> {
        let (own, theirs) = (self.subnets(), other.subnets());
        let mut pairs = own.all().flat_map(|own| theirs.all().map(move |theirs| (own, theirs)));
        pairs.find(|(own, theirs)| own.contains(theirs) || theirs.contains(own))
    }

    /// The IPv6 address that belongs to this IPv4 address on the network.
    pub fn derived_ipv6(&self, addr: IpAddr) -> Option<Ipv6Addr> {
        self.subnets().derived_ipv6(addr)
    }
}

/// Contains the network's random ID, so it cannot collide with a name that a user chose.
fn removed_name(id: NetworkId) -> String {
    format!("removed-{id}")
}
