//! Decides what the data plane of the nodes needs: keys, drained connections, NAT, and attachments.

pub mod attachments;
pub mod drain;
pub mod keys;
pub mod left_ports;
pub mod nat;
pub mod node_addresses;
pub mod public_ports;
