//! Holds a node's credentials, and reloads them without a restart: new connections use the newest.

use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::SystemTime;

use arc_swap::ArcSwap;
use parking_lot::Mutex;
use rustls::ServerConfig;
use rustls::sign::CertifiedKey;
use rustls::time_provider::{DefaultTimeProvider, TimeProvider};
use tokio::sync::watch;
use weft_proto::object::{Fingerprint, NodeCertificate};

use crate::issue::validity_of;
use crate::revocation_list::Revoked;
use crate::verify::check_chain;
use crate::{
    AddressBook, Alternative, CertificateChain, IdentityError, NodeIdentity, PrivateKey, RootCert,
    RootDigest, TrustBundle, timestamp, tls,
};

/// A node's key, certificate chain and trusted roots, checked to match.
#[derive(Clone)]
pub struct Credentials {
    identity: NodeIdentity,
    key: PrivateKey,
    chain: CertificateChain,
    trust: TrustBundle,
    issuer: Fingerprint,
    certified: Arc<CertifiedKey>,
    not_before: SystemTime,
    not_after: SystemTime,
}

/// The credentials in use. New connections, in and out, use the newest; open ones continue.
pub struct LiveCredentials {
    current: ArcSwap<InUse>,
    /// Held while `current` is replaced.
    replacing: Mutex<()>,
    clock: Arc<dyn TimeProvider>,
    revoked: Revoked,
    address_book: Mutex<Option<AddressBook>>,
    summary: watch::Sender<NodeCertificate>,
}

struct InUse {
    credentials: Arc<Credentials>,
    /// The root before the last rotation, which may have issued users' certificates that are still
    /// valid.
    previous: Option<RootCert>,
    server: Arc<ServerConfig>,
}

/// Errors of combining key, chain and root.
#[derive(Debug, thiserror::Error)]
pub enum CredentialsError {
    /// The certificate was issued for another key.
    #[error("the certificate does not match the private key")]
    KeyMismatch(#[source] rustls::Error),
    /// The certificate does not name a node.
    #[error("the certificate does not name a node")]
    Identity(#[source] IdentityError),
    /// The certificate does not name a user.
    #[error("the certificate does not name a user")]
    NotAUser(#[source] IdentityError),
    /// The certificate and the root belong to different clusters.
    #[error("the certificate and the root belong to different clusters")]
    OtherCluster,
    /// The certificate's dates cannot be read.
    #[error("the certificate's dates cannot be read")]
    Dates,
    /// The root did not issue the certificate.
    #[error("the certificate was not issued by the root")]
    OtherRoot(#[source] rustls::Error),
    /// TLS cannot be configured with them.
    #[error("TLS cannot be set up with these credentials")]
    Tls(#[source] rustls::Error),
}

impl Credentials {
    /// Combines key, chain and root, and checks that they match. Ignores the clock: a node whose
    /// certificate has expired must still be able to prove its identity.
    pub fn new(
        key: PrivateKey,
        chain: CertificateChain,
        trust: impl Into<TrustBundle>,
    ) -> Result<Self, CredentialsError> {
        let trust = trust.into();
        let provider = tls::provider();
        let [leaf, rest @ ..] = chain.certificates() else {
            return Err(CredentialsError::Identity(IdentityError::NotACertificate));
        };
        let identity = NodeIdentity::from_certificate(leaf).map_err(CredentialsError::Identity)?;
        if identity.cluster != trust.cluster() {
            return Err(CredentialsError::OtherCluster);
        }
        let (not_before, not_after) = validity_of(leaf).ok_or(CredentialsError::Dates)?;
        let algorithms = provider.signature_verification_algorithms;
        let (store, at) = (trust.store(), timestamp::unix_time(not_before));
        let store = store.map_err(CredentialsError::OtherRoot)?;
        check_chain(leaf, rest, &store, at, algorithms).map_err(CredentialsError::OtherRoot)?;
        // Ignores cross-signed certificates. If the issuing root is not itself trusted, the one in
        // the chain is used.
        let issued = |root: &&RootCert| {
            root.store().is_ok_and(|one| check_chain(leaf, &[], &one, at, algorithms).is_ok())
        };
        let issuer = trust
            .roots()
            .find(issued)
            .map(RootCert::digest)
            .unwrap_or_else(|| RootDigest::of(rest.first().unwrap_or(leaf)));
        let certified = CertifiedKey::from_der(chain.certificates().to_vec(), key.der(), &provider)
            .map_err(CredentialsError::KeyMismatch)?;
        Ok(Self {
            identity,
            key,
            chain,
            trust,
            issuer: issuer.into(),
            certified: Arc::new(certified),
            not_before,
            not_after,
        })
    }

    /// Returns the node's identity.
    pub fn identity(&self) -> NodeIdentity {
        self.identity
    }

    /// Returns the node's private key.
    pub fn key(&self) -> &PrivateKey {
        &self.key
    }

    /// Returns the node's certificate chain.
    pub fn chain(&self) -> &CertificateChain {
        &self.chain
    }

    /// Returns the trusted root; the issuing one during a root rotation.
    pub fn root(&self) -> &RootCert {
        self.trust.first()
    }

    /// Returns the trusted roots.
    pub fn trust(&self) -> &TrustBundle {
        &self.trust
    }

    /// Returns the fingerprint of the root that issued the certificate.
    pub fn issuer(&self) -> Fingerprint {
        self.issuer
    }

    /// Returns the same key and certificate with other trusted roots.
    ///
    /// # Errors
    /// The certificate was issued by none of those roots.
    pub fn with_trust(&self, trust: TrustBundle) -> Result<Self, CredentialsError> {
        Self::new(self.key.clone(), self.chain.clone(), trust)
    }

    /// Returns the summary of the certificate for the cluster's state.
    pub fn summary(&self) -> NodeCertificate {
        NodeCertificate {
            issuer: self.issuer,
            trusted: self.trust.fingerprints(),
            not_after: self.not_after.into(),
        }
    }

    /// Returns the start of the certificate's validity.
    pub fn not_before(&self) -> SystemTime {
        self.not_before
    }

    /// Checks whether the certificate is valid at a time. Allows for clocks of other nodes that are slightly
    /// ahead.
    pub fn is_valid_at(&self, now: SystemTime) -> bool {
        now <= self.not_after() && now + crate::CLOCK_SKEW_ALLOWANCE >= self.not_before()
    }

    /// Returns the end of the certificate's validity.
    pub fn not_after(&self) -> SystemTime {
        self.not_after
    }

    pub(crate) fn certified_key(&self) -> &Arc<CertifiedKey> {
        &self.certified
    }
}

impl LiveCredentials {
    /// Starts with `credentials`, checking dates against the system's clock.
    pub fn new(credentials: Credentials) -> Result<Arc<Self>, CredentialsError> {
        Self::with_clock(credentials, Arc::new(DefaultTimeProvider))
    }

    /// Starts with `credentials`, checking dates against `clock`.
    pub fn with_clock(
        credentials: Credentials,
        clock: Arc<dyn TimeProvider>,
    ) -> Result<Arc<Self>, CredentialsError> {
        let summary = watch::Sender::new(credentials.summary());
        let current = ArcSwap::from_pointee(InUse::new(credentials.into(), None, &clock)?);
        Ok(Arc::new(Self {
            current,
            replacing: Mutex::default(),
            clock,
            revoked: Revoked::none(),
            address_book: Mutex::default(),
            summary,
        }))
    }

    /// Uses `credentials` for every new connection. On error, nothing changes.
    pub fn swap(&self, credentials: Credentials) -> Result<(), CredentialsError> {
        let summary = credentials.summary();
        let _alone = self.replacing.lock();
        let previous = self.current.load().previous.clone();
        let next = InUse::new(credentials.into(), previous, &self.clock)?;
        self.current.store(Arc::new(next));
        self.summary.send_replace(summary);
        Ok(())
    }

    /// Also accepts certificates issued by the root before the last rotation, but only those of
    /// users.
    ///
    /// # Errors
    /// TLS cannot be configured with it. Nothing changes in that case.
    pub fn accept_users_of(&self, previous: Option<RootCert>) -> Result<(), CredentialsError> {
        let _alone = self.replacing.lock();
        let credentials = self.current();
        let next = InUse::new(credentials, previous, &self.clock)?;
        self.current.store(Arc::new(next));
        Ok(())
    }

    /// Returns the current credentials.
    pub fn current(&self) -> Arc<Credentials> {
        self.current.load().credentials.clone()
    }

    /// Subscribes to the summary of the current certificate.
    pub fn summaries(&self) -> watch::Receiver<NodeCertificate> {
        self.summary.subscribe()
    }

    /// Replaces the revocation list. Open connections with these identities are closed immediately,
    /// in both directions. New connections to them are refused. New connections from them are
    /// marked in [`PeerIdentity::revoked`](crate::PeerIdentity), so that the server can notify
    /// them, and are closed soon after.
    ///
    /// A removed node is revoked in both roles, a demoted one as a manager. An entry is needed
    /// until the identity's last certificate has expired.
    pub fn set_revoked(&self, identities: impl IntoIterator<Item = NodeIdentity>) {
        self.revoked.replace(identities.into_iter().collect());
    }

    /// Replaces the address book, which each new connection of a [`channel`](crate::channel)
    /// consults.
    pub fn set_address_book(&self, book: AddressBook) {
        *self.address_book.lock() = Some(book);
    }

    pub(crate) fn alternatives(&self, advertised: SocketAddr) -> Vec<Alternative> {
        let book = self.address_book.lock().clone();
        book.map(|book| book(advertised)).unwrap_or_default()
    }

    pub(crate) fn revoked(&self) -> &Revoked {
        &self.revoked
    }

    pub(crate) fn server_config(&self) -> Arc<ServerConfig> {
        self.current.load().server.clone()
    }

    pub(crate) fn clock(&self) -> Arc<dyn TimeProvider> {
        self.clock.clone()
    }
}

impl InUse {
    fn new(
        credentials: Arc<Credentials>,
        previous: Option<RootCert>,
        clock: &Arc<dyn TimeProvider>,
    ) -> Result<Self, CredentialsError> {
        let server = tls::server_config(&credentials, previous.as_ref(), clock.clone())
            .map_err(CredentialsError::Tls)?;
        Ok(Self { credentials, previous, server })
    }
}

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Credentials")
            .field("identity", &self.identity)
            .field("not_after", &timestamp::show(&self.not_after))
            .field("trust", &self.trust)
            .finish_non_exhaustive()
    }
}

impl fmt::Debug for LiveCredentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("LiveCredentials").field(&self.current()).finish()
    }
}
