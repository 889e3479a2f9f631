//! Asks the CA when to renew a certificate (ARI, RFC 9773). That is how it announces revocations.

use crate::acme::http_client::request_json;
use chrono::DateTime;
use http::Request;
use instant_acme::{CertificateIdentifier, HttpClient};
use serde_json::Value;
use std::time::Duration;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, Der};
use weft_core::http_routing::acme::OrderError;
use weft_core::retry_after;
use weft_proto::object::Data;
use weft_proto::time::Timestamp;
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::ParsedExtension;
use x509_parser::prelude::FromDer;

/// How often to ask unless the CA says otherwise, and the bounds of what it may say (RFC 9773, 4.3).
pub(crate) const CHECK_PERIOD: Duration = Duration::from_secs(6 * 3600);
const MIN_PERIOD: Duration = Duration::from_secs(60);
const MAX_PERIOD: Duration = Duration::from_secs(24 * 3600);

/// The CA's advice about a certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Advice {
    /// When to renew it.
    pub renew_at: Timestamp,
    /// When to ask again.
    pub ask_in: Duration,
}

/// Asks about the certificate in `pem`; `None` if the CA has no such service. `chance` chooses a
/// time in the window that it suggests.
///
/// # Errors
/// The CA is unreachable, or its response is invalid.
pub(crate) async fn advice(
    client: &dyn HttpClient,
    directory: &str,
    pem: &Data,
    chance: u8,
    now: Timestamp,
) -> Result<Option<Advice>, OrderError> {
    let get = async |url: &str| request_json(client, Request::get(url), None).await;
    let (_, directory) = get(directory).await.map_err(OrderError::Unreachable)?;
    let Some((url, id)) = directory["renewalInfo"].as_str().zip(identifier(pem)) else {
        return Ok(None);
    };
    let url = format!("{}/{id}", url.trim_end_matches('/'));
    let (head, info) = get(&url).await.map_err(OrderError::Unreachable)?;
    let (start, end) = window(&info).ok_or_else(|| {
        OrderError::Unreachable(format!("{url}: no renewal window (status {})", head.status))
    })?;
    let ask_in = retry_after::parse(&head.headers, now).unwrap_or(CHECK_PERIOD);
    Ok(Some(Advice {
        renew_at: start.after(end.since(start) / 256 * u32::from(chance)),
        ask_in: ask_in.clamp(MIN_PERIOD, MAX_PERIOD),
    }))
}

fn window(info: &Value) -> Option<(Timestamp, Timestamp)> {
    let time = |key: &str| {
        let time = DateTime::parse_from_rfc3339(info["suggestedWindow"][key].as_str()?).ok()?;
        Some(Timestamp::from_millis(time.timestamp_millis()))
    };
    Some((time("start")?, time("end")?)).filter(|(start, end)| start < end)
}

/// Returns the name by which the CA knows the first certificate in `pem`.
pub(super) fn identifier(pem: &Data) -> Option<CertificateIdentifier<'static>> {
    let der = CertificateDer::from_pem_slice(pem.bytes()).ok()?;
    let (_, leaf) = X509Certificate::from_der(&der).ok()?;
    let issuer = leaf.iter_extensions().find_map(|extension| {
        let ParsedExtension::AuthorityKeyIdentifier(issuer) = extension.parsed_extension() else {
            return None;
        };
        issuer.key_identifier.as_ref()
    })?;
    Some(CertificateIdentifier::new(Der::from_slice(issuer.0), Der::from_slice(leaf.raw_serial())))
}
