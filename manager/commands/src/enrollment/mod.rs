//! Decides which nodes may join, and registers them.

pub mod addr;
pub mod enroll;
pub mod error;
pub mod join_approval;
pub mod join_token;
pub mod reattest;
