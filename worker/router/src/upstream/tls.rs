//! Configures TLS to tasks.

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{CryptoProvider, aws_lc_rs};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme,
};
use std::sync::{Arc, LazyLock};
use weft_http::system_roots;

/// The ALPN identifier of HTTP/2.
pub(crate) const HTTP2: &[u8] = b"h2";
const HTTP1: &[u8] = b"http/1.1";

static VERIFIED: LazyLock<Option<[Arc<ClientConfig>; 2]>> =
    LazyLock::new(|| configs(Arc::new(aws_lc_rs::default_provider()), Some(system_roots())));
static UNVERIFIED: LazyLock<Option<[Arc<ClientConfig>; 2]>> =
    LazyLock::new(|| configs(Arc::new(aws_lc_rs::default_provider()), None));

/// Returns the client configuration for handshakes with tasks.
pub(crate) fn client_config(verify: bool, http1: bool) -> Option<Arc<ClientConfig>> {
    let configs = if verify { &VERIFIED } else { &UNVERIFIED };
    let [both, only_http1] = configs.as_ref()?;
    Some(if http1 { only_http1 } else { both }.clone())
}

/// Explains a failed handshake, and what to do about it; `None` if TLS was not the cause.
#[expect(clippy::wildcard_enum_match_arm, reason = "rustls has dozens of errors, and adds more")]
pub(crate) fn failure_reason(error: &std::io::Error) -> Option<&'static str> {
    macro_rules! unverified {
        ($flaw:literal) => {
            concat!(
                "the certificate ",
                $flaw,
                "; the label weft.http.protocol=https-insecure accepts it"
            )
        };
    }
    let error: &Error = error.get_ref()?.downcast_ref()?;
    let Error::InvalidCertificate(flaw) = error else {
        return Some(match error {
            Error::InvalidMessage(_) => "the port does not speak TLS; check port and protocol",
            _ => "the handshake failed; tasks need TLS 1.2 or later, without client certificates",
        });
    };
    Some(match flaw {
        CertificateError::ExpiredContext { .. } => unverified!("has expired"),
        CertificateError::NotValidYetContext { .. } => unverified!("is not valid yet"),
        CertificateError::NotValidForNameContext { .. } => unverified!("is for another name"),
        _ => unverified!("is not signed by a CA that the node trusts"),
    })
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
/// cluster, which has its own encryption. The signature is not checked either: it would only prove
/// that the peer has the key of a certificate of its own choice, and the check refuses old ones, such
/// as those of X.509 version 1.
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
        _message: &[u8],
        _certificate: &CertificateDer<'_>,
        _signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(
        &self,
        _message: &[u8],
        _certificate: &CertificateDer<'_>,
        _signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.signature_verification_algorithms.supported_schemes()
    }
}
