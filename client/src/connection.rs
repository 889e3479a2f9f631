//! Connects to the daemon's Unix socket or to a remote manager, over TLS or SSH.

use crate::error::{REQUEST_TIMEOUT, Unreachable, root_cause};
use crate::pushback::RetryingChannel;
use crate::ssh::{self, Login};
use crate::stale_reads::{STALE, StaleReads};
use hyper_util::rt::TokioIo;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;
use tokio::net::UnixStream;
use tokio::time::timeout;
use tonic::transport::{Channel, Endpoint};
use tower::service_fn;
use weft_pki::{NEXT_MANAGER_AFTER, UserCredentials, first_success, user_channel_with_failover};
use weft_proto::console_caller::ConsoleCaller;
use weft_proto::wire::control_client::ControlClient;
use weft_proto::wire::local_client::LocalClient;
use weft_proto::{Name, defaults, wire};

/// Timeout for probing a remote manager: the 5 s of a handshake, and one call.
const PROBE_TIMEOUT: Duration = Duration::from_secs(8);

/// Maximum size of a response. Fits the largest cluster: 150,000 tasks of 3 KB each, with their specs.
const MESSAGE_MAX: usize = 512 << 20;

/// Client of the `Control` service.
pub type Control = ControlClient<RetryingChannel>;

/// Returns the default path of the daemon's socket.
pub fn default_socket() -> PathBuf {
    PathBuf::from(defaults::RUN_DIR).join(defaults::SOCKET_NAME)
}

/// Connection to a daemon or manager. Calls that may have started are repeated only within
/// [`Client::retry`] and [`Client::read`].
#[derive(Clone, Debug)]
pub struct Client {
    channel: Channel,
    stale_reads: StaleReads,
    managers: Option<Vec<SocketAddr>>,
    /// A [read](Client::read) or a [change](Client::retry) has succeeded, so a command is under way.
    pub(crate) has_begun: Arc<AtomicBool>,
}

impl Client {
    /// Wraps an existing channel.
    pub fn new(channel: Channel) -> Client {
        Client {
            channel,
            stale_reads: StaleReads::default(),
            managers: None,
            has_begun: Arc::default(),
        }
    }

    /// Connects to the daemon that listens on `socket`.
    pub async fn connect(socket: &Path) -> Result<Client, Unreachable> {
        Client::connect_as(socket, None).await
    }

    /// Connects to the socket of the shared console, on behalf of a browser.
    pub async fn connect_console(
        socket: &Path,
        caller: &ConsoleCaller,
    ) -> Result<Client, Unreachable> {
        Client::connect_as(socket, Some(caller.encode())).await
    }

    async fn connect_as(socket: &Path, agent: Option<String>) -> Result<Client, Unreachable> {
        let path = socket.to_owned();
        let connector = service_fn(move |_| {
            let path = path.clone();
            async move { UnixStream::connect(path).await.map(TokioIo::new) }
        });
        let endpoint = weft_proto::http2::endpoint().timeout(REQUEST_TIMEOUT);
        let unreachable = |error| Unreachable::daemon(socket, &error);
        let endpoint =
            agent.into_iter().try_fold(endpoint, Endpoint::user_agent).map_err(unreachable)?;
        let channel = endpoint.connect_with_connector(connector).await.map_err(unreachable)?;
        Ok(Client::new(channel))
    }

    /// Connects to the first reachable manager of a bundle, and to another if that one is lost.
    pub async fn connect_remote(
        context: &Name,
        managers: &[SocketAddr],
        credentials: &Arc<UserCredentials>,
    ) -> Result<Client, Unreachable> {
        let attempt = |&addr: &SocketAddr| {
            let others = managers.iter().copied().filter(|other| *other != addr).collect();
            let client = Client::new(user_channel_with_failover(addr, others, credentials.clone()));
            async move {
                let probed = timeout(PROBE_TIMEOUT, client.probe()).await;
                let cluster = probed.unwrap_or_else(|_| Err(format!("{addr} does not answer")))?;
                let managers = cluster.and_then(|cluster| listed_managers(&cluster, addr));
                Ok::<_, String>(Client { managers, ..client })
            }
        };
        let attempts = managers.iter().map(attempt).collect();
        first_success(attempts, NEXT_MANAGER_AFTER).await.map_err(|reasons| Unreachable::Managers {
            context: context.clone(),
            reason: reasons.join("; "),
        })
    }

    /// Connects over SSH to the first machine that is a manager, of `cluster` if one is given.
    pub async fn connect_ssh(
        context: &Name,
        logins: Vec<Login>,
        cluster: Option<String>,
    ) -> Result<Client, Unreachable> {
        ssh::connect(logins, cluster).await.map(Client::new).map_err(|error| {
            Unreachable::Managers { context: context.clone(), reason: root_cause(&error) }
        })
    }

    /// Checks that the manager is reachable and accepts the user's certificate. Other errors are
    /// ignored, since many users lack permission for this call.
    async fn probe(&self) -> Result<Option<wire::GetClusterResponse>, String> {
        match self.control().get_cluster(wire::GetClusterRequest { read: STALE }).await {
            Ok(response) => Ok(Some(response.into_inner())),
            Err(status) => weft_pki::explain(&status).map_or(Ok(None), Err),
        }
    }

    /// Returns the addresses of the managers, if [`Client::connect_remote`] has learnt them.
    pub fn managers(&self) -> Option<&[SocketAddr]> {
        self.managers.as_deref()
    }

    /// Sets the read consistency of list requests.
    pub fn with_read_options(mut self, options: impl Into<wire::ReadOptions>) -> Client {
        self.stale_reads = StaleReads::new(options.into());
        self
    }

    /// Returns a client for follow-up reads. They are at least as recent as the previous read, and
    /// do not involve the leader.
    pub fn continued(&self) -> Client {
        Client { stale_reads: self.stale_reads.continued(), managers: None, ..self.clone() }
    }

    /// Returns the read options for list requests.
    pub fn read_options(&self) -> Option<wire::ReadOptions> {
        self.stale_reads.options()
    }

    /// Prints the revision of a stale read to stderr.
    pub fn report_revision(&self, shown: Option<&wire::Shown>) {
        if let Some(note) = shown.and_then(|shown| self.stale_reads.note(shown)) {
            eprintln!("{}", crate::terminal_text::one_line(&note));
        }
    }

    /// Returns the underlying channel.
    pub fn channel(&self) -> Channel {
        self.channel.clone()
    }

    /// Returns a client for calls about the cluster.
    pub fn control(&self) -> Control {
        ControlClient::new(RetryingChannel(self.channel())).max_decoding_message_size(MESSAGE_MAX)
    }

    /// Returns a client for calls about this node.
    pub fn local(&self) -> LocalClient<Channel> {
        LocalClient::new(self.channel.clone())
    }
}

/// Reads the addresses of the managers from the answer of the one at `asked`, if they can replace those
/// of a bundle. One without a leader may be out of date, and one that does not list `asked` was reached by
/// a way that the cluster does not know, such as a tunnel.
fn listed_managers(
    cluster: &wire::GetClusterResponse,
    asked: SocketAddr,
) -> Option<Vec<SocketAddr>> {
    let addrs = cluster.manager_addrs.iter().map(|addr| addr.parse().ok());
    let addrs: Vec<SocketAddr> = addrs.collect::<Option<_>>()?;
    (!cluster.leader_node_id.is_empty() && addrs.contains(&asked)).then_some(addrs)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn managers_are_learnt_only_from_one_that_has_a_leader_and_was_reached_directly() {
        let listed = ["192.0.2.1:2377", "192.0.2.4:2377"];
        let learnt = |leader: &str, asked: &str| {
            let cluster = wire::GetClusterResponse {
                leader_node_id: leader.to_owned(),
                manager_addrs: listed.map(str::to_owned).into(),
                ..Default::default()
            };
            listed_managers(&cluster, asked.parse().unwrap()).map(|addrs| addrs.len())
        };
        assert_eq!(learnt("n1", listed[0]), Some(2));
        assert_eq!(learnt("", listed[0]), None);
        assert_eq!(learnt("n1", "198.51.100.1:2377"), None);
    }

    #[tokio::test]
    async fn a_missing_daemon_is_reported_with_how_to_start_it() {
        let dir = tempfile::tempdir().unwrap();
        let socket = dir.path().join("weft.sock");
        let error = Client::connect(&socket).await.unwrap_err();
        assert_eq!(
            error.to_string(),
            format!(
                "cannot reach the daemon at {}: no such socket; on a node, start it with \
                 \"systemctl start weft\" or \"weft daemon\"; elsewhere, make a cluster with \
                 \"weft node add USER@HOST\", or connect to one with \"weft context create\" or \
                 \"weft context import\"",
                socket.display()
            )
        );
        let error = error.or_in_contexts(["ada", "prod"].map(|name| name.parse().unwrap()).into());
        let reported = "weft context use ada\" (contexts: ada, prod)";
        assert!(error.to_string().ends_with(reported), "{error}");
    }
}
