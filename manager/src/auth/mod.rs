//! Identifies the caller of each request, and decides which RPCs that caller may make.

pub mod authz;
