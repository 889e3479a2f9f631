//! Explains to the user why a peer's certificate was rejected.

use std::time::SystemTime;

use rustls::{CertificateError, OtherError};
use weft_proto::{ClusterId, NodeId, Role};

use crate::timestamp::{format_duration, show};
use crate::{IdentityError, NodeIdentity, RootDigest, timestamp};

/// Reasons for rejecting a peer's certificate.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PeerCertError {
    /// The certificate has expired.
    #[error(
        "its certificate expired at {}, and it is {} here, {} later: the node was offline for too \
         long, or a clock is wrong",
        show(.not_after), show(.now), format_duration(.not_after, .now)
    )]
    Expired {
        /// Time on this machine.
        now: SystemTime,
        /// End of its validity.
        not_after: SystemTime,
    },
    /// The certificate is not valid yet.
    #[error(
        "its certificate is valid only from {}, but it is {} here, {} earlier: one of the two \
         clocks is wrong",
        show(.not_before), show(.now), format_duration(.now, .not_before)
    )]
    NotYetValid {
        /// Time on this machine.
        now: SystemTime,
        /// Start of its validity.
        not_before: SystemTime,
    },
    /// Another root issued it.
    #[error("its certificate was not issued by this cluster's root: it belongs to another cluster")]
    OtherRoot,
    /// It does not name a node or user.
    #[error("its certificate identifies neither a node nor a user")]
    Identity(#[source] IdentityError),
    /// It belongs to another cluster.
    #[error("it belongs to cluster {found}, not to {expected}")]
    OtherCluster {
        /// Expected cluster.
        expected: ClusterId,
        /// Cluster in the certificate.
        found: ClusterId,
    },
    /// The node has another role.
    #[error("node {} is a {}, but a {expected} was expected", found.node, found.role)]
    OtherRole {
        /// Expected role.
        expected: Role,
        /// The peer's identity.
        found: NodeIdentity,
    },
    /// The peer is another node.
    #[error(
        "node {} responded, but node {expected} was expected: the address now belongs to another \
         machine",
        found.node
    )]
    OtherNode {
        /// Expected node.
        expected: NodeId,
        /// The peer's identity.
        found: NodeIdentity,
    },
    /// The node was revoked: removed or demoted.
    #[error("node {} was removed from the cluster, or is no longer a {}", identity.node, identity.role)]
    Revoked {
        /// The peer's identity.
        identity: NodeIdentity,
    },
    /// The chain does not end in the root that the join token pins.
    #[error(
        "its root certificate is not the one that the join token names: this is another cluster, \
         the connection is being intercepted, or the root was rotated after the token was created \
         (\"weft cluster join-token\" on a manager prints a new one)"
    )]
    RootNotPinned {
        /// Digest in the token.
        expected: RootDigest,
        /// Digest of the last certificate in the chain.
        found: RootDigest,
    },
}

impl PeerCertError {
    /// Wraps this in a TLS error; the peer only sees "certificate unknown".
    pub(crate) fn into_tls(self) -> rustls::Error {
        let error = OtherError(std::sync::Arc::new(self));
        rustls::Error::InvalidCertificate(CertificateError::Other(error))
    }

    /// Recovers the reason from a TLS error, whether it came from [`PeerCertError::into_tls`] or
    /// from the TLS library's own checks.
    pub(crate) fn from_tls(error: &rustls::Error) -> Option<Self> {
        let rustls::Error::InvalidCertificate(error) = error else {
            return None;
        };
        // Other errors are explained well enough by the library.
        #[expect(clippy::wildcard_enum_match_arm, reason = "foreign and non-exhaustive")]
        match error {
            CertificateError::ExpiredContext { time, not_after } => Some(PeerCertError::Expired {
                now: timestamp::system_time(*time),
                not_after: timestamp::system_time(*not_after),
            }),
            CertificateError::NotValidYetContext { time, not_before } => {
                Some(PeerCertError::NotYetValid {
                    now: timestamp::system_time(*time),
                    not_before: timestamp::system_time(*not_before),
                })
            }
            // Roots of different clusters have different names; roots of the same cluster have
            // different keys.
            CertificateError::UnknownIssuer | CertificateError::BadSignature => {
                Some(PeerCertError::OtherRoot)
            }
            CertificateError::Other(OtherError(ours)) => {
                ours.downcast_ref::<PeerCertError>().cloned()
            }
            _ => None,
        }
    }
}
