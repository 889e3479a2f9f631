//! Manages the encryption keys of the data plane: rotation, and which node receives which key.
//! Pure.
//!
//! The state holds a ring of epochs with one key each. Any two nodes that share an encrypted
//! network (or the encrypted routing mesh, which includes all nodes) have a pairwise key in each
//! epoch, derived from the epoch's key; a node receives only the keys of its own pairs. A new epoch
//! is first distributed to all nodes and becomes active when they hold it. The previous one stays
//! valid for nodes that have not seen the activation yet.
//!
//! Sending all those keys for every epoch is quadratic work. So in a large cluster, nodes get their
//! pairs' keys of one epoch, the base, and derive those of later epochs with one secret per epoch.

mod rotation;
mod tunnel_delta;
mod tunnels;

#[cfg(test)]
mod tests;

pub use rotation::{
    DISTRIBUTION_TIMEOUT, KeyHolders, MAX_RETIRED, Plan, RETIRED_FOR, SMALL_CLUSTER, plan,
};
pub use tunnel_delta::TunnelDelta;
pub use tunnels::{AssignmentChange, Contact, Tunnels};
