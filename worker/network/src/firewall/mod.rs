//! Deals with the firewalls of other programs on the machine: ufw, firewalld, Docker's, and
//! handwritten rules for iptables or nftables.
//!
//! One rule holds for all of them. Published ports and the tasks' outbound traffic are forwarded, and
//! no default applies to them. They obey the rules for forwarded packets, and a published port also obeys
//! the input rules if one of those names it. Every other port belongs to a program on the node.
//!
//! - `keep_mesh_open`, `mesh_rules`, `changes`: keep the routing mesh exempt from the default.
//! - `ruleset` (pure): a model of packet filters, which predicts the fate of a packet.
//! - `read`, `iptables_save`, `nft_json`: fill that model from the machine's rules.
//! - `named_ports` (pure): which input rules a published port obeys.
//! - `input_table` (pure), `obey_input_rules`, `filtered_ports`: put those in force.
//! - `access` (pure): who can reach a port, for `weft doctor` and `weft explain`.

mod access;
mod changes;
mod filtered_ports;
mod input_table;
mod iptables_save;
mod keep_mesh_open;
mod mesh_rules;
mod named_ports;
mod nft_json;
mod obey_input_rules;
mod program;
mod read;
mod ruleset;
#[cfg(test)]
mod tests;

pub use crate::firewall::keep_mesh_open::{keep_mesh_open, remove_mesh_rules};
pub use access::{Access, Flow, stranger};
pub(crate) use filtered_ports::FilteredPorts;
pub use filtered_ports::PortsToFilter;
pub use named_ports::InputRules;
pub use obey_input_rules::obey_input_rules;
pub use program::FirewallError;
pub use ruleset::{Block, Firewall, Table, Tool};

/// Name of Weft's own nftables table.
const OWN_TABLE: &str = "weft";
/// Name of the table in which Weft applies input rules to published ports.
const INPUT_TABLE: &str = "weft_input";
/// Name of firewalld's nftables table.
const FIREWALLD: &str = "firewalld";

/// Checks whether a table of nftables is one of Weft's.
fn is_own(table: &str) -> bool {
    table.strip_prefix(OWN_TABLE).is_some_and(|rest| rest.is_empty() || rest.starts_with('_'))
}
