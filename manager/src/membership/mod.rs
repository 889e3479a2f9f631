//! Knows who is in the cluster: its managers and their quorum, nodes that leave, and recovery.

pub mod managers;
pub mod quorum;
pub mod recovery;
pub mod recovery_check;
pub mod service;
