//! Issues node and user certificates for certificate requests.

use std::collections::BTreeSet;
use std::time::{Duration, SystemTime};

use aws_lc_rs::{digest, rand};
use rcgen::{
    CertificateParams, CertificateSigningRequestParams, DistinguishedName, DnType,
    ExtendedKeyUsagePurpose, IsCa, KeyUsagePurpose, PKCS_ECDSA_P256_SHA256, PublicKeyData, SanType,
    SerialNumber,
};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, CertificateSigningRequestDer};
use weft_proto::ClusterId;
use x509_parser::certification_request::X509CertificationRequest;
use x509_parser::prelude::FromDer;

use crate::{EntropyError, NodeIdentity, Root, UserIdentity, timestamp};

/// Certificates are backdated by 5 min, so that a node whose clock is slightly behind can use one
/// immediately. Those with a lifetime under 20 min are backdated by only a quarter of it, so that
/// the renewal at half-life stays in the future.
pub const CLOCK_SKEW_ALLOWANCE: Duration = Duration::from_secs(5 * 60);

/// Maximum size of a certificate request, in bytes; larger ones are rejected without parsing. One
/// of ours has about 220 bytes.
const MAX_REQUEST_BYTES: usize = 8 * 1024;

/// Length of an uncompressed point on P-256, in bytes: a tag and two coordinates.
const P256_POINT_BYTES: usize = 65;

/// A certificate chain: the leaf and its root, and during a root rotation also the cross-signed
/// certificate that leads to the previous root.
///
/// The root is sent in every handshake, so that a joining node, which only knows the root's digest,
/// can find it there.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CertificateChain(Vec<CertificateDer<'static>>);

/// Errors of reading a certificate chain.
#[derive(Debug, thiserror::Error)]
pub enum ChainError {
    /// The text is not PEM.
    #[error("this is not a chain of certificates in PEM form (BEGIN CERTIFICATE)")]
    Pem(#[source] rustls::pki_types::pem::Error),
    /// The chain is empty.
    #[error("the certificate chain is empty")]
    Empty,
}

/// Errors of issuing a certificate.
#[derive(Debug, thiserror::Error)]
pub enum IssueError {
    /// The request is too large.
    #[error("the certificate request is too large: {bytes} bytes (limit {MAX_REQUEST_BYTES})")]
    RequestTooLong {
        /// Its size, in bytes.
        bytes: usize,
    },
    /// The request is malformed, or its signature does not match its key.
    #[error("the certificate request is damaged or not signed by its own key")]
    BadRequest(#[source] rcgen::Error),
    /// The request's key is not ECDSA on P-256.
    #[error("the certificate request must be for an ECDSA P-256 key")]
    UnsupportedKey,
    /// The identity and the root belong to different clusters.
    #[error("cannot issue a certificate for cluster {asked} with the root of cluster {root}")]
    OtherCluster {
        /// Requested cluster.
        asked: ClusterId,
        /// The root's cluster.
        root: ClusterId,
    },
    /// The validity would be empty or outside the years 1970 to 9999.
    #[error("the certificate's dates are out of range; check the clock and the lifetime")]
    Dates,
    /// No serial number could be generated.
    #[error("cannot generate a serial number")]
    Serial(#[source] EntropyError),
    /// Signing failed.
    #[error("cannot sign the certificate")]
    Sign(#[source] rcgen::Error),
}

/// Issues a certificate for the key in `request` (PKCS#10, DER), valid from shortly before `now`
/// until `now + ttl`, or until the root expires.
///
/// Only the public key is taken from the request, after its signature is verified; everything else
/// is ignored. The caller determines the holder's identity.
pub fn issue(
    root: &Root,
    request: &[u8],
    identity: &NodeIdentity,
    now: SystemTime,
    ttl: Duration,
) -> Result<CertificateChain, IssueError> {
    let subject = Subject {
        cluster: identity.cluster,
        unit: identity.role.to_string(),
        name: identity.node.to_string(),
        alternative_names: vec![uri_name(&identity.uri())?],
        usages: vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth],
    };
    certify(root, request, &subject, now, ttl)
}

/// Like [`issue`], but for a user: the certificate is valid only for client authentication.
///
/// # Errors
/// The same as those of [`issue`].
pub fn issue_user(
    root: &Root,
    request: &[u8],
    identity: &UserIdentity,
    now: SystemTime,
    ttl: Duration,
) -> Result<CertificateChain, IssueError> {
    let subject = Subject {
        cluster: identity.cluster,
        unit: "user".to_owned(),
        name: identity.name.to_string(),
        alternative_names: vec![uri_name(&identity.uri())?],
        usages: vec![ExtendedKeyUsagePurpose::ClientAuth],
    };
    certify(root, request, &subject, now, ttl)
}

/// Like [`issue`], but for a port whose clients verify host names. The certificate cannot pass as a
/// node's or user's: it has no URI, and is valid only for server authentication.
pub(crate) fn issue_host(
    root: &Root,
    request: &[u8],
    hosts: &BTreeSet<String>,
    now: SystemTime,
    ttl: Duration,
) -> Result<CertificateChain, IssueError> {
    let names = hosts.iter().map(|host| match host.parse() {
        Ok(addr) => Ok(SanType::IpAddress(addr)),
        Err(_) => host.as_str().try_into().map(SanType::DnsName),
    });
    let subject = Subject {
        cluster: root.cert().cluster(),
        unit: "host".to_owned(),
        name: hosts.first().cloned().unwrap_or_default(),
        alternative_names: names.collect::<Result<_, _>>().map_err(IssueError::Sign)?,
        usages: vec![ExtendedKeyUsagePurpose::ServerAuth],
    };
    certify(root, request, &subject, now, ttl)
}

fn uri_name(uri: &str) -> Result<SanType, IssueError> {
    let name = uri.try_into().map_err(IssueError::Sign)?;
    Ok(SanType::URI(name))
}

/// Subject of a certificate, and its key usage.
struct Subject {
    cluster: ClusterId,
    unit: String,
    name: String,
    alternative_names: Vec<SanType>,
    usages: Vec<ExtendedKeyUsagePurpose>,
}

fn certify(
    root: &Root,
    request: &[u8],
    subject: &Subject,
    now: SystemTime,
    ttl: Duration,
) -> Result<CertificateChain, IssueError> {
    if subject.cluster != root.cert().cluster() {
        return Err(IssueError::OtherCluster {
            asked: subject.cluster,
            root: root.cert().cluster(),
        });
    }
    let key = requested_key(request)?;
    let params = leaf_params(root, subject, now, ttl)?;
    let issuer = root.issuer().map_err(IssueError::Sign)?;
    let leaf = params.signed_by(&key, &issuer).map_err(IssueError::Sign)?;
    Ok(CertificateChain(vec![leaf.der().clone(), root.cert().der().clone()]))
}

/// Validates `request`: well-formed, signed by its own key, and for a key of the supported kind.
pub fn check_request(request: &[u8]) -> Result<(), IssueError> {
    requested_key(request).map(drop)
}

/// Returns a fingerprint of the key in `request`, which is the same for every request with this
/// key; `None` if the request is malformed. The signature is not verified, so this proves nothing;
/// [`issue`] verifies it.
pub fn requested_key_bits(request: &[u8]) -> Option<u128> {
    if request.len() > MAX_REQUEST_BYTES {
        return None;
    }
    let (_, request) = X509CertificationRequest::from_der(request).ok()?;
    let key = request.certification_request_info.subject_pki;
    let mut context = digest::Context::new(&digest::SHA256);
    context.update(b"weft requested key 1\0");
    context.update(&key.subject_public_key.data);
    let digest = context.finish();
    Some(digest.as_ref().iter().take(16).fold(0, |bits, byte| bits << 8 | u128::from(*byte)))
}

fn requested_key(request: &[u8]) -> Result<rcgen::PublicKey, IssueError> {
    if request.len() > MAX_REQUEST_BYTES {
        return Err(IssueError::RequestTooLong { bytes: request.len() });
    }
    let request = CertificateSigningRequestDer::from(request);
    // This checks the request's signature by its own key (proof of possession).
    let request =
        CertificateSigningRequestParams::from_der(&request).map_err(IssueError::BadRequest)?;
    let key = request.public_key;
    // The algorithm is that of the signature; a P-384 key may sign with SHA-256 too.
    let on_p256 = key.algorithm() == &PKCS_ECDSA_P256_SHA256
        && key.der_bytes().len() == P256_POINT_BYTES
        && key.der_bytes().first() == Some(&4);
    on_p256.then_some(key).ok_or(IssueError::UnsupportedKey)
}

fn leaf_params(
    root: &Root,
    holder: &Subject,
    now: SystemTime,
    ttl: Duration,
) -> Result<CertificateParams, IssueError> {
    let mut params = CertificateParams::default();
    let backdate = CLOCK_SKEW_ALLOWANCE.min(ttl / 4);
    let not_before = now.checked_sub(backdate).ok_or(IssueError::Dates)?;
    let (root_begins, root_ends) = validity_of(root.cert().der()).ok_or(IssueError::Dates)?;
    // A certificate backdated to before its root would not verify through that root's
    // cross-signature.
    let not_before = if now < root_begins { not_before } else { not_before.max(root_begins) };
    let not_after = now.checked_add(ttl).map_or(root_ends, |t| t.min(root_ends));
    set_validity(&mut params, not_before, not_after)?;
    params.serial_number = Some(random_serial()?);
    // For inspection tools; Weft itself never reads it.
    params.distinguished_name = DistinguishedName::new();
    let subject = &mut params.distinguished_name;
    subject.push(DnType::OrganizationName, holder.cluster.as_str());
    subject.push(DnType::OrganizationalUnitName, holder.unit.as_str());
    subject.push(DnType::CommonName, holder.name.as_str());
    params.subject_alt_names.clone_from(&holder.alternative_names);
    params.is_ca = IsCa::ExplicitNoCa;
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    params.extended_key_usages.clone_from(&holder.usages);
    params.use_authority_key_identifier_extension = true;
    Ok(params)
}

/// Writes the dates into `params`, in whole seconds.
pub(crate) fn set_validity(
    params: &mut CertificateParams,
    not_before: SystemTime,
    not_after: SystemTime,
) -> Result<(), IssueError> {
    let epoch = rcgen::date_time_ymd(1970, 1, 1);
    let from = timestamp::unix_seconds(not_before).ok_or(IssueError::Dates)?;
    let until = timestamp::unix_seconds(not_after).ok_or(IssueError::Dates)?;
    if until <= from {
        return Err(IssueError::Dates);
    }
    params.not_before = epoch + Duration::from_secs(from);
    params.not_after = epoch + Duration::from_secs(until);
    Ok(())
}

/// Generates a serial number of 126 random bits: positive, as RFC 5280 demands, and unique.
pub(crate) fn random_serial() -> Result<SerialNumber, IssueError> {
    let mut bytes = [0u8; 16];
    rand::fill(&mut bytes).map_err(|_| IssueError::Serial(EntropyError))?;
    // Neither negative nor with a leading zero, which DER forbids.
    bytes[0] = bytes[0] & 0x7f | 0x40;
    Ok(SerialNumber::from_slice(&bytes))
}

/// Returns the start and end of a certificate's validity.
pub(crate) fn validity_of(certificate: &CertificateDer<'_>) -> Option<(SystemTime, SystemTime)> {
    let (_, parsed) = x509_parser::parse_x509_certificate(certificate).ok()?;
    let validity = parsed.validity();
    Some((timestamp::from_asn1(validity.not_before), timestamp::from_asn1(validity.not_after)))
}

/// Encodes certificates as concatenated PEM.
pub(crate) fn pem_of(certificates: &[CertificateDer<'_>]) -> String {
    let blocks: Vec<_> =
        certificates.iter().map(|der| pem::Pem::new("CERTIFICATE", der.to_vec())).collect();
    let config = pem::EncodeConfig::new().set_line_ending(pem::LineEnding::LF);
    pem::encode_many_config(&blocks, config)
}

impl CertificateChain {
    /// Reads a chain in DER form, leaf first. Only checks that there is a leaf;
    /// [`Credentials::new`](crate::Credentials::new) checks the rest.
    pub fn from_der(certificates: Vec<Vec<u8>>) -> Result<Self, ChainError> {
        if certificates.is_empty() {
            return Err(ChainError::Empty);
        }
        Ok(Self(certificates.into_iter().map(CertificateDer::from).collect()))
    }

    /// Appends more certificates to the chain.
    pub(crate) fn followed_by(mut self, more: &[CertificateDer<'static>]) -> Self {
        self.0.extend_from_slice(more);
        self
    }

    /// Reads a PEM text, leaf first.
    pub fn from_pem(text: &str) -> Result<Self, ChainError> {
        let certificates: Vec<_> = CertificateDer::pem_slice_iter(text.as_bytes())
            .collect::<Result<_, _>>()
            .map_err(ChainError::Pem)?;
        if certificates.is_empty() {
            return Err(ChainError::Empty);
        }
        Ok(Self(certificates))
    }

    /// Returns the chain as PEM, leaf first.
    pub fn to_pem(&self) -> String {
        pem_of(&self.0)
    }

    /// Returns the end of the leaf's validity; `None` if it cannot be read.
    pub fn not_after(&self) -> Option<SystemTime> {
        Some(validity_of(self.0.first()?)?.1)
    }

    /// Returns the start and end of the leaf's validity.
    pub fn validity(&self) -> Option<(SystemTime, SystemTime)> {
        validity_of(self.0.first()?)
    }

    /// Returns the certificates, leaf first.
    pub fn certificates(&self) -> &[CertificateDer<'static>] {
        &self.0
    }
}
