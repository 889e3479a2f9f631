//! Serves the nodes that leave or become managers, and opens logs for a recovery.

pub mod members;
pub mod recovery;
pub(crate) mod service;
