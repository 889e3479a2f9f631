//! Manages the WireGuard keys of encrypted networks: the node's key pair, and the pre-shared keys
//! of its peers.
//!
//! The private key is on disk, readable by its owner only, so that the node keeps its identity
//! across restarts. Pre-shared keys are in memory only: managers send them in every session, they
//! are wiped when they are replaced, and they are never saved with the assignments. So a node that
//! starts while no manager is reachable has none; its kernel keeps the tunnels that were already
//! configured. A copy on disk would have to be encrypted with a key on the same disk, and anyone
//! who can read the disk would get both.

mod key_pair;

pub use key_pair::{OwnKeyError, own_key};
