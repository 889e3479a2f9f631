//! Finds the paths to all peers. Pure: replies and time are passed in.

use super::peer::Peer;
use super::probes::Pace;
use super::{Decisions, Probe, ProbeKind, Targets};
use crate::encryption::addresses::POOL;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};
use std::time::{Duration, Instant};
use weft_proto::NodeId;
use weft_proto::object::PeerPaths;

/// Without NAT, probes only keep the report true: backends have the failure detector.
const ORDINARY: Pace = Pace { up: Duration::from_secs(10), down: Duration::from_secs(1) };

/// Across NAT they decide when to change the path, and keep the NAT's mapping open.
const ACROSS_NAT: Pace = Pace { up: Duration::from_millis(500), down: Duration::from_secs(1) };

/// For each so many peers across NAT, their intervals grow by the first ones.
const PEERS_AT_FULL_PACE: usize = 50;

/// The slowest pace, as a multiple: well within the 30 s after which some routers forget a mapping.
const MAX_SLOWDOWN: u32 = 10;

/// Two handshakes that cross both fail in the kernel, so the node with the higher address waits.
const SECOND_STARTS_AFTER: Duration = Duration::from_millis(200);

/// Spreads the handshakes of a node that starts.
const STAGGER: Duration = Duration::from_millis(5);

/// Endpoints change together, at most this often: each change is a round of the data plane.
const ENDPOINT_INTERVAL: Duration = Duration::from_millis(900);

/// Tracks all probed peers.
#[derive(Debug)]
pub(super) struct Finder {
    /// By tunnel address.
    peers: BTreeMap<Ipv4Addr, Peer>,
    across_nat: Pace,
    last_tick: Instant,
    /// When the last tick expected the next one. Whatever delays that also delays the replies.
    next_tick: Instant,
    endpoints_changed: Instant,
}

impl Finder {
    pub(super) fn new(now: Instant) -> Self {
        Self {
            peers: BTreeMap::new(),
            across_nat: ACROSS_NAT,
            last_tick: now,
            next_tick: now,
            endpoints_changed: now,
        }
    }

    pub(super) fn set_targets(&mut self, targets: &Targets, now: Instant) {
        let mut before = std::mem::take(&mut self.peers);
        let mut start = now;
        for target in &targets.peers {
            let waits = targets.me > target.address;
            let due = if waits { start + SECOND_STARTS_AFTER } else { start };
            let known = before.remove(&target.address);
            let peer = match known.filter(|peer| peer.target().node == target.node) {
                Some(peer) if peer.target() == target => peer,
                Some(mut peer) => {
                    start += STAGGER;
                    peer.update(target.clone(), due);
                    peer
                }
                None => {
                    start += STAGGER;
                    Peer::new(target.clone(), due)
                }
            };
            self.peers.insert(target.address, peer);
        }
        let groups = self.across_nat().count().div_ceil(PEERS_AT_FULL_PACE);
        let slowdown = u32::try_from(groups).unwrap_or(u32::MAX).clamp(1, MAX_SLOWDOWN);
        self.across_nat = Pace { up: ACROSS_NAT.up * slowdown, down: ACROSS_NAT.down * slowdown };
    }

    /// Returns the probes to send. Call it when all received replies are recorded.
    pub(super) fn tick(&mut self, now: Instant) -> Vec<Probe> {
        let elapsed = now.min(self.next_tick).saturating_duration_since(self.last_tick);
        let changes_endpoints = now >= self.endpoints_changed + ENDPOINT_INTERVAL;
        if changes_endpoints {
            self.endpoints_changed = now;
        }
        let mut probes = Vec::new();
        for peer in self.peers.values_mut() {
            peer.tick(now, elapsed, pace(peer, self.across_nat), &mut probes);
            if changes_endpoints {
                peer.try_next_endpoint();
            }
        }
        self.last_tick = now;
        self.next_tick = self.due().unwrap_or(now);
        probes
    }

    /// Returns the time of the next probe.
    pub(super) fn due(&self) -> Option<Instant> {
        self.peers.values().filter_map(Peer::due).min()
    }

    pub(super) fn record_reply(&mut self, from: Ipv4Addr, kind: ProbeKind, now: Instant) {
        // Carrier addresses end like the tunnel address.
        let address = POOL.network() | (from & POOL.hostmask());
        if let Some(peer) = self.peers.get_mut(&address) {
            peer.record_reply(from, kind, now, pace(peer, self.across_nat));
        }
    }

    pub(super) fn record_request(&mut self, from: Ipv4Addr, now: Instant) {
        if let Some(peer) = self.peers.get_mut(&from) {
            peer.record_request(now);
        }
    }

    /// Requests only matter from a peer that does not answer.
    pub(super) fn awaits_requests(&self) -> bool {
        !self.peers.values().all(Peer::is_answering)
    }

    pub(super) fn has_nat(&self) -> bool {
        self.across_nat().next().is_some()
    }

    pub(super) fn needs_endpoints(&self) -> bool {
        self.peers.values().any(Peer::needs_endpoint)
    }

    /// Records where WireGuard sends the packets for a tunnel address.
    pub(super) fn record_endpoint(&mut self, peer: Ipv4Addr, endpoint: IpAddr, now: Instant) {
        if let Some(peer) = self.peers.get_mut(&peer) {
            peer.record_endpoint(endpoint, now);
        }
    }

    /// The same for `wg1`.
    pub(super) fn record_relayed_endpoint(
        &mut self,
        peer: Ipv4Addr,
        carrier: IpAddr,
        now: Instant,
    ) {
        if let Some(peer) = self.peers.get_mut(&peer) {
            peer.record_relayed_endpoint(carrier, now);
        }
    }

    pub(super) fn decisions(&self) -> Decisions {
        let peers = || self.peers.values().map(|peer| (peer.target().node, peer));
        Decisions {
            choices: peers().filter_map(|(node, peer)| Some((node, peer.choice()?))).collect(),
            ejected: peers().filter(|(_, peer)| peer.ejected).map(|(node, _)| node).collect(),
        }
    }

    pub(super) fn paths(&self) -> PeerPaths {
        self.peers.values().filter_map(|peer| Some((peer.target().node, peer.path?))).collect()
    }

    /// Lists the peers across NAT that answer now.
    pub(super) fn answering(&self) -> BTreeSet<NodeId> {
        self.across_nat()
            .filter(|peer| peer.is_answering())
            .map(|peer| peer.target().node)
            .collect()
    }

    fn across_nat(&self) -> impl Iterator<Item = &Peer> {
        self.peers.values().filter(|peer| peer.target().nat.is_some())
    }
}

fn pace(peer: &Peer, across_nat: Pace) -> Pace {
    if peer.target().nat.is_some() { across_nat } else { ORDINARY }
}

#[cfg(test)]
#[path = "finder_tests.rs"]
mod tests;
