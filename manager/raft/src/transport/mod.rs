//! Carries the RPCs between members.

pub(crate) mod incoming_appends;
pub(crate) mod network;
pub(crate) mod peers;
pub(crate) mod server;
