//! Network rows. The page derives a network's members from the addresses of tasks.

use crate::row::stack;
use serde::Serialize;
use weft_proto::wire;

/// An overlay network.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct NetworkRow {
    /// Network ID.
    pub id: String,
    /// Network name.
    pub name: String,
    /// Stack name; empty if there is none.
    pub stack: String,
    /// The IPv4 subnets, and the IPv6 subnet if there is one.
    pub subnets: Vec<String>,
    /// Traffic between nodes is encrypted.
    pub encrypted: bool,
    /// The network has no external connectivity.
    pub internal: bool,
}

impl NetworkRow {
    pub(crate) fn new(network: &wire::Network) -> Self {
        let spec = network.spec.clone().unwrap_or_default();
        let subnets =
            [&network.subnet].into_iter().chain(&network.added_subnets).chain([&network.subnet6]);
        NetworkRow {
            id: network.id.clone(),
            stack: stack(&spec.labels),
            name: spec.name,
            subnets: subnets.filter(|subnet| !subnet.is_empty()).cloned().collect(),
            encrypted: spec.encrypted,
            internal: spec.internal,
        }
    }
}
