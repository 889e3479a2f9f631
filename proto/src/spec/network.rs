//! Defines the spec of an overlay network.

use crate::name::Name;
use crate::spec::Labels;
use ipnet::{IpNet, Ipv4Net, Ipv6Net};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::net::Ipv4Addr;

/// Spec of an overlay network.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NetworkSpec {
    /// Name, unique among networks.
    pub name: Name,
    /// Labels.
    pub labels: Labels,
    /// Subnet for its tasks; `None`: allocated from the cluster's address pools.
    pub subnet: Option<IpNet>,
    /// IPv6 subnet; `None`: allocated by the cluster.
    #[serde(default)]
    pub subnet6: Option<Ipv6Net>,
    /// No IPv6 addresses for its tasks (single stack).
    #[serde(default)]
    pub ipv4_only: bool,
    /// Part of `subnet` that dynamic addresses are allocated from; `None`: all of it.
    #[serde(default)]
    pub ip_range: Option<Ipv4Net>,
    /// Reserved addresses that are never allocated, and the names of their owners.
    #[serde(default)]
    pub reserved: BTreeMap<Ipv4Addr, Name>,
    /// Tasks that are only on internal networks have no access to networks outside of the cluster.
    pub internal: bool,
    /// Containers started by hand may attach.
    pub attachable: bool,
    /// Traffic between nodes is encrypted.
    #[serde(default)]
    pub encrypted: bool,
}

impl NetworkSpec {
    /// A network without any options set. Unencrypted, unlike the default for users.
    pub fn named(name: Name) -> Self {
        Self {
            name,
            labels: Labels::new(),
            subnet: None,
            subnet6: None,
            ipv4_only: false,
            ip_range: None,
            reserved: BTreeMap::new(),
            internal: false,
            attachable: false,
            encrypted: false,
        }
    }
}
