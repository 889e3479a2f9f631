//! Chooses the certificate of a TLS connection.

use super::certificate::Certificate;
use super::in_force::InForce;
use super::names::{Names, Scope, show};
use arc_swap::ArcSwap;
use rustls::ServerConfig;
use rustls::crypto::aws_lc_rs;
use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::SystemTime;
use weft_routes::HostPattern;

/// Protocol of a certificate authority that asks for the proof of a name (RFC 8737).
pub(crate) const ACME_TLS: &[u8] = b"acme-tls/1";

/// The certificates of all routes. Never changes: a new one replaces it.
#[derive(Debug, Default)]
pub(crate) struct Certificates {
    names: Names<Arc<Certificate>>,
    /// Certificates that prove a name to a certificate authority, by that name.
    proofs: HashMap<String, Arc<CertifiedKey>>,
    /// When they expire, in seconds since 1970, by what they are for.
    expiry: BTreeMap<String, i64>,
}

impl Certificates {
    /// Takes together what the services use. Where two have one for the same name, the one that is good
    /// for longer is used.
    pub(crate) fn new<'a>(
        services: impl Iterator<Item = &'a InForce>,
        proofs: HashMap<String, Arc<CertifiedKey>>,
        now: SystemTime,
    ) -> Self {
        let mut all = Self { proofs, ..Self::default() };
        let rank = |one: &Certificate| (one.flaw_of_time(now).is_none(), one.expires());
        for (scope, certificate) in services.flat_map(|used| &used.certificates) {
            let expires = all.expiry.entry(show(scope)).or_insert(i64::MIN);
            *expires = certificate.expires().max(*expires);
            let new = rank(certificate);
            all.names.insert(scope.clone(), Arc::clone(certificate), |old| rank(old) >= new);
        }
        all
    }

    /// Returns true if a client that calls this name gets a certificate.
    pub(crate) fn has(&self, name: Option<&str>) -> bool {
        self.names.find(name).is_some() || name.is_some_and(|name| self.proofs.contains_key(name))
    }

    /// Returns true if clients that call these names get a certificate.
    pub(crate) fn covers(&self, scope: &Scope) -> bool {
        let name = scope.as_ref().map(|host| match host {
            HostPattern::Exact(name) => name.clone(),
            HostPattern::Suffix(suffix) => format!("www{suffix}"),
            HostPattern::Prefix(prefix) => format!("{prefix}test"),
        });
        self.names.find(name.as_deref()).is_some()
    }

    /// Lists when certificates expire, in seconds since 1970, by the hosts that they are for.
    pub(crate) fn expiry(&self) -> &BTreeMap<String, i64> {
        &self.expiry
    }
}

/// Gives TLS connections the certificates of the moment.
#[derive(Debug)]
struct Resolver(Arc<ArcSwap<Certificates>>);

impl ResolvesServerCert for Resolver {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        let certificates = self.0.load();
        let name = hello.server_name();
        let mut protocols = hello.alpn().into_iter().flatten();
        if protocols.any(|protocol| protocol == ACME_TLS) {
            return certificates.proofs.get(name?).cloned();
        }
        let found = certificates.names.find(name)?;
        Some(Arc::clone(&found.key))
    }
}

/// Makes the settings of all TLS connections.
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
