//! Configures TLS to tasks.

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{CryptoProvider, aws_lc_rs, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};
use std::sync::{Arc, LazyLock};

/// The ALPN identifier of HTTP/2.
pub(crate) const HTTP2: &[u8] = b"h2";
const HTTP1: &[u8] = b"http/1.1";
/// The system's CA bundle on Debian-based and on Red Hat-based distributions.
const ROOTS: [&str; 2] = ["/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt"];

static VERIFIED: LazyLock<Option<[Arc<ClientConfig>; 2]>> =
    LazyLock::new(|| configs(Arc::new(aws_lc_rs::default_provider()), Some(roots()?)));
static UNVERIFIED: LazyLock<Option<[Arc<ClientConfig>; 2]>> =
    LazyLock::new(|| configs(Arc::new(aws_lc_rs::default_provider()), None));

/// Returns the client configuration for handshakes with tasks; `None` if the system's CA bundle
/// cannot be loaded.
pub(crate) fn client_config(verify: bool, http1: bool) -> Option<Arc<ClientConfig>> {
    let configs = if verify { &VERIFIED } else { &UNVERIFIED };
    let [both, only_http1] = configs.as_ref()?;
    Some(if http1 { only_http1 } else { both }.clone())
}

fn roots() -> Option<RootCertStore> {
    let mut roots = RootCertStore::empty();
    let read = |path| CertificateDer::pem_file_iter(path).ok();
    let found = ROOTS.iter().find_map(read)?;
    // Some CA certificates predate the current rules and fail to parse.
    roots.add_parsable_certificates(found.flatten());
    (!roots.is_empty()).then_some(roots)
}

fn configs(
    provider: Arc<CryptoProvider>,
    roots: Option<RootCertStore>,
) -> Option<[Arc<ClientConfig>; 2]> {
    let config = ClientConfig::builder_with_provider(provider.clone())
        .with_safe_default_protocol_versions()
        .ok()?;
    let mut both = match roots {
        Some(roots) => config.with_root_certificates(roots).with_no_client_auth(),
        None => config
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(NoCertVerification(provider)))
            .with_no_client_auth(),
    };
    both.alpn_protocols = vec![HTTP2.to_vec(), HTTP1.to_vec()];
    let mut only_http1 = both.clone();
    only_http1.alpn_protocols = vec![HTTP1.to_vec()];
    Some([both, only_http1].map(Arc::new))
}

/// Accepts any certificate. Most tasks have self-signed ones, and traffic to them stays inside the
/// cluster, which has its own encryption.
#[derive(Debug)]
struct NoCertVerification(Arc<CryptoProvider>);

impl ServerCertVerifier for NoCertVerification {
    fn verify_server_cert(
        &self,
        _end_entity: &CertificateDer<'_>,
        _intermediates: &[CertificateDer<'_>],
        _server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        _now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let algorithms = &self.0.signature_verification_algorithms;
        verify_tls12_signature(message, certificate, signature, algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let algorithms = &self.0.signature_verification_algorithms;
        verify_tls13_signature(message, certificate, signature, algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.signature_verification_algorithms.supported_schemes()
    }
}
