//! Supervises the process that routes HTTP requests on this node, and sends it the routes.
//!
//! The process, `weft http-router DIRECTORY`, outlives the daemon, like the task supervisors. It
//! listens on `control.sock` in its directory. The daemon sends it length-prefixed
//! [`Assignments`](weft_proto::wire::Assignments): a snapshot, then deltas. It responds with a
//! [`RouterReport`](weft_proto::wire::RouterReport). A process of another version is replaced by a
//! new one, which inherits its sockets.
//!
//! The node reports a revision as applied once both its kernel and its router have applied it.

mod applied_revision;
mod assignments;
mod control_socket;
mod error;
mod problems;
mod process;
mod progress;
mod session;

#[cfg(test)]
mod tests;

pub use error::RouterError;
pub use problems::findings;
pub use process::{ENVIRONMENT, clear};

use process::RouterProcess;
use progress::Progress;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tracing::warn;
use weft_desired::Desired;
use weft_proto::NodeId;
use weft_proto::backoff::Backoff;
use weft_proto::error_chain::error_chain;
use weft_proto::wire::{RouterPort, RouterReport};
use weft_runtime::companion::CompanionConfig;
use weft_worker_network::peers::PeerHealth;

/// Backoff before an exited router is restarted; doubled each time it exits early.
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(50), Duration::from_secs(10));
/// A router that ran for this long resets the backoff.
const BACKOFF_RESET: Duration = Duration::from_secs(30);

/// Runs the router while this node has routes to serve, until `shutdown`; the process then keeps
/// running. Forwards the revision of `kernel` to `applied` once the router has applied it too.
pub fn run(
    config: CompanionConfig,
    (me, state_dir): (NodeId, &Path),
    desired: watch::Receiver<Arc<Desired>>,
    peers: watch::Receiver<PeerHealth>,
    kernel: watch::Receiver<u64>,
    (applied, report): (watch::Sender<u64>, watch::Sender<RouterReport>),
    shutdown: CancellationToken,
) -> impl Future<Output = ()> + Send + use<> {
    let progress = watch::Sender::new(None);
    let combined =
        applied_revision::combine(kernel, desired.clone(), progress.subscribe(), applied);
    // Read it now, before a manager can send an update.
    let loaded = Arc::clone(&desired.borrow());
    let process = RouterProcess::new(config, state_dir);
    let supervisor = Supervisor { me, desired, peers, loaded, process, progress, report };
    async move {
        let work = async {
            tokio::select! {
                () = combined => {}
                () = supervisor.work() => {}
            }
        };
        shutdown.run_until_cancelled(work).await;
    }
}

/// Keeps the router process in sync with the desired state.
struct Supervisor {
    me: NodeId,
    desired: watch::Receiver<Arc<Desired>>,
    /// Tasks on unresponsive nodes get no new requests.
    peers: watch::Receiver<PeerHealth>,
    /// The state at the start, as it was on disk.
    loaded: Arc<Desired>,
    process: RouterProcess,
    /// `None` while there is no router.
    progress: watch::Sender<Option<Progress>>,
    /// What keeps routes from being served, for the managers.
    report: watch::Sender<RouterReport>,
}

impl Supervisor {
    async fn work(mut self) {
        let mut failures = 0;
        // An earlier daemon may have left a process that is no longer needed.
        let mut checked = false;
        loop {
            let known = self.desired.borrow_and_update().revision > 0;
            let needed = self.desired.borrow().http_ports().is_some();
            let left = !needed && known && !checked && self.process.connect().await.is_some();
            checked |= known;
            if !needed && !left {
                self.progress.send_replace(None);
                self.report.send_replace(RouterReport::default());
                if self.desired.changed().await.is_err() {
                    return;
                }
                continue;
            }
            let begun = Instant::now();
            let Err(error) = self.session().await else {
                failures = 0;
                continue;
            };
            if begun.elapsed() >= BACKOFF_RESET {
                failures = 0;
            }
            let pause = BACKOFF.delay(failures);
            failures += 1;
            let why = format!("its router does not run: {}", error_chain(&error));
            self.report
                .send_modify(|report| report.ports = vec![RouterPort { port: 0, error: why }]);
            let lost = Instant::now();
            self.progress.send_modify(|progress| {
                let progress = progress.get_or_insert_with(|| Progress::begin(lost));
                progress.record_exit(lost);
            });
            warn!(
                reason = error_chain(&error),
                ?pause,
                "no HTTP requests are routed on this node until its router runs again"
            );
            tokio::time::sleep(pause).await;
        }
    }
}
