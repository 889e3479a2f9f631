//! Selects the certificate for a TLS connection.

use super::certificate::Certificate;
use crate::tls::active_certificates::ActiveCertificates;
use crate::tls::selection::select;
use crate::tls::sni_map::{Scope, SniMap, format_scope};
use arc_swap::ArcSwap;
use rustls::ServerConfig;
use rustls::crypto::aws_lc_rs;
use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::SystemTime;
use weft_routes::covering_names;

/// The ALPN protocol of TLS-ALPN-01 challenges (RFC 8737).
pub(crate) const ACME_TLS: &[u8] = b"acme-tls/1";

/// The certificates of all routes. Immutable: an update replaces it.
#[derive(Debug, Default)]
pub(crate) struct Certificates {
    names: SniMap<Arc<Certificate>>,
    /// TLS-ALPN-01 challenge certificates by host name.
    challenge_certificates: HashMap<String, Arc<CertifiedKey>>,
    /// Expiry as Unix time, by host pattern.
    expiry: BTreeMap<String, i64>,
}

impl Certificates {
    /// Merges the certificates of all services.
    pub(crate) fn new<'a>(
        services: impl Iterator<Item = &'a ActiveCertificates>,
        challenge_certificates: HashMap<String, Arc<CertifiedKey>>,
        now: SystemTime,
    ) -> Self {
        let mut all = Self { challenge_certificates, ..Self::default() };
        for (scope, certificate) in select(&services.collect::<Vec<_>>(), now) {
            all.expiry.insert(format_scope(scope), certificate.expires());
            all.names.insert(scope.clone(), Arc::clone(certificate), |_| false);
        }
        all
    }

    /// Returns true if there is a certificate for this server name.
    pub(crate) fn has(&self, name: Option<&str>) -> bool {
        self.names.find(name).is_some()
            || name.is_some_and(|name| self.challenge_certificates.contains_key(name))
    }

    /// Returns true if the certificate for this host was issued for it.
    pub(crate) fn has_own(&self, host: &str) -> bool {
        let certificate = self.names.find(Some(host));
        certificate.is_some_and(|it| covering_names(host).any(|name| it.names.contains(&name)))
    }

    /// Returns true if there is a certificate for the names in this scope.
    pub(crate) fn covers(&self, scope: &Scope) -> bool {
        self.names.find_scope(scope).is_some()
    }

    /// Returns the expiry of each certificate as Unix time, by host pattern.
    pub(crate) fn expiry(&self) -> &BTreeMap<String, i64> {
        &self.expiry
    }
}

/// Resolves server names against the current certificates.
#[derive(Debug)]
struct Resolver(Arc<ArcSwap<Certificates>>);

impl ResolvesServerCert for Resolver {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        let certificates = self.0.load();
        let name = hello.server_name();
        let mut protocols = hello.alpn().into_iter().flatten();
        if protocols.any(|protocol| protocol == ACME_TLS) {
            return certificates.challenge_certificates.get(name?).cloned();
        }
        let found = certificates.names.find(name)?;
        Some(Arc::clone(&found.key))
    }
}

/// Builds the server configuration for all TLS connections.
pub(crate) fn server_config(
    certificates: &Arc<ArcSwap<Certificates>>,
) -> Result<Arc<ServerConfig>, rustls::Error> {
    let provider = Arc::new(aws_lc_rs::default_provider());
    let mut config = ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()?
        .with_no_client_auth()
        .with_cert_resolver(Arc::new(Resolver(Arc::clone(certificates))));
    config.alpn_protocols = [b"h2", &b"http/1.1"[..], ACME_TLS].map(<[u8]>::to_vec).into();
    config.ticketer = aws_lc_rs::Ticketer::new()?;
    Ok(Arc::new(config))
}
