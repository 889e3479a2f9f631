//! Manages the encryption keys of the data plane: rotation, and which node receives which key.
//! Pure.
//!
//! The state holds a ring of epochs with one key each. Every two nodes that share an encrypted
//! network (or the encrypted routing mesh, which all are on) have a pairwise key in each epoch,
//! derived from the epoch's key; a node receives only the keys of its own pairs. A new epoch is
//! distributed to all nodes first, becomes active when they hold it, and the previous one stays
//! valid for nodes that have not heard of that yet.

mod plan;
mod tunnels;

#[cfg(test)]
mod tests;

pub use plan::{DISTRIBUTE_WITHIN, KeyHolders, Plan, RETIRED_FOR, RETIRED_MOST, plan};
pub use tunnels::{AssignmentChange, Tunnels, encrypts_mesh, nodes_on};
