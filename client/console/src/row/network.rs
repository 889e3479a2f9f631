//! Describes networks. Who is on them follows from the addresses of tasks.

use crate::row::stack;
use serde::Serialize;
use weft_proto::wire;

/// An overlay network.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct NetworkRow {
    /// Its ID.
    pub id: String,
    /// Its name.
    pub name: String,
    /// Its stack; empty if it belongs to none.
    pub stack: String,
    /// Its addresses: IPv4, and IPv6 if it has any.
    pub subnets: Vec<String>,
    /// Traffic between nodes is encrypted.
    pub encrypted: bool,
    /// Its tasks do not reach the outside through it.
    pub internal: bool,
}

impl NetworkRow {
    pub(crate) fn new(network: &wire::Network) -> Self {
        let spec = network.spec.clone().unwrap_or_default();
        let subnets = [&network.subnet, &network.subnet6].into_iter();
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
