//! Client for the daemon's Unix socket, or for a remote manager.

use crate::contexts::Bundle;
use crate::stale_reads::StaleReads;
use hyper_util::rt::TokioIo;
use std::error::Error;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::net::UnixStream;
use tokio::time::{Instant, sleep, timeout};
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Response, Status};
use tower::service_fn;
use weft_pki::user_channel;
use weft_proto::wire::control_client::ControlClient;
use weft_proto::wire::local_client::LocalClient;
use weft_proto::{Name, defaults, wire};

/// Request timeout. A join waits for its managers, everything else is far quicker; a daemon that
/// takes longer than this hangs.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(120);

/// Large enough for the lists of the largest cluster: 10,000 tasks of a few hundred bytes each.
const MESSAGE_MAX: usize = 64 << 20;

/// Client of the `Control` service, over one connection.
pub type Control = ControlClient<Channel>;

/// How long idempotent requests are retried: longer than an election or a daemon restart takes,
/// shorter than managers remember request IDs.
const RETRY_FOR: Duration = Duration::from_secs(20);
/// Timeout for the probe of a remote manager.
const PROBE_TIMEOUT: Duration = Duration::from_secs(3);
/// Delay between retries.
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// Default socket of the daemon.
pub fn default_socket() -> PathBuf {
    PathBuf::from(defaults::RUN_DIR).join(defaults::SOCKET_NAME)
}

/// Connection to a daemon or manager.
#[derive(Clone, Debug)]
pub struct Client {
    channel: Channel,
    stale_reads: StaleReads,
}

/// Failure to connect.
#[derive(Debug, thiserror::Error)]
#[allow(missing_docs, reason = "the message of each variant says what it is and names its fields")]
pub enum Unreachable {
    /// Daemon of this machine.
    #[error("cannot reach the daemon at {}: {reason}{}", .socket.display(), remedy(*.kind, .contexts))]
    Daemon {
        socket: PathBuf,
        kind: io::ErrorKind,
        reason: String,
        /// Contexts that the user has instead.
        contexts: Vec<Name>,
    },
    /// All managers of a context.
    #[error("cannot reach the cluster of context {context}: {reason}")]
    Managers { context: Name, reason: String },
}

impl Unreachable {
    /// Names the user's contexts, of which none was chosen.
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
        [] => format!("; {start}"),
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

/// Error status from the daemon or a manager. Servers say what failed, why, and what to do, so
/// their message is shown alone.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub struct RequestError {
    code: Code,
    message: String,
    broken: bool,
}

impl RequestError {
    /// Reports whether a retry may succeed: there was no leader, or the daemon is still starting.
    pub fn is_transient(&self) -> bool {
        matches!(
            self.code,
            Code::Unavailable | Code::DeadlineExceeded | Code::Cancelled | Code::Aborted
        )
    }

    /// Reports whether the same would happen to requests about other objects.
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

    /// Reports whether the connection broke before the answer: the request may have been applied.
    pub fn is_disconnected(&self) -> bool {
        self.broken
    }

    /// Adds a note after the last retry of a change: one of the attempts may have been applied.
    fn maybe_applied(mut self) -> RequestError {
        self.message.push_str("; the change may have been made: check before you retry");
        self
    }

    /// Reports whether the object was changed since it was read.
    pub fn is_outdated(&self) -> bool {
        self.code == Code::Aborted
    }

    /// Reports whether the caller may not do this.
    pub fn is_denied(&self) -> bool {
        self.code == Code::PermissionDenied
    }

    /// Reports whether somebody else may have made, changed or removed the object since it was looked at.
    pub fn is_overtaken(&self) -> bool {
        matches!(self.code, Code::AlreadyExists | Code::Aborted | Code::NotFound)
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
            return RequestError { code, message: why, broken: true };
        }
        let broken = BROKEN.contains(&status.message());
        let message = match (code, status.message()) {
            (Code::Cancelled, "Timeout expired") => format!(
                "the daemon did not answer within {} s: check its log with \"journalctl -u weft\"",
                REQUEST_TIMEOUT.as_secs()
            ),
            (_, "") => format!("the daemon gave no reason ({})", code.description()),
            // Generated on this side when the connection broke; the cause says more.
            (_, message) if BROKEN.contains(&message) => format!(
                "lost the connection to the daemon: {}; is it still running?",
                innermost(&status)
            ),
            (_, message) => message.to_owned(),
        };
        RequestError { code, message, broken }
    }
}

/// Reports whether a command failed because the caller may not do this.
pub fn is_denied(error: &anyhow::Error) -> bool {
    error.downcast_ref::<RequestError>().is_some_and(RequestError::is_denied)
}

/// Messages that are generated on this side when a connection breaks.
const BROKEN: [&str; 3] = ["transport error", "h2 protocol error", "operation was canceled"];

fn innermost(error: &dyn Error) -> String {
    let mut last = error;
    while let Some(next) = last.source() {
        last = next;
    }
    last.to_string()
}

impl Client {
    /// Connects to the daemon that listens on `socket`.
    pub async fn connect(socket: &Path) -> Result<Client, Unreachable> {
        let path = socket.to_owned();
        let connector = service_fn(move |_| {
            let path = path.clone();
            async move { UnixStream::connect(path).await.map(TokioIo::new) }
        });
        // Never resolved: the connector knows where to go.
        let channel = Endpoint::from_static("http://weft.invalid")
            .timeout(REQUEST_TIMEOUT)
            .connect_with_connector(connector)
            .await
            .map_err(|error| unreachable(socket, &error))?;
        Ok(Client { channel, stale_reads: StaleReads::default() })
    }

    /// Connects to the first manager of a bundle that answers.
    pub async fn connect_remote(context: &Name, bundle: &Bundle) -> Result<Client, Unreachable> {
        let mut reasons = Vec::new();
        for addr in &bundle.managers {
            let channel = user_channel(*addr, bundle.credentials.clone());
            match timeout(PROBE_TIMEOUT, probe(channel.clone())).await {
                Ok(Ok(())) => {
                    return Ok(Client { channel, stale_reads: StaleReads::default() });
                }
                Ok(Err(why)) => reasons.push(why),
                Err(_) => reasons.push(format!("{addr} does not answer")),
            }
        }
        Err(Unreachable::Managers { context: context.clone(), reason: reasons.join("; ") })
    }

    /// Sets the consistency of the lists that are read.
    pub fn with_read_options(mut self, options: impl Into<wire::ReadOptions>) -> Client {
        self.stale_reads = StaleReads::new(options.into());
        self
    }

    /// Client for lists that belong to the last one: they are as new as that or newer, and cost the
    /// leader nothing.
    pub fn continued(&self) -> Client {
        Client { channel: self.channel.clone(), stale_reads: self.stale_reads.continued() }
    }

    /// Read options to put into list requests.
    pub fn read_options(&self) -> Option<wire::ReadOptions> {
        self.stale_reads.options()
    }

    /// Tells the user the revision of a stale read.
    pub fn report_revision(&self, shown: Option<&wire::Shown>) {
        if let Some(note) = shown.and_then(|shown| self.stale_reads.note(shown)) {
            eprintln!("{note}");
        }
    }

    /// Retries a call for a while when there is no leader or the connection breaks. Only for
    /// idempotent calls, such as those with a `request_id`.
    pub async fn retry<T, F>(&self, mut call: impl FnMut(Control) -> F) -> Result<T, RequestError>
    where
        F: Future<Output = Result<Response<T>, Status>>,
    {
        let until = Instant::now() + RETRY_FOR;
        let mut told = false;
        loop {
            let refused = match call(self.control()).await {
                Ok(answer) => return Ok(answer.into_inner()),
                Err(status) => RequestError::from(status),
            };
            let passing = refused.code == Code::Unavailable || refused.is_disconnected();
            if !passing {
                return Err(refused);
            }
            if Instant::now() >= until {
                return Err(refused.maybe_applied());
            }
            if !told {
                eprintln!("weft: {refused}; retrying for {} s", RETRY_FOR.as_secs());
                told = true;
            }
            sleep(RETRY_DELAY).await;
        }
    }

    /// Explains a refused call. A manager of an older release does not know all calls, and is named.
    pub async fn older_manager(&self, status: Status) -> RequestError {
        if status.code() != Code::Unimplemented {
            return status.into();
        }
        let read = Some(wire::ReadOptions { stale: true, min_revision: 0 });
        let request = wire::GetClusterRequest { read };
        let answer = self.control().get_cluster(request).await.ok();
        let shown = answer.and_then(|answer| answer.into_inner().shown);
        let manager = shown.map_or_else(String::new, |shown| format!(" {}", shown.hostname));
        Status::unimplemented(format!(
            "manager{manager} runs an older release, which does not know this: upgrade it, or ask \
             another manager"
        ))
        .into()
    }

    /// The connection itself.
    pub fn channel(&self) -> Channel {
        self.channel.clone()
    }

    /// Client for calls about the cluster.
    pub fn control(&self) -> Control {
        ControlClient::new(self.channel.clone()).max_decoding_message_size(MESSAGE_MAX)
    }

    /// Client for calls about this node.
    pub fn local(&self) -> LocalClient<Channel> {
        LocalClient::new(self.channel.clone())
    }
}

/// Checks that a manager answers and accepts this user's certificate. Its answer does not matter:
/// many users may not make this call.
async fn probe(channel: Channel) -> Result<(), String> {
    let read = Some(wire::ReadOptions { stale: true, min_revision: 0 });
    let asked = ControlClient::new(channel).get_cluster(wire::GetClusterRequest { read }).await;
    match asked {
        Ok(_) => Ok(()),
        Err(status) => weft_pki::explain(&status).map_or(Ok(()), Err),
    }
}

fn unreachable(socket: &Path, error: &(dyn Error + 'static)) -> Unreachable {
    let mut cause = Some(error);
    let mut io = None;
    while let Some(current) = cause {
        io = current.downcast_ref::<io::Error>().or(io);
        cause = current.source();
    }
    let kind = io.map_or(io::ErrorKind::Other, io::Error::kind);
    let reason = if kind == io::ErrorKind::NotFound {
        "no such socket".to_owned()
    } else if kind == io::ErrorKind::ConnectionRefused {
        "connection refused".to_owned()
    } else {
        innermost(error)
    };
    Unreachable::Daemon { socket: socket.to_owned(), kind, reason, contexts: Vec::new() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_missing_daemon_is_named_with_the_way_to_start_it() {
        let dir = tempfile::tempdir().unwrap();
        let socket = dir.path().join("weft.sock");
        let error = Client::connect(&socket).await.unwrap_err();
        assert_eq!(
            error.to_string(),
            format!(
                "cannot reach the daemon at {}: no such socket; start it with \
                 \"systemctl start weft\" or \"weft daemon\"",
                socket.display()
            )
        );
        let error = error.or_in_contexts(["ada", "prod"].map(|name| name.parse().unwrap()).into());
        let told = "weft context use ada\" (contexts: ada, prod)";
        assert!(error.to_string().ends_with(told), "{error}");
    }

    #[test]
    fn a_refusal_is_shown_in_the_servers_words_only() {
        let refused = RequestError::from(Status::not_found("there is no service \"x\": list them"));
        assert_eq!(refused.to_string(), "there is no service \"x\": list them");
        assert!(!refused.is_transient());
        assert!(RequestError::from(Status::unavailable("no leader")).is_transient());
        assert!(RequestError::from(Status::already_exists("taken")).is_overtaken());
        let silent = RequestError::from(Status::new(Code::Internal, ""));
        assert_eq!(silent.to_string(), "the daemon gave no reason (Internal error)");
    }
}
