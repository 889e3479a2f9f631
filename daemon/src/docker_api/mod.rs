//! Serves the Docker API: on a Unix socket on every node, and optionally on a TLS port on managers.

pub(crate) mod access;
mod attacher;
mod caller;
pub(crate) mod socket;
pub(crate) mod tls_port;
