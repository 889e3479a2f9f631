//! Deals with the firewalls of other programs on the machine: ufw, firewalld, Docker's, and
//! handwritten rules for iptables or nftables.
//!
//! One rule holds for all of them. Published ports and the tasks' outbound traffic are forwarded, and
//! pass unless a rule for forwarded packets drops them; the default does not apply to them. Every
//! other port belongs to a program on the node, and obeys the input rules.
//!
//! - `keeper`, `mesh_rules`, `changes`: keep the routing mesh exempt from the default.
//! - `ruleset` (pure): a model of packet filters, which predicts the fate of a packet.
//! - `read`, `iptables_save`, `nft_json`: fill that model from the machine's rules.
//! - `access` (pure): who can reach a port, for `weft doctor` and `weft explain`.

mod access;
mod changes;
mod iptables_save;
mod keep_mesh_open;
mod mesh_rules;
mod nft_json;
mod program;
mod read;
mod ruleset;
#[cfg(test)]
mod tests;

pub use crate::firewall::keep_mesh_open::{keep_mesh_open, remove_mesh_rules};
pub use access::{Access, Flow, stranger};
pub use program::FirewallError;
pub use ruleset::{Block, Firewall, Table, Tool};

/// Name of Weft's own nftables table.
const OWN_TABLE: &str = "weft";
/// Name of firewalld's nftables table.
const FIREWALLD: &str = "firewalld";
