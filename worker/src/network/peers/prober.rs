//! Probes peer nodes with ICMP echo requests, on a dedicated thread.
//!
//! The thread has ordinary priority: the daemon's own work does not delay it. A busy machine does,
//! but that delays the tunnel as well, and the late ticks let the failure detector compensate.

use super::failure_detector::{FailureDetector, TICK};
use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::os::fd::AsFd;
use std::sync::mpsc::TryRecvError;
use std::sync::{Arc, mpsc};
use std::thread;
use std::time::{Duration, Instant};
use tokio::sync::watch;
use tracing::{info, warn};
use weft_kernel::echo::{Echo, EchoSocket};
use weft_kernel::netns::{Netns, NetnsId};
use weft_proto::NodeId;

/// Prefix of the payload of our probes, to distinguish them from users' pings.
const PAYLOAD_MAGIC: &[u8] = b"weft";

/// A peer node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Peer {
    /// Its node ID.
    pub node: NodeId,
    /// Its host name, for log messages.
    pub hostname: String,
}

/// Peers by tunnel address.
type Peers = BTreeMap<Ipv4Addr, Peer>;

/// Probes peers on a thread that exits when this is dropped.
#[derive(Debug)]
pub struct Prober {
    thread: Option<ProberThread>,
    unresponsive: watch::Sender<Arc<BTreeSet<NodeId>>>,
    seen: watch::Receiver<Arc<BTreeSet<NodeId>>>,
    /// The last logged error.
    failed: Option<String>,
}

/// Handle to the thread, which exits when this is dropped.
#[derive(Debug)]
struct ProberThread {
    netns: NetnsId,
    peers: Peers,
    sender: mpsc::Sender<Peers>,
}

impl Default for Prober {
    fn default() -> Self {
        let (unresponsive, seen) = watch::channel(Arc::default());
        Self { thread: None, unresponsive, seen, failed: None }
    }
}

impl Prober {
    /// Sets the peers to probe, by their addresses in the namespace `inside`. After an error, which
    /// is logged, no node counts as unresponsive.
    pub fn set_peers(&mut self, inside: &Netns, peers: Peers) {
        if let Err(why) = self.try_set_peers(inside, peers) {
            self.stop();
            if self.failed.as_ref() != Some(&why) {
                warn!(%why, "cannot probe other nodes; only managers detect node failures");
                self.failed = Some(why);
            }
        }
    }

    fn try_set_peers(&mut self, inside: &Netns, peers: Peers) -> Result<(), String> {
        let netns = inside.id().map_err(|error| error.to_string())?;
        if self.thread.as_ref().is_some_and(|thread| thread.netns != netns) {
            self.stop();
        }
        if let Some(thread) = &mut self.thread {
            if thread.peers != peers {
                thread.peers.clone_from(&peers);
                thread.sender.send(peers).map_err(|_| "the prober thread has exited".to_owned())?;
            }
            return Ok(());
        }
        // Only replies to this process count.
        let identifier = u16::try_from(std::process::id() & 0xffff).unwrap_or_default();
        let socket = EchoSocket::open(inside, identifier).map_err(|error| error.to_string())?;
        let (sender, targets) = mpsc::channel();
        let unresponsive = self.unresponsive.clone();
        let work = move || {
            if let Err(error) = run(&socket, &targets, &unresponsive) {
                warn!(%error, "stopped probing other nodes");
                unresponsive.send_replace(Arc::default());
            }
        };
        thread::Builder::new()
            .name("peers".to_owned())
            .spawn(work)
            .map_err(|error| error.to_string())?;
        // The thread has just started to receive.
        let _ = sender.send(peers.clone());
        self.thread = Some(ProberThread { netns, peers, sender });
        Ok(())
    }

    /// Stops probing.
    pub fn stop(&mut self) {
        self.thread = None;
        publish(&self.unresponsive, BTreeSet::new());
    }

    /// Returns the nodes that are unresponsive now.
    pub fn unresponsive(&mut self) -> Arc<BTreeSet<NodeId>> {
        Arc::clone(&self.seen.borrow_and_update())
    }

    /// Returns when the result of [`unresponsive`](Self::unresponsive) has changed. Cancel-safe.
    pub async fn changed(&mut self) {
        if self.seen.changed().await.is_err() {
            std::future::pending::<()>().await;
        }
    }
}

/// Sends probes until the handle is dropped.
fn run(
    socket: &EchoSocket,
    targets: &mpsc::Receiver<Peers>,
    unresponsive: &watch::Sender<Arc<BTreeSet<NodeId>>>,
) -> Result<(), Errno> {
    let mut peers = Peers::new();
    let mut next = Instant::now();
    let mut detector = FailureDetector::new(next);
    let mut known = BTreeSet::new();
    loop {
        let new_targets = if peers.is_empty() {
            targets.recv().map_err(|_| TryRecvError::Disconnected)
        } else {
            targets.try_recv()
        };
        match new_targets {
            Ok(new) => {
                detector.set_peers(&new.keys().copied().collect(), Instant::now());
                peers = new;
            }
            Err(TryRecvError::Empty) => {}
            Err(TryRecvError::Disconnected) => return Ok(()),
        }
        wait(socket, next)?;
        receive(socket, &mut detector)?;
        let now = Instant::now();
        if now < next {
            continue;
        }
        next = now + TICK;
        for probe in detector.tick(now) {
            let payload = encode_suspects(&probe.suspects);
            match socket.send_request(probe.to, probe.number, &payload) {
                // The tunnel does not have the peer anymore, so this node cannot reach it: the
                // probe counts.
                Ok(()) | Err(Errno::ENOKEY) => detector.record_sent(&probe, now),
                Err(_) => {}
            }
        }
        let now_unresponsive = detector.unresponsive();
        if now_unresponsive != known {
            log_changes(&peers, &known, &now_unresponsive);
            let nodes = now_unresponsive.iter().filter_map(|peer| peers.get(peer));
            publish(unresponsive, nodes.map(|peer| peer.node).collect());
            known = now_unresponsive;
        }
    }
}

/// Waits for a packet or for the next tick.
fn wait(socket: &EchoSocket, next: Instant) -> Result<(), Errno> {
    // Rounded up, so that the last part of a millisecond does not spin.
    let left = next.saturating_duration_since(Instant::now()) + Duration::from_micros(999);
    let left = PollTimeout::try_from(left).unwrap_or(PollTimeout::ZERO);
    match poll(&mut [PollFd::new(socket.as_fd(), PollFlags::POLLIN)], left) {
        Ok(_) | Err(Errno::EINTR) => Ok(()),
        Err(error) => Err(error),
    }
}

fn receive(socket: &EchoSocket, detector: &mut FailureDetector) -> Result<(), Errno> {
    while let Some((from, echo)) = socket.receive()? {
        let now = Instant::now();
        match echo {
            Echo::Reply(number) => detector.record_reply(from, number, now),
            Echo::Request(payload) => detector.record_suspects(&decode_suspects(&payload), now),
        }
    }
    Ok(())
}

/// Encodes suspected peers as the payload of a probe.
fn encode_suspects(suspects: &[Ipv4Addr]) -> Vec<u8> {
    let suspects = suspects.iter().flat_map(|peer| peer.octets());
    PAYLOAD_MAGIC.iter().copied().chain(suspects).collect()
}

fn decode_suspects(payload: &[u8]) -> Vec<Ipv4Addr> {
    payload
        .strip_prefix(PAYLOAD_MAGIC)
        .unwrap_or_default()
        .chunks_exact(4)
        .filter_map(|peer| Some(<[u8; 4]>::try_from(peer).ok()?.into()))
        .collect()
}

fn log_changes(peers: &Peers, before: &BTreeSet<Ipv4Addr>, now: &BTreeSet<Ipv4Addr>) {
    for peer in now.difference(before).filter_map(|peer| peers.get(peer)) {
        warn!(
            node = %peer.node, hostname = peer.hostname,
            "peer node is unreachable: its tasks get no new connections from here while other \
             backends exist"
        );
    }
    for peer in before.difference(now).filter_map(|peer| peers.get(peer)) {
        info!(node = %peer.node, hostname = peer.hostname, "peer node is reachable again");
    }
}

fn publish(unresponsive: &watch::Sender<Arc<BTreeSet<NodeId>>>, nodes: BTreeSet<NodeId>) {
    unresponsive.send_if_modified(|known| {
        let changed = **known != nodes;
        if changed {
            *known = Arc::new(nodes);
        }
        changed
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn suspects_round_trip_and_other_pings_carry_none() {
        let suspects = [Ipv4Addr::new(169, 254, 0, 7), Ipv4Addr::new(169, 254, 1, 0)];
        assert_eq!(decode_suspects(&encode_suspects(&suspects)), suspects);
        assert_eq!(decode_suspects(&encode_suspects(&[])), Vec::<Ipv4Addr>::new());
        assert_eq!(decode_suspects(&[7; 56]), Vec::<Ipv4Addr>::new());
    }
}
