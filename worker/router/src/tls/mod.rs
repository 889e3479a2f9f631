//! Terminates TLS with the certificates of the routes, selected by SNI.

mod acme_challenge;
mod active_certificates;
mod certificate;
mod client_hello;
#[cfg(test)]
pub(crate) mod fixture;
mod resolver;
mod secrets;
mod selection;
mod sni_map;

pub(crate) use acme_challenge::challenge_certificates;
pub(crate) use active_certificates::ActiveCertificates;
pub(crate) use client_hello::{Hello, read_hello};
pub(crate) use resolver::{ACME_TLS, Certificates, server_config};
pub(crate) use secrets::Secrets;
pub(crate) use sni_map::{Scope, format_scope};

/// Alert codes for an unknown server name and for an upstream failure (RFC 8446, 6.2).
pub(crate) const UNRECOGNIZED_NAME: u8 = 112;
pub(crate) const INTERNAL_ERROR: u8 = 80;

/// Encodes a fatal alert to send in response to a ClientHello.
pub(crate) fn alert(description: u8) -> [u8; 7] {
    [21, 3, 3, 0, 2, 2, description]
}
