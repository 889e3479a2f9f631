//! Overlay networks, load balancing, encryption and published ports.

pub(crate) mod attachments;
pub(crate) mod balancers;
mod broken_task;
pub(crate) mod compose_defaults;
pub(crate) mod drift;
pub(crate) mod encryption;
pub(crate) mod explain;
pub(crate) mod firewalls;
pub(crate) mod guests;
pub(crate) mod ingress_nodes;
pub(crate) mod ingress_pool;
pub(crate) mod ipvs;
pub(crate) mod keys;
mod lookups;
mod lost_connections;
pub(crate) mod nat;
pub(crate) mod network_growth;
pub(crate) mod node_access;
mod path_mtu;
pub(crate) mod peer_failure;
pub(crate) mod prefer_near;
mod readiness;
mod second_uplink;
mod vpn;
