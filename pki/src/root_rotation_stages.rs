//! Rotates the cluster's root CA, as a pure state machine: distribute trust in both roots, issue
//! with the new one (cross-signed by the old one), drop the old one.
//!
//! ```text
//! none ──begin──► spreading ──every node trusts both──► issuing ──every node has a certificate
//!   ▲                 │                                    │      of the new root──► none, new root
//!   └─────abort───────┘                                    │
//!   ▲                                                    abort
//!   └──every node has a certificate of the old root── returning ◄┘
//! ```
//!
//! The stage is stored in the cluster object, and each node's certificate in the node object, so a
//! new leader continues where the previous one stopped. Nothing here depends on a clock: an offline
//! node delays the rotation until it is back or removed, and is never locked out.
//!
//! The rotation does not wait for users. The previous root is retained without its key: managers
//! accept the user certificates that it issued, and send its cross-signature, so that those users
//! accept the managers. Nodes no longer trust it.

use std::fmt;
use std::time::SystemTime;

use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, DnValue, IsCa, KeyUsagePurpose,
    SanType,
};
use rustls::pki_types::CertificateDer;
use weft_proto::object::{Cluster, Fingerprint, Node, PreviousRoot, RootRotation, RotationStage};
use weft_proto::{ClusterId, NodeId, Role, SecretText};
use x509_parser::der_parser::asn1_rs::Tag;
use x509_parser::parse_x509_certificate;

use crate::identity::cluster_uri;
use crate::issue::{random_serial, set_validity, validity_of};
use crate::{
    CLOCK_SKEW_ALLOWANCE, Credentials, CredentialsError, IssueError, JoinToken, KeyError,
    NodeIdentity, PrivateKey, RequestError, Root, RootDigest, RootError, certificate_request,
    issue,
};

/// Errors of starting or aborting a rotation.
#[derive(Debug, thiserror::Error)]
pub enum RotationError {
    /// A rotation is already in progress.
    #[error(
        "a root rotation is already in progress: wait until it completes (weft cluster ca), or \
         abort it first (weft cluster ca --abort)"
    )]
    UnderWay,
    /// No rotation is in progress.
    #[error("no root rotation is in progress, so there is nothing to abort")]
    NotUnderWay,
    /// The new root belongs to another cluster.
    #[error(
        "the given root is for cluster {found}, not for {expected}: its only subject alternative \
         name must be URI:spiffe://{expected}"
    )]
    OtherCluster {
        /// This cluster.
        expected: ClusterId,
        /// Cluster in the certificate.
        found: ClusterId,
    },
    /// The new root is the current one.
    #[error("the given root is already the cluster's root")]
    SameRoot,
    /// The new root is not a CA certificate.
    #[error(
        "the given certificate is not a CA certificate: it needs the basic constraint CA:TRUE \
         and, if it lists key usages, keyCertSign"
    )]
    NotAnAuthority,
    /// The new root is not valid yet, or expires soon.
    #[error(
        "the given root is not valid now, or expires within a year: create one with a longer \
         validity"
    )]
    Dates,
    /// Certificates that it issued do not verify.
    #[error("a certificate issued by the given root does not verify")]
    Unusable(#[source] CredentialsError),
    /// The current or the new root cannot be read.
    #[error("a root cannot be read")]
    Root(#[from] RootError),
    /// The cross-signature failed.
    #[error("the new root cannot be signed by the old one")]
    Sign(#[from] IssueError),
    /// No key could be generated for the trial certificate.
    #[error("cannot generate a key")]
    Key(#[from] KeyError),
    /// No request could be created for the trial certificate.
    #[error("cannot create a certificate request")]
    Request(#[from] RequestError),
}

/// A node that the current stage waits for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PendingNode<'a> {
    /// The node.
    pub node: &'a Node,
    /// Why the stage waits for it.
    pub reason: PendingReason,
}

/// Reasons to wait for a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PendingReason {
    /// It has not reported its certificate yet.
    NotReported,
    /// It does not trust the new root yet.
    NewRootNotTrusted,
    /// Its certificate was issued by the old root.
    OldCertificate,
    /// Its certificate was issued by the new root of an aborted rotation.
    NewCertificate,
}

impl fmt::Display for PendingReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            PendingReason::NotReported => "has not reported its certificate",
            PendingReason::NewRootNotTrusted => "does not trust the new root yet",
            PendingReason::OldCertificate => "has a certificate of the old root",
            PendingReason::NewCertificate => "has a certificate of the new root",
        })
    }
}

/// Minimum remaining validity of a new root.
const MIN_VALIDITY: std::time::Duration = std::time::Duration::from_secs(365 * 24 * 3600);

/// Starts a rotation to `new`.
///
/// # Errors
/// A rotation is in progress, or `new` cannot be this cluster's root.
pub fn begin(cluster: &Cluster, new: &Root, now: SystemTime) -> Result<Cluster, RotationError> {
    if cluster.rotation.is_some() {
        return Err(RotationError::UnderWay);
    }
    check(cluster, new, now)?;
    let old = CertificateDer::from(cluster.root_certificate.clone());
    let old = Root::from_parts(crate::RootCert::from_der(old)?, cluster.root_key.expose())?;
    if old.cert() == new.cert() {
        return Err(RotationError::SameRoot);
    }
    let cross = cross_sign(&old, new, now)?;
    verify_new_root(cluster.id, &old, new, &cross, now)?;
    let mut cluster = cluster.clone();
    cluster.rotation = Some(RootRotation {
        stage: RotationStage::Spreading,
        certificate: new.cert().der().to_vec(),
        key: (&new.key_pem()).into(),
        cross: cross.to_vec(),
        started: now.into(),
    });
    Ok(cluster)
}

/// Aborts the rotation: immediately if the new root has issued nothing, otherwise as soon as no
/// node has a certificate from it. Idempotent.
///
/// # Errors
/// No rotation is in progress.
pub fn abort(cluster: &Cluster) -> Result<Cluster, RotationError> {
    let mut cluster = cluster.clone();
    let Some(rotation) = &mut cluster.rotation else {
        return Err(RotationError::NotUnderWay);
    };
    match rotation.stage {
        RotationStage::Spreading => cluster.rotation = None,
        RotationStage::Issuing | RotationStage::Returning => {
            rotation.stage = RotationStage::Returning;
        }
    }
    Ok(cluster)
}

/// Returns the nodes that the current stage waits for; none without a rotation.
pub fn pending_nodes<'a>(
    cluster: &Cluster,
    nodes: impl IntoIterator<Item = &'a Node>,
) -> Vec<PendingNode<'a>> {
    let Some(rotation) = &cluster.rotation else {
        return Vec::new();
    };
    let old = fingerprint(&cluster.root_certificate);
    let new = fingerprint(&rotation.certificate);
    let missing = |node: &Node| {
        let Some(holds) = &node.certificate else {
            return Some(PendingReason::NotReported);
        };
        match rotation.stage {
            RotationStage::Spreading if !holds.trusted.contains(&new) => {
                Some(PendingReason::NewRootNotTrusted)
            }
            RotationStage::Issuing if holds.issuer != new => Some(PendingReason::OldCertificate),
            RotationStage::Returning if holds.issuer != old => Some(PendingReason::NewCertificate),
            RotationStage::Spreading | RotationStage::Issuing | RotationStage::Returning => None,
        }
    };
    nodes
        .into_iter()
        .filter_map(|node| missing(node).map(|reason| PendingNode { node, reason }))
        .collect()
}

/// Advances the rotation to its next stage, if every node is ready for it.
pub fn step<'a>(cluster: &Cluster, nodes: impl IntoIterator<Item = &'a Node>) -> Option<Cluster> {
    let rotation = cluster.rotation.as_ref()?;
    if !pending_nodes(cluster, nodes).is_empty() {
        return None;
    }
    let mut next = cluster.clone();
    match rotation.stage {
        RotationStage::Spreading => {
            next.rotation =
                Some(RootRotation { stage: RotationStage::Issuing, ..rotation.clone() });
        }
        RotationStage::Issuing => {
            next.previous_root = Some(PreviousRoot {
                certificate: cluster.root_certificate.clone(),
                cross: rotation.cross.clone(),
            });
            next.root_certificate = rotation.certificate.clone();
            next.root_key = rotation.key.clone();
            let root = RootDigest::from(fingerprint(&rotation.certificate));
            for token in [&mut next.worker_token, &mut next.manager_token] {
                repin(token, root);
            }
            next.rotation = None;
        }
        RotationStage::Returning => next.rotation = None,
    }
    Some(next)
}

/// Updates a join token to pin the new root, with the same secret. A token that cannot be parsed is
/// left unchanged; requesting it returns an error.
fn repin(token: &mut SecretText, root: RootDigest) {
    if let Ok(old) = JoinToken::parse(token.expose()) {
        let new = JoinToken::new(old.role(), old.cluster(), root, old.secret().clone());
        *token = (&new.reveal()).into();
    }
}

fn fingerprint(der: &[u8]) -> Fingerprint {
    RootDigest::of(&CertificateDer::from(der)).into()
}

/// Cross-signs the new root: returns its key and name in a certificate issued by the old root,
/// valid as long as both are.
///
/// # Errors
/// The old root's key cannot sign, or the new root's name cannot be read.
pub fn cross_sign(
    old: &Root,
    new: &Root,
    now: SystemTime,
) -> Result<CertificateDer<'static>, IssueError> {
    let ends = |root: &Root| validity_of(root.cert().der()).ok_or(IssueError::Dates);
    let (from, until) = ends(new)?;
    let (_, old_ends) = ends(old)?;
    let not_before = now.checked_sub(CLOCK_SKEW_ALLOWANCE).unwrap_or(now);
    let mut params = CertificateParams::default();
    set_validity(&mut params, not_before.max(from), until.min(old_ends))?;
    params.serial_number = Some(random_serial()?);
    params.distinguished_name = subject_of(new.cert().der()).ok_or(IssueError::UnsupportedKey)?;
    let name = cluster_uri(new.cert().cluster());
    params.subject_alt_names = vec![SanType::URI(name.try_into().map_err(IssueError::Sign)?)];
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    params.use_authority_key_identifier_extension = true;
    let issuer = old.issuer().map_err(IssueError::Sign)?;
    Ok(params.signed_by(new.key().pair(), &issuer).map_err(IssueError::Sign)?.der().clone())
}

/// Returns the subject of a certificate; `None` if it cannot be reproduced byte for byte.
fn subject_of(certificate: &CertificateDer<'_>) -> Option<DistinguishedName> {
    let (_, parsed) = parse_x509_certificate(certificate).ok()?;
    let mut subject = DistinguishedName::new();
    for attribute in parsed.subject().iter_attributes() {
        let oid: Vec<u64> = attribute.attr_type().iter()?.collect();
        let value = attribute.attr_value();
        let text = std::str::from_utf8(value.data).ok()?;
        let value = match value.header.tag() {
            Tag::Utf8String => DnValue::Utf8String(text.to_owned()),
            Tag::PrintableString => DnValue::PrintableString(text.try_into().ok()?),
            Tag::Ia5String => DnValue::Ia5String(text.try_into().ok()?),
            _ => return None,
        };
        subject.push(DnType::CustomDnType(oid), value);
    }
    Some(subject)
}

/// Checks that a certificate can be the root of this cluster.
fn check(cluster: &Cluster, new: &Root, now: SystemTime) -> Result<(), RotationError> {
    let found = new.cert().cluster();
    if found != cluster.id {
        return Err(RotationError::OtherCluster { expected: cluster.id, found });
    }
    let unreadable = || RotationError::NotAnAuthority;
    let (_, parsed) = parse_x509_certificate(new.cert().der()).map_err(|_| unreadable())?;
    let usage = parsed.key_usage().map_err(|_| unreadable())?;
    let signs = usage.is_none_or(|usage| usage.value.key_cert_sign());
    if !(parsed.is_ca() && signs) {
        return Err(RotationError::NotAnAuthority);
    }
    let (from, until) = validity_of(new.cert().der()).ok_or(RotationError::Dates)?;
    let lasts = until.duration_since(now).is_ok_and(|rest| rest >= MIN_VALIDITY);
    if from > now || !lasts {
        return Err(RotationError::Dates);
    }
    Ok(())
}

/// Issues a trial certificate, and verifies it against the new root and, through the
/// cross-signature, the old one. This catches an encoding difference in the name before the cluster
/// starts to use the root.
fn verify_new_root(
    cluster: ClusterId,
    old: &Root,
    new: &Root,
    cross: &CertificateDer<'static>,
    now: SystemTime,
) -> Result<(), RotationError> {
    let key = PrivateKey::generate()?;
    let nobody = NodeIdentity { cluster, role: Role::Worker, node: NodeId::from_entropy(0) };
    let request = certificate_request(&key)?;
    let chain = issue(new, &request, &nobody, now, CLOCK_SKEW_ALLOWANCE)?
        .followed_by(&[cross.clone(), old.cert().der().clone()]);
    for root in [new, old] {
        Credentials::new(key.clone(), chain.clone(), root.cert().clone())
            .map_err(RotationError::Unusable)?;
    }
    Ok(())
}
