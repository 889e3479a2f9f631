//! Configures TLS: 1.3 only, no session resumption, HTTP/2, and verifiers that check identities.
//!
//! A resumed session would skip the verification of the client's certificate, so that a renewed,
//! expired or revoked one would go unnoticed: every connection does a full handshake.

use std::sync::Arc;
use weft_proto::ClusterId;

use rustls::client::Resumption;
use rustls::client::danger::ServerCertVerifier;
use rustls::crypto::{CryptoProvider, aws_lc_rs};
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{NoServerSessionStorage, WebPkiClientVerifier};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::time_provider::TimeProvider;
use rustls::version::TLS13;
use rustls::{ClientConfig, RootCertStore, ServerConfig};

use crate::host_certificate::HostCertificate;
use crate::transport::Expect;
use crate::verify::{ClientVerifier, NodeVerifier, PinnedRootVerifier};
use crate::{Credentials, RootCert, RootDigest, UserCredentials};

const HTTP2: &[u8] = b"h2";
const HTTP1: &[u8] = b"http/1.1";

/// Returns the cryptography provider. Always passed explicitly: a second one that some dependency
/// enables would make rustls' own choice panic.
pub(crate) fn provider() -> Arc<CryptoProvider> {
    Arc::new(aws_lc_rs::default_provider())
}

/// Returns the server's settings. A client certificate is optional, because joining nodes have
/// none: each call's handler decides whether it requires one. `previous` is the root before the
/// last rotation, whose user certificates may still be in use.
pub(crate) fn server_config(
    credentials: &Credentials,
    previous: Option<&RootCert>,
    clock: Arc<dyn TimeProvider>,
) -> Result<Arc<ServerConfig>, rustls::Error> {
    let provider = provider();
    let store = Arc::new(credentials.trust().store()?);
    let chain = WebPkiClientVerifier::builder_with_provider(store, provider.clone())
        .allow_unauthenticated()
        .build()
        .map_err(|error| rustls::Error::General(error.to_string()))?;
    let users = previous.map(|root| client_chain_verifier(root.store()?, &provider));
    let verifier = ClientVerifier {
        chain,
        users: users.transpose()?,
        cluster: credentials.identity().cluster,
    };
    let mut config = ServerConfig::builder_with_details(provider, clock)
        .with_protocol_versions(&[&TLS13])?
        .with_client_cert_verifier(Arc::new(verifier))
        .with_cert_resolver(resolver(credentials.certified_key()));
    config.alpn_protocols = vec![HTTP2.to_vec()];
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
    Ok(Arc::new(config))
}

/// Returns the same settings, including client verification, for a port whose clients verify host
/// names and use HTTP/1.1.
pub(crate) fn with_host_certificate(
    settings: &ServerConfig,
    certificate: &HostCertificate,
) -> Arc<ServerConfig> {
    let mut settings = settings.clone();
    settings.cert_resolver = resolver(certificate.certified_key());
    settings.alpn_protocols = vec![HTTP1.to_vec()];
    Arc::new(settings)
}

/// Returns the client settings of a node with a certificate.
pub(crate) fn client_config(
    credentials: &Credentials,
    expect: Expect,
    clock: Arc<dyn TimeProvider>,
) -> Result<Arc<ClientConfig>, rustls::Error> {
    let provider = provider();
    let verifier = NodeVerifier {
        root: credentials.trust().store()?,
        cluster: credentials.identity().cluster,
        expect,
        algorithms: provider.signature_verification_algorithms,
    };
    let config = client_builder(provider, Arc::new(verifier), clock)?
        .with_client_cert_resolver(resolver(credentials.certified_key()));
    Ok(finished(config))
}

/// Returns the client settings of a user, who trusts only the managers of their cluster.
pub(crate) fn user_config(
    credentials: &UserCredentials,
    clock: Arc<dyn TimeProvider>,
) -> Result<Arc<ClientConfig>, rustls::Error> {
    let builder = to_any_manager(credentials.roots(), credentials.identity().cluster, clock)?;
    Ok(finished(builder.with_client_cert_resolver(resolver(credentials.certified_key()))))
}

/// Returns the client settings of a user who has yet to sign in.
pub(crate) fn login_config(
    roots: &[RootCert],
    cluster: ClusterId,
    clock: Arc<dyn TimeProvider>,
) -> Result<Arc<ClientConfig>, rustls::Error> {
    Ok(finished(to_any_manager(roots, cluster, clock)?.with_no_client_auth()))
}

fn to_any_manager(
    roots: &[RootCert],
    cluster: ClusterId,
    clock: Arc<dyn TimeProvider>,
) -> Result<Builder, rustls::Error> {
    let provider = provider();
    let verifier = NodeVerifier {
        root: crate::user::store(roots)?,
        cluster,
        expect: Expect::any_manager(),
        algorithms: provider.signature_verification_algorithms,
    };
    client_builder(provider, Arc::new(verifier), clock)
}

/// Returns a verifier of client certificates for these roots.
pub(crate) fn client_chain_verifier(
    roots: RootCertStore,
    provider: &Arc<CryptoProvider>,
) -> Result<Arc<dyn ClientCertVerifier>, rustls::Error> {
    WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider.clone())
        .build()
        .map_err(|error| rustls::Error::General(error.to_string()))
}

/// Returns the client settings of a joining node, which knows only the root's digest.
pub(crate) fn enrol_config(
    digest: RootDigest,
    clock: Arc<dyn TimeProvider>,
) -> Result<Arc<ClientConfig>, rustls::Error> {
    let provider = provider();
    let verifier =
        PinnedRootVerifier { digest, algorithms: provider.signature_verification_algorithms };
    let config = client_builder(provider, Arc::new(verifier), clock)?.with_no_client_auth();
    Ok(finished(config))
}

type Builder = rustls::ConfigBuilder<ClientConfig, rustls::client::WantsClientCert>;

fn client_builder(
    provider: Arc<CryptoProvider>,
    verifier: Arc<dyn ServerCertVerifier>,
    clock: Arc<dyn TimeProvider>,
) -> Result<Builder, rustls::Error> {
    // rustls calls any custom verifier "dangerous"; ours checks more than the default one.
    Ok(ClientConfig::builder_with_details(provider, clock)
        .with_protocol_versions(&[&TLS13])?
        .dangerous()
        .with_custom_certificate_verifier(verifier))
}

fn finished(mut config: ClientConfig) -> Arc<ClientConfig> {
    config.alpn_protocols = vec![HTTP2.to_vec()];
    config.resumption = Resumption::disabled();
    Arc::new(config)
}

fn resolver(key: &Arc<CertifiedKey>) -> Arc<SingleCertAndKey> {
    Arc::new(SingleCertAndKey::from(key.clone()))
}
