//! Selects the certificate for a TLS connection.

use super::certificate::Certificate;
use crate::tls::active_certificates::ActiveCertificates;
use crate::tls::sni_map::{Scope, SniMap, format_scope};
use arc_swap::ArcSwap;
use rustls::ServerConfig;
use rustls::crypto::aws_lc_rs;
use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::SystemTime;
use weft_routes::HostPattern;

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
    /// Merges the certificates of all services. If two cover the same name, the one that stays
    /// valid longer wins.
    pub(crate) fn new<'a>(
        services: impl Iterator<Item = &'a ActiveCertificates>,
        challenge_certificates: HashMap<String, Arc<CertifiedKey>>,
        now: SystemTime,
    ) -> Self {
        let mut all = Self { challenge_certificates, ..Self::default() };
        let rank = |one: &Certificate| (one.check_validity_period(now).is_none(), one.expires());
        for (scope, certificate) in services.flat_map(|used| &used.certificates) {
            let expires = all.expiry.entry(format_scope(scope)).or_insert(i64::MIN);
            *expires = certificate.expires().max(*expires);
            let new = rank(certificate);
            all.names.insert(scope.clone(), Arc::clone(certificate), |old| rank(old) >= new);
        }
        all
    }

    /// Returns true if there is a certificate for this server name.
    pub(crate) fn has(&self, name: Option<&str>) -> bool {
        self.names.find(name).is_some()
            || name.is_some_and(|name| self.challenge_certificates.contains_key(name))
    }

    /// Returns true if there is a certificate for the names in this scope.
    pub(crate) fn covers(&self, scope: &Scope) -> bool {
        let name = scope.as_ref().map(|host| match host {
            HostPattern::Exact(name) => name.clone(),
            HostPattern::Suffix(suffix) => format!("www{suffix}"),
            HostPattern::Prefix(prefix) => format!("{prefix}test"),
        });
        self.names.find(name.as_deref()).is_some()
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
