//! Counts the managers, and holds a recovered cluster until its nodes have reported.

pub mod history;
pub mod managers;
pub mod quorum;
pub mod recovery_check;
