//! Connection errors and request errors, worded for users.

use std::error::Error;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tonic::{Code, Status};
use weft_proto::Name;
use weft_proto::error_chain::sources;
use weft_proto::reason::UsedBy;

/// Timeout of a request to the local daemon. A join waits for managers and everything else is much
/// faster, so a daemon that takes longer is hung.
pub(crate) const REQUEST_TIMEOUT: Duration = Duration::from_secs(120);

/// Failure to connect.
#[derive(Debug, thiserror::Error)]
#[allow(missing_docs, reason = "the error messages document the variants")]
pub enum Unreachable {
    /// The local daemon.
    #[error("cannot reach the daemon at {}: {reason}{}", .socket.display(), remedy(*.kind, .contexts))]
    Daemon {
        socket: PathBuf,
        kind: io::ErrorKind,
        reason: String,
        /// Contexts that the user could select instead.
        contexts: Vec<Name>,
    },
    /// All managers of a context.
    #[error("cannot reach the cluster of context {context}: {reason}")]
    Managers { context: Name, reason: String },
}

impl Unreachable {
    /// Describes a failure to connect to the daemon's socket.
    pub(crate) fn daemon(socket: &Path, error: &tonic::transport::Error) -> Self {
        let io = sources(error).filter_map(|source| source.downcast_ref::<io::Error>()).last();
        let kind = io.map_or(io::ErrorKind::Other, io::Error::kind);
        let reason = if kind == io::ErrorKind::NotFound {
            "no such socket".to_owned()
        } else if kind == io::ErrorKind::ConnectionRefused {
            "connection refused".to_owned()
        } else {
            root_cause(error)
        };
        Unreachable::Daemon { socket: socket.to_owned(), kind, reason, contexts: Vec::new() }
    }

    /// Adds the user's contexts to the message, as alternatives to the local daemon.
    pub fn or_in_contexts(mut self, names: Vec<Name>) -> Self {
        if let Unreachable::Daemon { contexts, .. } = &mut self {
            *contexts = names;
        }
        self
    }
}

fn remedy(kind: io::ErrorKind, contexts: &[Name]) -> String {
    if kind == io::ErrorKind::PermissionDenied {
        return "; run this as root".to_owned();
    }
    let start = "start it with \"systemctl start weft\" or \"weft daemon\"";
    match contexts {
        // A machine with only the client has no daemon to start.
        [] => format!(
            "; on a node, {start}; elsewhere, make a cluster with \"weft node add USER@HOST\", or \
             connect to one with \"weft context create\" or \"weft context import\""
        ),
        [first, ..] => {
            let names: Vec<&str> = contexts.iter().map(Name::as_str).collect();
            format!(
                "; {start}, or choose a remote cluster, e.g. with \"weft context use {first}\" \
                 (contexts: {})",
                names.join(", ")
            )
        }
    }
}

/// Error status from the daemon or a manager. Server messages already state the cause and
/// the fix, so they are displayed unchanged.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub struct RequestError {
    code: Code,
    message: String,
    broken: bool,
    used_by: Option<UsedBy>,
    not_as_seen: bool,
}

impl RequestError {
    /// Returns the status code.
    pub fn code(&self) -> Code {
        self.code
    }

    /// Reports whether a retry may succeed: there was no leader, or the daemon is still starting.
    pub fn is_transient(&self) -> bool {
        matches!(
            self.code,
            Code::Unavailable | Code::DeadlineExceeded | Code::Cancelled | Code::Aborted
        )
    }

    /// Reports whether requests about other objects would fail in the same way.
    pub fn concerns_cluster(&self) -> bool {
        self.broken
            || matches!(
                self.code,
                Code::Unavailable
                    | Code::DeadlineExceeded
                    | Code::Cancelled
                    | Code::Unauthenticated
            )
    }

    /// Reports whether the connection broke before the response, so the outcome is unknown.
    pub fn is_disconnected(&self) -> bool {
        self.broken
    }

    /// Reports whether an idempotent request should be sent again.
    pub fn is_retryable(&self) -> bool {
        self.code == Code::Unavailable || self.is_disconnected()
    }

    /// Adds a note after the last retry of a change: one of the attempts may have been applied.
    pub(crate) fn maybe_applied(mut self) -> RequestError {
        self.message.push_str("; the change may have been made: check before you retry");
        self
    }

    /// Reports whether the object was changed since it was read.
    pub fn is_outdated(&self) -> bool {
        self.code == Code::Aborted
    }

    /// Reports whether the object no longer has the version that was [seen](weft_proto::seen).
    pub fn is_not_as_seen(&self) -> bool {
        self.not_as_seen
    }

    /// Reports whether the caller lacks permission.
    pub fn is_denied(&self) -> bool {
        self.code == Code::PermissionDenied
    }

    /// Reports whether another client may have created, changed or removed the object concurrently.
    pub fn is_overtaken(&self) -> bool {
        matches!(self.code, Code::AlreadyExists | Code::Aborted | Code::NotFound)
    }

    /// Reports whether a removal will succeed once a task has stopped.
    pub fn waits_for_task(&self) -> bool {
        self.used_by == Some(UsedBy::StoppingTask)
    }

    /// Reports whether the object does not exist.
    pub fn is_not_found(&self) -> bool {
        self.code == Code::NotFound
    }
}

impl From<Status> for RequestError {
    fn from(status: Status) -> Self {
        let code = status.code();
        if let Some(why) = weft_pki::explain(&status) {
            return RequestError {
                code,
                message: why,
                broken: true,
                used_by: None,
                not_as_seen: false,
            };
        }
        let broken = BROKEN.iter().any(|text| status.message().starts_with(text));
        let message = match (code, status.message()) {
            (Code::Cancelled, "Timeout expired") => format!(
                "the daemon did not respond within {} s: check its log with \"journalctl -u weft\"",
                REQUEST_TIMEOUT.as_secs()
            ),
            (_, "") => format!("the daemon gave no reason ({})", code.description()),
            // Generated locally when the connection broke; the root cause is more specific.
            (_, message) if BROKEN.contains(&message) => format!(
                "lost the connection to the daemon: {}; is it still running?",
                root_cause(&status)
            ),
            (_, message) => message.to_owned(),
        };
        let not_as_seen = weft_proto::seen::is_refusal(&status);
        RequestError { code, message, broken, used_by: UsedBy::of(&status), not_as_seen }
    }
}

/// Reports whether a command failed because the caller lacks permission.
pub fn is_denied(error: &anyhow::Error) -> bool {
    error.downcast_ref::<RequestError>().is_some_and(RequestError::is_denied)
}

/// Reports whether the next request may succeed, as after an election.
pub fn is_transient(error: &anyhow::Error) -> bool {
    let refused = error.downcast_ref::<RequestError>();
    refused.is_some_and(|refused| refused.is_transient() || refused.is_disconnected())
}

/// Status messages that the client generates when a connection breaks.
const BROKEN: [&str; 3] = ["transport error", "h2 protocol error", "operation was canceled"];

pub(crate) fn root_cause(error: &dyn Error) -> String {
    sources(error).last().map_or_else(|| error.to_string(), ToString::to_string)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_error_is_displayed_unchanged() {
        let error = RequestError::from(Status::not_found("there is no service \"x\": list them"));
        assert_eq!(error.to_string(), "there is no service \"x\": list them");
        assert!(!error.is_transient());
        assert!(RequestError::from(Status::unavailable("no leader")).is_transient());
        assert!(RequestError::from(Status::already_exists("taken")).is_overtaken());
        let silent = RequestError::from(Status::new(Code::Internal, ""));
        assert_eq!(silent.to_string(), "the daemon gave no reason (Internal error)");
    }
}
