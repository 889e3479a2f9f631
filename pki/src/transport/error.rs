//! Explains why a connection to another node failed.

use std::error::Error;
use std::io;
use std::net::SocketAddr;
use std::time::SystemTime;

use rustls::AlertDescription;

use crate::PeerCertError;
use crate::timestamp::{format_duration, show};

/// Errors of connecting to another node.
#[derive(Debug, thiserror::Error)]
pub enum ConnectError {
    /// TCP connection failed.
    #[error("cannot reach {addr}")]
    Dial {
        /// Address of the node.
        addr: SocketAddr,
        /// The underlying I/O error.
        #[source]
        source: io::Error,
    },
    /// The connection attempt timed out.
    #[error("no response from {addr}: is the machine up, and is the port open in the firewall?")]
    Timeout {
        /// Address of the node.
        addr: SocketAddr,
    },
    /// This node rejected the other node's certificate.
    #[error("rejected the node at {addr}")]
    PeerRefused {
        /// Address of the node.
        addr: SocketAddr,
        /// Cause.
        #[source]
        source: PeerCertError,
    },
    /// The other node rejected this one, or its certificate.
    #[error("the node at {addr} rejected this node ({})", alert_meaning(*.alert))]
    RefusedByPeer {
        /// Address of the node.
        addr: SocketAddr,
        /// TLS alert that it sent.
        alert: AlertDescription,
    },
    /// The handshake failed for another reason, often because the listener is not a node.
    #[error("TLS handshake with {addr} failed: is it a node of the cluster?")]
    Handshake {
        /// Address of the node.
        addr: SocketAddr,
        /// Cause.
        #[source]
        source: io::Error,
    },
    /// The node closed the connection right after a good handshake, as it does at its limits.
    #[error(
        "the manager at {addr} closed the connection: it is busy or stopping, or has too many \
         connections from this user or node; try again, or run fewer commands at once"
    )]
    Closed {
        /// Address of the node.
        addr: SocketAddr,
    },
    /// This node's own certificate has expired, so that no peer would accept it.
    #[error(
        "this node's certificate expired at {}, and it is {} here, {} later: correct the clock, \
         or renew it with \"weft cluster join --token TOKEN MANAGER:2377\" on this node, which \
         keeps its identity and tasks",
        show(.not_after), show(.now), format_duration(.not_after, .now)
    )]
    OwnCertificateExpired {
        /// This node's clock.
        now: SystemTime,
        /// End of its validity.
        not_after: SystemTime,
    },
    /// The user's certificate has expired.
    #[error(
        "your certificate expired at {}, and it is {} here: correct the clock, or ask an admin \
         for a new bundle (weft user renew NAME); with single sign-on, run \"weft login\"",
        show(.not_after), show(.now)
    )]
    UserCertificateExpired {
        /// Time on this machine.
        now: SystemTime,
        /// End of its validity.
        not_after: SystemTime,
    },
    /// TLS cannot be configured.
    #[error("TLS cannot be set up")]
    Setup(#[source] rustls::Error),
}

impl ConnectError {
    /// Classifies an error of the handshake, or of a read after it.
    pub(super) fn of_tls(addr: SocketAddr, source: io::Error) -> Self {
        let tls = source.get_ref().and_then(|e| e.downcast_ref());
        if let Some(refusal) = tls.and_then(PeerCertError::from_tls) {
            return Self::PeerRefused { addr, source: refusal };
        }
        match tls {
            Some(rustls::Error::AlertReceived(alert)) => {
                Self::RefusedByPeer { addr, alert: *alert }
            }
            Some(_) | None => Self::Handshake { addr, source },
        }
    }
}

/// Kind of the I/O errors whose text is a [`ConnectError::RefusedByPeer`]. Reads and writes on an
/// open TCP connection do not fail with it otherwise.
pub(super) const LATE_REFUSAL: io::ErrorKind = io::ErrorKind::PermissionDenied;

fn alert_meaning(alert: AlertDescription) -> String {
    #[expect(clippy::wildcard_enum_match_arm, reason = "foreign and non-exhaustive")]
    match alert {
        AlertDescription::CertificateExpired => {
            "by its clock, this node's certificate is expired or not yet valid; compare the two \
             clocks"
                .to_owned()
        }
        AlertDescription::UnknownCA => "this node belongs to another cluster".to_owned(),
        AlertDescription::DecryptError => {
            "this node's certificate was issued by another root".to_owned()
        }
        other => format!("{other:?}"),
    }
}

/// Finds the [`ConnectError`] behind a failed call, in what a `tonic::Status` or transport error
/// wraps.
///
/// `None` when the connection itself was not the problem, and also when the peer rejected this node
/// after the handshake: HTTP/2 then keeps only the text. To show users the reason, use [`explain`].
pub fn connect_error<'a>(error: &'a (dyn Error + 'static)) -> Option<&'a ConnectError> {
    causes(error).find_map(|error| error.downcast_ref())
}

/// Explains in one line why a connection failed; `None` when that was not the problem.
pub fn explain(error: &(dyn Error + 'static)) -> Option<String> {
    if let Some(found) = connect_error(error) {
        let words: Vec<_> = causes(found).map(ToString::to_string).collect();
        return Some(words.join(": "));
    }
    causes(error)
        .filter_map(|error| error.downcast_ref::<io::Error>())
        .find(|error| error.kind() == LATE_REFUSAL)
        .map(ToString::to_string)
}

type Cause<'a> = &'a (dyn Error + 'static);

/// Iterates over an error and its sources, outermost first.
fn causes<'a>(error: Cause<'a>) -> impl Iterator<Item = Cause<'a>> {
    std::iter::successors(Some(error), |error| cause(*error))
}

fn cause<'a>(error: Cause<'a>) -> Option<Cause<'a>> {
    // An io::Error's source skips the error that it carries.
    match error.downcast_ref::<io::Error>().and_then(io::Error::get_ref) {
        Some(carried) => Some(carried),
        None => error.source(),
    }
}
