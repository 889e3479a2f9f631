//! Knows the users and the caller of each request, and decides what that caller may do.

pub mod authz;
pub(crate) mod users;
