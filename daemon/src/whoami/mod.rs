//! `weft whoami`: a server that reports which task responded, for demos and network tests.
//!
//! `/json` returns the report as JSON, `/health` returns 200, `/slow?ms=N` delays the report by N
//! milliseconds (at most a minute), and all other paths return it as plain text. Optionally echoes
//! TCP and UDP, and replies to datagrams with a short report.

mod echo;
mod http;
mod listen;
mod report;
mod udp_report;

#[cfg(test)]
mod tests;

use std::future::Future;
use std::io::IsTerminal;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use tokio::net::{TcpListener, UdpSocket};
use tokio::signal::unix::{SignalKind, signal};
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use report::Identity;

/// Grace period for open requests after the stop signal: the longest `/slow` plus a margin. A
/// runtime with a shorter grace period kills the process.
const DRAIN: Duration = Duration::from_secs(65);

/// Ports to listen on, and the identity of the task.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct WhoamiArgs {
    /// Port of the HTTP server (0 for any free port)
    #[arg(long, default_value_t = 8000)]
    pub(crate) port: u16,
    /// Run a TCP echo server on this port
    #[arg(long, value_name = "PORT")]
    pub(crate) tcp_port: Option<u16>,
    /// Run a UDP echo server on this port
    #[arg(long, value_name = "PORT")]
    pub(crate) udp_port: Option<u16>,
    /// Reply to datagrams on this UDP port with the task name and the client address
    #[arg(long, value_name = "PORT")]
    pub(crate) udp_page_port: Option<u16>,
    #[command(flatten)]
    pub(crate) identity: Identity,
}

/// Serves until SIGTERM or SIGINT, then finishes open requests. Fails if a port is taken.
///
/// Handles both signals itself: as PID 1 of a container it has no default action for them.
pub(crate) async fn serve(args: WhoamiArgs) -> anyhow::Result<()> {
    // Install the handlers first: clients may send the signal as soon as the ports are open.
    let stop = termination()?;
    let server = Server::bind(args).await?;
    tracing::info!(http = %server.http_address()?, "whoami is listening");
    // Somebody has typed it, perhaps after `weft login`. A task has no terminal on its input.
    if std::io::stdin().is_terminal() {
        eprintln!(
            "weft: this is a test server, which Ctrl-C stops; to see who you are signed in as, run \
             \"weft context ls\""
        );
    }
    server.run(stop).await;
    Ok(())
}

/// Completes at the first SIGTERM or SIGINT.
fn termination() -> anyhow::Result<impl Future<Output = ()>> {
    let mut term = signal(SignalKind::terminate()).context("failed to handle SIGTERM")?;
    let mut int = signal(SignalKind::interrupt()).context("failed to handle SIGINT")?;
    Ok(async move {
        tokio::select! {
            _ = term.recv() => {}
            _ = int.recv() => {}
        }
    })
}

/// Bound sockets, not serving yet.
struct Server {
    identity: Arc<Identity>,
    http: TcpListener,
    tcp: Option<TcpListener>,
    udp: Option<UdpSocket>,
    udp_page: Option<UdpSocket>,
}

impl Server {
    async fn bind(args: WhoamiArgs) -> anyhow::Result<Self> {
        let http = listen::tcp(args.port).await?;
        let tcp = match args.tcp_port {
            Some(port) => Some(listen::tcp(port).await?),
            None => None,
        };
        let udp = match args.udp_port {
            Some(port) => Some(listen::udp(port).await?),
            None => None,
        };
        let udp_page = match args.udp_page_port {
            Some(port) => Some(listen::udp(port).await?),
            None => None,
        };
        Ok(Self { identity: Arc::new(args.identity), http, tcp, udp, udp_page })
    }

    fn http_address(&self) -> anyhow::Result<SocketAddr> {
        self.http.local_addr().context("failed to read the address of the HTTP socket")
    }

    /// Serves until `stop`, then stops accepting and finishes open requests within [`DRAIN`]. Echo
    /// connections are closed immediately, since they have no defined end.
    async fn run(self, stop: impl Future<Output = ()>) {
        let stopping = CancellationToken::new();
        let mut echoes = JoinSet::new();
        if let Some(udp) = self.udp_page {
            echoes.spawn(udp_report::udp(udp, Arc::clone(&self.identity)));
        }
        let mut http = JoinSet::new();
        http.spawn(http::serve(self.http, self.identity, stopping.clone()));
        if let Some(tcp) = self.tcp {
            echoes.spawn(echo::tcp(tcp));
        }
        if let Some(udp) = self.udp {
            echoes.spawn(echo::udp(udp));
        }
        stop.await;
        stopping.cancel();
        drop(echoes);
        if timeout(DRAIN, http.join_all()).await.is_err() {
            tracing::warn!("requests were still in flight at the end of the grace period");
        }
    }
}
