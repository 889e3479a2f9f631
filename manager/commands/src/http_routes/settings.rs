//! Checks the cluster's settings of HTTP routing.

use crate::error::ApiError;
use crate::error_kind::{Classify, ErrorKind};
use crate::port_validation;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use weft_core::http_routing::publisher;
use weft_core::store::State;
use weft_proto::object::HttpSettings;
use weft_proto::{Name, wire};

/// Why a setting is rejected.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum SettingsError {
    #[error("HTTP routes cannot have port {0}: the nodes themselves use it; choose another one")]
    ReservedPort(u16),
    #[error(
        "HTTP routes cannot have port {port}: service {service} publishes it; choose another one, \
         or remove it from the service first"
    )]
    PortPublished { port: u16, service: Name },
    #[error("invalid ACME address {0:?}: expected an e-mail address")]
    Email(String),
    #[error("invalid ACME directory {0:?}: expected a URL that starts with https://")]
    Directory(String),
    #[error("invalid ACME root: expected a certificate in PEM form")]
    Root,
}

impl Classify for SettingsError {
    fn kind(&self) -> ErrorKind {
        ErrorKind::InvalidArgument
    }
}

/// Parses and validates the settings that replace `old`.
pub(crate) fn read(
    state: &State,
    old: &HttpSettings,
    new: &wire::HttpSettings,
) -> Result<HttpSettings, ApiError> {
    let new = HttpSettings::try_from(new.clone())?;
    if new == *old {
        return Ok(new);
    }
    // The router may always return to its usual ports, to wait behind the proxy that it replaces.
    let usual = HttpSettings::default();
    for port in [new.port, new.tls_port] {
        if [old.port, old.tls_port, usual.port, usual.tls_port].contains(&port) {
            continue;
        }
        if port_validation::is_reserved(state, port) {
            return Err(SettingsError::ReservedPort(port).into());
        }
        if let Some(service) = publisher(state, port) {
            let service = service.spec.name.clone();
            return Err(SettingsError::PortPublished { port, service }.into());
        }
    }
    check_acme(&new)?;
    Ok(new)
}

fn check_acme(new: &HttpSettings) -> Result<(), SettingsError> {
    let is_address = |text: &String| {
        let parts = text.split_once('@');
        let plain = !text.contains(|c: char| c.is_whitespace() || c.is_control());
        plain && parts.is_some_and(|(name, host)| !name.is_empty() && !host.is_empty())
    };
    if let Some(email) = new.acme_email.as_ref().filter(|email| !is_address(email)) {
        return Err(SettingsError::Email(email.clone()));
    }
    let is_https = |url: &&String| url.strip_prefix("https://").is_some_and(|r| !r.is_empty());
    if let Some(url) = new.acme_directory.as_ref().filter(|url| !is_https(url)) {
        return Err(SettingsError::Directory(url.clone()));
    }
    match &new.acme_root {
        Some(pem) if CertificateDer::from_pem_slice(pem.as_bytes()).is_err() => {
            Err(SettingsError::Root)
        }
        Some(_) | None => Ok(()),
    }
}
