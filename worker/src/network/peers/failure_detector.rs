//! Detects unresponsive nodes from probes and their replies. Pure: sent probes, replies and time
//! are passed in.
//!
//! Two mechanisms prevent false positives on a busy machine. Timeouts only count the time that this
//! node was running: the delay of a late tick is subtracted, since whatever delayed the tick also
//! delayed probes and replies. And a peer that stalled briefly and recovered gets a timeout of
//! twice that stall from then on, although only for a short while if its tunnel had just come up.
//!
//! The total probe rate is limited. A node with many peers probes each of them less often, but so
//! do all other nodes, and probes carry the list of suspected peers (gossip): the first node that
//! notices makes all others check.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::Ipv4Addr;
use std::time::{Duration, Instant};

/// Interval of [`FailureDetector::tick`]. It delays detection by this much at most.
pub(super) const TICK: Duration = Duration::from_millis(50);

/// Interval of probes to a peer: normally, and while a reply is overdue.
const PROBE_INTERVAL: Duration = Duration::from_millis(200);
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// Maximum number of probes per tick, to all peers together: 200 a second, enough to probe 40 peers
/// at the full rate. At most half of them go to suspected peers.
const PROBES_PER_TICK: usize = 10;

/// A peer is unresponsive when this many consecutive probes are unanswered, and the first of them
/// is older than the timeout.
const MIN_UNANSWERED: usize = 3;
const PROBE_TIMEOUT: Duration = Duration::from_millis(400);

/// Longest outage that counts as a transient stall, and how long it is remembered.
const STALL_MAX: Duration = Duration::from_secs(1);
const STALL_MEMORY: Duration = Duration::from_secs(60);

/// The same for a peer that has just come up, whose stall may have been the tunnel's setup.
const STALL_MEMORY_NEW_PEER: Duration = Duration::from_secs(2);

/// Maximum number of suspected peers listed in one probe.
const GOSSIP_MAX: usize = 16;

/// Maximum number of remembered unanswered probes per peer.
const UNANSWERED_MAX: usize = 64;

/// A probe to send now.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Probe {
    /// The peer's address.
    pub(super) to: Ipv4Addr,
    /// Sequence number, to match the reply.
    pub(super) number: u16,
    /// Peers with an overdue reply, for the receiver to check (gossip).
    pub(super) suspects: Vec<Ipv4Addr>,
}

/// The state of one peer. Durations only count the time that this node was running.
#[derive(Clone, Debug)]
struct Peer {
    /// True once it has replied. A peer that never did may be unable to, and is never unresponsive.
    answered: bool,
    unresponsive: bool,
    /// Sequence numbers and times of the probes since the last answered one.
    unanswered: VecDeque<(u16, Duration)>,
    next_number: u16,
    /// Time of the next probe.
    due: Instant,
    last_sent: Option<Instant>,
    /// True when another node suspects this peer: it is probed first.
    urgent: bool,
    /// Time of its first reply, or of the first one after a long outage.
    up_since: Duration,
    /// Its longest transient stall, and until when that is remembered.
    stall: Option<(Duration, Instant)>,
}

/// Tracks all peers of this node.
#[derive(Clone, Debug)]
pub(super) struct FailureDetector {
    peers: BTreeMap<Ipv4Addr, Peer>,
    last_tick: Instant,
    /// Total time that this node was running, excluding its own stalls.
    awake: Duration,
}

impl FailureDetector {
    /// Starts without peers.
    pub(super) fn new(now: Instant) -> Self {
        Self { peers: BTreeMap::new(), last_tick: now, awake: Duration::ZERO }
    }

    /// Sets the peers to probe. Keeps the state of those that stay.
    pub(super) fn set_peers(&mut self, peers: &BTreeSet<Ipv4Addr>, now: Instant) {
        self.peers.retain(|peer, _| peers.contains(peer));
        for peer in peers {
            self.peers.entry(*peer).or_insert_with(|| Peer::new(now));
        }
    }

    /// Records a reply.
    pub(super) fn record_reply(&mut self, from: Ipv4Addr, number: u16, now: Instant) {
        let awake = self.awake;
        if let Some(peer) = self.peers.get_mut(&from) {
            peer.record_reply(number, awake, now);
        }
    }

    /// Records suspicions of another node. They only trigger a probe: this node judges by its own
    /// probes, and passes the suspicion on if it gets no reply either.
    pub(super) fn record_suspects(&mut self, suspects: &[Ipv4Addr], now: Instant) {
        for peer in suspects {
            if let Some(peer) = self.peers.get_mut(peer) {
                let rested = peer.last_sent.map_or(now, |sent| sent + RETRY_INTERVAL);
                peer.due = peer.due.min(rested.max(now));
                peer.urgent = true;
            }
        }
    }

    /// Advances the clock, and returns the probes to send. Call it at least [`TICK`] after the last
    /// time, when all received replies are recorded.
    pub(super) fn tick(&mut self, now: Instant) -> Vec<Probe> {
        let late = now.duration_since(self.last_tick).saturating_sub(TICK);
        self.last_tick = now;
        self.awake += TICK.saturating_sub(late);
        self.update_unresponsive(now);
        let awake = self.awake;
        let suspects: BTreeSet<_> = self
            .peers
            .iter()
            .filter(|(_, peer)| peer.is_suspect(awake))
            .map(|(peer, _)| *peer)
            .collect();
        let (mut urgent, mut others): (Vec<_>, Vec<_>) = self
            .peers
            .iter()
            .filter(|(_, peer)| peer.due <= now)
            .partition(|(to, peer)| peer.urgent || suspects.contains(to));
        urgent.sort_by_key(|(_, peer)| peer.due);
        others.sort_by_key(|(_, peer)| peer.due);
        let chosen =
            urgent.into_iter().take(PROBES_PER_TICK / 2).chain(others).take(PROBES_PER_TICK);
        let probe = |(to, peer): (&Ipv4Addr, &Peer)| {
            let others = suspects.iter().filter(|other| *other != to);
            Probe {
                to: *to,
                number: peer.next_number,
                suspects: others.take(GOSSIP_MAX).copied().collect(),
            }
        };
        chosen.map(probe).collect()
    }

    /// Records a sent probe. One that could not be sent is repeated at the next tick and does not
    /// count against the peer: it is this node that has no route.
    pub(super) fn record_sent(&mut self, probe: &Probe, now: Instant) {
        let awake = self.awake;
        if let Some(peer) = self.peers.get_mut(&probe.to) {
            peer.unanswered.push_back((probe.number, awake));
            if peer.unanswered.len() > UNANSWERED_MAX {
                peer.unanswered.pop_front();
            }
            peer.next_number = probe.number.wrapping_add(1);
            peer.last_sent = Some(now);
            peer.urgent = false;
            let pause = if peer.is_suspect(awake) { RETRY_INTERVAL } else { PROBE_INTERVAL };
            peer.due = now + pause;
        }
    }

    /// Lists the unresponsive peers.
    pub(super) fn unresponsive(&self) -> BTreeSet<Ipv4Addr> {
        self.peers.iter().filter(|(_, peer)| peer.unresponsive).map(|(peer, _)| *peer).collect()
    }

    fn update_unresponsive(&mut self, now: Instant) {
        let awake = self.awake;
        let known = || self.peers.values().filter(|peer| peer.answered);
        // If no peer replies, it is more likely that this node is partitioned or its tunnel is
        // stuck.
        let alone = known().count() > 1 && known().all(|peer| peer.age(awake) > RETRY_INTERVAL);
        let factor = if alone { 2 } else { 1 };
        for peer in self.peers.values_mut().filter(|peer| peer.answered) {
            let timeout = peer.timeout(now) * factor;
            peer.unresponsive |=
                peer.unanswered.len() >= MIN_UNANSWERED && peer.age(awake) >= timeout;
        }
    }
}

impl Peer {
    fn new(now: Instant) -> Self {
        Self {
            answered: false,
            unresponsive: false,
            unanswered: VecDeque::new(),
            next_number: 0,
            due: now,
            last_sent: None,
            urgent: false,
            up_since: Duration::ZERO,
            stall: None,
        }
    }

    /// Returns how long the oldest unanswered probe has been waiting.
    fn age(&self, awake: Duration) -> Duration {
        self.unanswered.front().map_or(Duration::ZERO, |(_, asked)| awake.saturating_sub(*asked))
    }

    /// Returns true if a reply is overdue, but the peer may still be alive.
    fn is_suspect(&self, awake: Duration) -> bool {
        self.answered && !self.unresponsive && self.age(awake) > RETRY_INTERVAL
    }

    fn timeout(&self, now: Instant) -> Duration {
        self.stall
            .filter(|(_, until)| now < *until)
            .map_or(PROBE_TIMEOUT, |(length, _)| PROBE_TIMEOUT.max(length * 2))
    }

    fn record_reply(&mut self, number: u16, awake: Duration, now: Instant) {
        let place = self.unanswered.iter().position(|(asked, _)| *asked == number);
        let Some(place) = place else {
            // A reply to a later probe has already settled this one.
            return;
        };
        let silence = self.age(awake);
        if !self.answered || silence > STALL_MAX {
            self.up_since = awake;
        }
        let longer = |(known, until): (Duration, Instant)| silence >= known || now >= until;
        if silence > RETRY_INTERVAL && silence <= STALL_MAX && self.stall.is_none_or(longer) {
            // Replies to the probes sent before it came up arrive in a burst.
            let before = awake.saturating_sub(silence) < self.up_since;
            let memory = if before { STALL_MEMORY_NEW_PEER } else { STALL_MEMORY };
            self.stall = Some((silence, now + memory));
        }
        self.unanswered.drain(..=place);
        self.answered = true;
        self.unresponsive = false;
    }
}

#[cfg(test)]
#[path = "failure_detector_tests.rs"]
mod tests;
