//! Knows the users and the caller of each request, and decides what that caller may do.

pub mod admission;
pub mod authz;
pub mod request_context;
pub mod users;
