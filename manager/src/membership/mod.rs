//! Knows who is in the cluster: its managers and their quorum, nodes that leave, and recovery.

pub mod members;
pub mod recovery;
pub(crate) mod service;
