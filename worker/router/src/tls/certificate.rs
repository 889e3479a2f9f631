//! Parses a certificate with its chain and private key, and checks its names and validity period.

use rustls::client::verify_server_name;
use rustls::crypto::aws_lc_rs::sign::any_supported_type;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, SubjectPublicKeyInfoDer, pem};
use rustls::server::ParsedCertificate;
use rustls::sign::CertifiedKey;
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};
use weft_routes::{HostPattern, certificate_name, covering_names};
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::GeneralName;
use x509_parser::prelude::FromDer;
use x509_parser::time::ASN1Time;

/// A certificate with its chain and its key.
#[derive(Debug)]
pub(crate) struct Certificate {
    pub(super) key: Arc<CertifiedKey>,
    /// The first and last second of its validity, as Unix time.
    valid: (i64, i64),
    /// Its DNS names, in lowercase.
    pub(super) names: Vec<String>,
}

/// Why a certificate cannot be used at all.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum CertificateError {
    #[error("there is no certificate in it: expected PEM with BEGIN CERTIFICATE")]
    NoCertificate,
    #[error("there is no private key with it: expected PEM with BEGIN PRIVATE KEY")]
    NoKey,
    #[error("the private key is encrypted: store it without a passphrase")]
    EncryptedKey,
    #[error("the private key has an unsupported type: expected RSA, ECDSA or Ed25519")]
    UnknownKey,
    #[error("the private key does not belong to the certificate")]
    KeyMismatch,
    #[error("it is damaged")]
    Damaged,
}

/// Why clients would reject an otherwise usable certificate.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Flaw {
    #[error("it expired on {0}")]
    Expired(String),
    #[error("it is not valid before {0}")]
    NotYetValid(String),
    #[error("it is for {0} only")]
    NameMismatch(String),
}

impl Certificate {
    /// Parses PEM. The certificates and the key may be in any order, and spread over several
    /// inputs.
    pub(crate) fn read(texts: &[&[u8]]) -> Result<Self, CertificateError> {
        let mut certificates = Vec::new();
        let mut key = Err(CertificateError::NoKey);
        for text in texts {
            for certificate in CertificateDer::pem_slice_iter(text) {
                certificates.push(certificate.map_err(|_| CertificateError::Damaged)?);
            }
            match PrivateKeyDer::from_pem_slice(text) {
                Ok(found) => key = Ok(found),
                Err(pem::Error::NoItemsFound) if contains(text, b"BEGIN ENCRYPTED") => {
                    key = key.or(Err(CertificateError::EncryptedKey));
                }
                Err(pem::Error::NoItemsFound) => {}
                Err(_) => return Err(CertificateError::Damaged),
            }
        }
        if certificates.is_empty() {
            return Err(CertificateError::NoCertificate);
        }
        let key = any_supported_type(&key?).map_err(|_| CertificateError::UnknownKey)?;
        let chain = order_chain(certificates, key.public_key())?;
        let leaf = chain.first().ok_or(CertificateError::NoCertificate)?;
        let leaf = parse(leaf)?;
        let validity = leaf.validity();
        Ok(Self {
            valid: (validity.not_before.timestamp(), validity.not_after.timestamp()),
            names: names(&leaf),
            key: Arc::new(CertifiedKey::new(chain.clone(), key)),
        })
    }

    /// Returns the expiry as Unix time.
    pub(crate) fn expires(&self) -> i64 {
        self.valid.1
    }

    /// Whether clients that trust its issuer accept it for these hosts.
    pub(crate) fn is_sound(&self, hosts: &Option<HostPattern>, now: SystemTime) -> bool {
        self.check_validity_period(now).is_none() && self.check_name(hosts.as_ref()).is_none()
    }

    /// Whether it was issued for this host. Unlike [`Self::check_name`], false for hosts that are
    /// not known in advance.
    pub(crate) fn names_host(&self, host: &Option<HostPattern>) -> bool {
        let name = host.as_ref().and_then(certificate_name);
        name.is_some_and(|name| covering_names(&name).any(|name| self.names.contains(&name)))
    }

    /// Checks the validity period.
    pub(crate) fn check_validity_period(&self, now: SystemTime) -> Option<Flaw> {
        let now = now.duration_since(UNIX_EPOCH).unwrap_or_default();
        let now = i64::try_from(now.as_secs()).unwrap_or(i64::MAX);
        let (first, last) = self.valid;
        match now {
            _ if now > last => Some(Flaw::Expired(date(last))),
            _ if now < first => Some(Flaw::NotYetValid(date(first))),
            _ => None,
        }
    }

    /// Checks that the certificate covers a host. `None` stands for hosts that are not known in
    /// advance.
    pub(crate) fn check_name(&self, host: Option<&HostPattern>) -> Option<Flaw> {
        let host = match host? {
            HostPattern::Exact(host) => host.clone(),
            // Any name under the wildcard will do.
            HostPattern::Suffix(suffix) => format!("www{suffix}"),
            HostPattern::Prefix(_) => return None,
        };
        let leaf = self.key.end_entity_cert().and_then(ParsedCertificate::try_from).ok();
        let name = ServerName::try_from(host).ok();
        let fits =
            leaf.zip(name).is_some_and(|(leaf, name)| verify_server_name(&leaf, &name).is_ok());
        (!fits).then(|| {
            Flaw::NameMismatch(if self.names.is_empty() {
                "a common name, which clients ignore,".to_owned()
            } else {
                self.names.join(", ")
            })
        })
    }
}

fn contains(text: &[u8], part: &[u8]) -> bool {
    text.windows(part.len()).any(|window| window == part)
}

fn parse<'a>(der: &'a CertificateDer<'_>) -> Result<X509Certificate<'a>, CertificateError> {
    let parsed = X509Certificate::from_der(der).map_err(|_| CertificateError::Damaged)?;
    Ok(parsed.1)
}

/// Orders the chain: the certificate that matches the key first, then each issuer in turn.
fn order_chain(
    mut certificates: Vec<CertificateDer<'static>>,
    key: Option<SubjectPublicKeyInfoDer<'_>>,
) -> Result<Vec<CertificateDer<'static>>, CertificateError> {
    let mut own = 0;
    if let Some(key) = key {
        let of_key = |der: &CertificateDer<'_>| {
            parse(der).is_ok_and(|certificate| certificate.public_key().raw == key.as_ref())
        };
        let found = certificates.iter().position(of_key);
        own = found.ok_or(CertificateError::KeyMismatch)?;
    }
    let mut chain = vec![certificates.swap_remove(own)];
    while let Some(last) = chain.last() {
        let last = parse(last)?;
        let issuer = last.issuer().as_raw();
        let by_issuer = |der: &CertificateDer<'_>| {
            parse(der).is_ok_and(|certificate| certificate.subject().as_raw() == issuer)
        };
        match certificates.iter().position(by_issuer) {
            Some(next) => chain.push(certificates.swap_remove(next)),
            None => break,
        }
    }
    Ok(chain)
}

fn names(certificate: &X509Certificate<'_>) -> Vec<String> {
    let names = certificate.subject_alternative_name().ok().flatten();
    let names = names.into_iter().flat_map(|names| &names.value.general_names);
    let mut found = Vec::new();
    for name in names {
        if let GeneralName::DNSName(name) = name {
            found.push(name.to_ascii_lowercase());
        }
    }
    found
}

fn date(seconds: i64) -> String {
    let date = ASN1Time::from_timestamp(seconds);
    date.map_or_else(|_| "an impossible date".to_owned(), |date| date.to_string())
}

#[cfg(test)]
#[path = "certificate_tests.rs"]
mod tests;
