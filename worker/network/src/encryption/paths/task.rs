//! Sends the probes of the path finder from a background task, and publishes its results.

use super::finder::Finder;
use super::{Decisions, ProbeKind, Targets};
use crate::encryption::error::EncryptionError;
use crate::encryption::peers::device_peers;
use std::collections::BTreeSet;
use std::io;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::io::unix::AsyncFd;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};
use tokio_util::task::AbortOnDropHandle;
use tracing::{debug, info, warn};
use weft_kernel::echo::{Echo, EchoSocket};
use weft_kernel::monitor::register;
use weft_kernel::netlink::LinkIndex;
use weft_kernel::netns::Netns;
use weft_proto::NodeId;
use weft_proto::error_chain::error_chain;
use weft_proto::object::{PeerPath, PeerPaths};
use weft_wireguard::device::Underlay;

/// Shortest time between two ticks, so that many peers are served in batches.
const TICK_MIN: Duration = Duration::from_millis(20);

/// Interval for reading where peers across NAT are: a new address shows in no other way.
const READ_ENDPOINTS_EVERY: Duration = Duration::from_secs(10);

/// Time for both ends to apply a change, after which the endpoints are read early.
const SETTLES_AFTER: Duration = Duration::from_secs(1);

/// Where the results are published.
#[derive(Clone, Debug, Default)]
pub struct PathReports {
    /// The paths to all probed peers.
    pub paths: watch::Sender<PeerPaths>,
    /// The peers across NAT that answer now.
    pub answering: watch::Sender<BTreeSet<NodeId>>,
}

/// Probes peers until it is stopped or dropped.
#[derive(Debug)]
pub(crate) struct PathFinder {
    run_dir: PathBuf,
    reports: PathReports,
    decide: watch::Sender<Decisions>,
    decisions: watch::Receiver<Decisions>,
    running: Option<Running>,
}

#[derive(Debug)]
struct Running {
    /// The targets, and the index of `wg0`.
    orders: watch::Sender<(Targets, LinkIndex)>,
    task: AbortOnDropHandle<()>,
}

impl PathFinder {
    pub(crate) fn new(run_dir: PathBuf, reports: PathReports) -> Self {
        let (decide, decisions) = watch::channel(Decisions::default());
        Self { run_dir, reports, decide, decisions, running: None }
    }

    /// Probes `targets` through the device `wg0` of the namespace `inside`.
    pub(in crate::encryption) fn set_targets(
        &mut self,
        inside: &Netns,
        wg0: LinkIndex,
        targets: Targets,
    ) -> Result<(), EncryptionError> {
        if let Some(running) = self.running.as_ref().filter(|it| !it.task.is_finished()) {
            publish(&running.orders, (targets, wg0));
            return Ok(());
        }
        // The failure detector uses the process ID itself.
        let identifier = !u16::try_from(std::process::id() & 0xffff).unwrap_or_default();
        let socket = EchoSocket::open(inside, identifier).map_err(io::Error::other);
        let socket = socket.and_then(register).map_err(EncryptionError::Probes)?;
        let (orders, receiver) = watch::channel((targets, wg0));
        let (run_dir, reports, decide) =
            (self.run_dir.clone(), self.reports.clone(), self.decide.clone());
        let task = tokio::spawn(async move {
            if let Err(error) = run(&socket, receiver, &run_dir, &reports, &decide).await {
                warn!(%error, "stopped probing the paths to other nodes");
                // Also starts a round, which starts the probes again.
                decide.send_modify(|decisions| decisions.ejected.clear());
            }
        });
        self.running = Some(Running { orders, task: AbortOnDropHandle::new(task) });
        Ok(())
    }

    /// Stops probing, and forgets all results.
    pub(crate) fn stop(&mut self) {
        self.running = None;
        publish(&self.decide, Decisions::default());
        publish(&self.reports.paths, PeerPaths::new());
        publish(&self.reports.answering, BTreeSet::new());
    }

    /// Returns the decisions, and marks them as seen.
    pub(in crate::encryption) fn take_decisions(&mut self) -> Decisions {
        self.decisions.borrow_and_update().clone()
    }

    /// Returns when there are new decisions. Cancel-safe.
    pub(crate) async fn changed(&mut self) {
        if self.decisions.changed().await.is_err() {
            std::future::pending::<()>().await;
        }
    }
}

async fn run(
    socket: &AsyncFd<EchoSocket>,
    mut orders: watch::Receiver<(Targets, LinkIndex)>,
    run_dir: &Path,
    reports: &PathReports,
    decide: &watch::Sender<Decisions>,
) -> io::Result<()> {
    let now = || Instant::now().into_std();
    let mut finder = Finder::new(now());
    let (mut last_tick, mut read_at) = (Instant::now(), Instant::now());
    let mut hears_requests = None;
    orders.mark_changed();
    loop {
        let due = finder.due().map(|due| Instant::from_std(due).max(last_tick + TICK_MIN));
        tokio::select! {
            changed = orders.changed() => {
                if changed.is_err() {
                    return Ok(());
                }
                finder.set_targets(&orders.borrow_and_update().0, now());
            }
            ready = socket.readable() => {
                ready?.clear_ready();
                // Most requests belong to the failure detector.
                if !receive(socket.get_ref(), &mut finder)? {
                    continue;
                }
            }
            () = sleep_until(due.unwrap_or(last_tick)), if due.is_some() => {
                receive(socket.get_ref(), &mut finder)?;
                last_tick = Instant::now();
                let wg0 = orders.borrow().1;
                for probe in finder.tick(now()) {
                    let (socket, number) = (socket.get_ref(), probe.kind.number());
                    // A probe that cannot be sent counts as unanswered: the path does not work.
                    let _ = match probe.kind {
                        ProbeKind::Direct | ProbeKind::Relay => {
                            socket.send_request_by(wg0, probe.to, number)
                        }
                        ProbeKind::Relayed => socket.send_request(probe.to, number, &[]),
                    };
                }
            }
        }
        if finder.needs_endpoints() || Instant::now() >= read_at && finder.has_nat() {
            read_at = Instant::now() + READ_ENDPOINTS_EVERY;
            read_endpoints(run_dir, &mut finder).await;
        }
        let wanted = finder.awaits_requests();
        if hears_requests != Some(wanted) && socket.get_ref().filter(wanted).is_ok() {
            hears_requests = Some(wanted);
        }
        let paths = finder.paths();
        log_changes(&reports.paths.borrow(), &paths);
        if publish(decide, finder.decisions()) {
            read_at = read_at.min(Instant::now() + SETTLES_AFTER);
        }
        publish(&reports.paths, paths);
        publish(&reports.answering, finder.answering());
    }
}

/// Returns true if there was a reply.
fn receive(socket: &EchoSocket, finder: &mut Finder) -> io::Result<bool> {
    let mut replied = false;
    while let Some((from, echo)) = socket.receive()? {
        let now = Instant::now().into_std();
        match echo {
            Echo::Reply(number) => {
                if let Some(kind) = ProbeKind::ALL.into_iter().find(|it| it.number() == number) {
                    finder.record_reply(from, kind, now);
                    replied = true;
                }
            }
            Echo::Request(_) => finder.record_request(from, now),
        }
    }
    Ok(replied)
}

async fn read_endpoints(run_dir: &Path, finder: &mut Finder) {
    for underlay in [Underlay::Network, Underlay::Tunnel] {
        let peers = device_peers(run_dir, underlay).await.unwrap_or_else(|error| {
            // The data plane repairs the tunnel.
            debug!(error = error_chain(&error), "cannot read the endpoints of the tunnel's peers");
            Vec::new()
        });
        for peer in peers {
            let (IpAddr::V4(address), Some(endpoint)) = (peer.address, peer.endpoint) else {
                continue;
            };
            let (endpoint, now) = (endpoint.ip().to_canonical(), Instant::now().into_std());
            match underlay {
                Underlay::Network => finder.record_endpoint(address, endpoint, now),
                Underlay::Tunnel => finder.record_relayed_endpoint(address, endpoint, now),
            }
        }
    }
}

fn log_changes(before: &PeerPaths, now: &PeerPaths) {
    for (node, path) in now.iter().filter(|(node, path)| before.get(node) != Some(path)) {
        match path {
            PeerPath::Direct if !before.contains_key(node) => {}
            PeerPath::Direct => info!(%node, "peer node answers at its own address"),
            PeerPath::Nat(addr) => info!(%node, %addr, "peer node answers through NAT"),
            PeerPath::Relay(relay) => info!(%node, %relay, "peer node answers through a relay"),
            PeerPath::Unreachable => warn!(
                %node,
                "peer node does not answer through WireGuard: it is down, or the UDP port is blocked"
            ),
        }
    }
}

/// Returns true if the value is new.
fn publish<T: PartialEq>(to: &watch::Sender<T>, value: T) -> bool {
    to.send_if_modified(|known| {
        let changed = *known != value;
        *known = value;
        changed
    })
}
