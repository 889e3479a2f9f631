//! Configures TLS to tasks.

use rustls::crypto::aws_lc_rs;
use rustls::{CertificateError, ClientConfig, Error};
use std::sync::{Arc, LazyLock};
use weft_http::{any_certificate, system_roots};

/// The ALPN identifier of HTTP/2.
pub(crate) const HTTP2: &[u8] = b"h2";
const HTTP1: &[u8] = b"http/1.1";

static VERIFIED: LazyLock<Option<[Arc<ClientConfig>; 2]>> =
    LazyLock::new(|| verifying().map(configs));
static UNVERIFIED: LazyLock<Option<[Arc<ClientConfig>; 2]>> =
    LazyLock::new(|| any_certificate().ok().map(configs));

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

fn verifying() -> Option<ClientConfig> {
    let config = ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
        .with_safe_default_protocol_versions()
        .ok()?;
    Some(config.with_root_certificates(system_roots()).with_no_client_auth())
}

fn configs(mut both: ClientConfig) -> [Arc<ClientConfig>; 2] {
    both.alpn_protocols = vec![HTTP2.to_vec(), HTTP1.to_vec()];
    let mut only_http1 = both.clone();
    only_http1.alpn_protocols = vec![HTTP1.to_vec()];
    [both, only_http1].map(Arc::new)
}
