//! Manages the encryption keys of the data plane: rotation, and which node receives which key.
//! Pure.
//!
//! The state holds a ring of epochs with one key each. Any two nodes that share an encrypted
//! network (or the encrypted routing mesh, which includes all nodes) have a pairwise key in each
//! epoch, derived from the epoch's key; a node receives only the keys of its own pairs. A new epoch
//! is first distributed to all nodes and becomes active when they hold it. The previous one stays
//! valid for nodes that have not seen the activation yet.

mod rotation;
mod tunnels;

#[cfg(test)]
mod tests;

pub use rotation::{DISTRIBUTION_TIMEOUT, KeyHolders, MAX_RETIRED, Plan, RETIRED_FOR, plan};
pub use tunnels::{AssignmentChange, Tunnels, encrypts_mesh, nodes_on};
