//! Holds what the managers have assigned to a node, for its reconciler and its data plane.
#![forbid(unsafe_code)]

#[cfg(any(test, feature = "test-util"))]
pub mod fixture;
mod key_table;
mod state;

pub use key_table::KeyTable;
pub use state::{Desired, DesiredView, compare};
