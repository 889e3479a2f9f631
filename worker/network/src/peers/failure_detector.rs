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
//!
//! In a large cluster, a node probes only its neighbors all the time, and any other peer when it is
//! suspected. It tells its neighbors at once when a reply is overdue, but only by its own probes: a
//! suspicion spreads exactly as far as it is true.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Interval of [`FailureDetector::tick`]. It delays detection by this much at most.
pub(super) const TICK: Duration = Duration::from_millis(50);

/// Interval of probes to a peer: normally, and while a reply is overdue.
const PROBE_INTERVAL: Duration = Duration::from_millis(200);
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// Maximum number of probes per tick, to all peers together: 200 a second, enough to probe 40 peers
/// at the full rate. At most half of them go to suspected peers.
const PROBES_PER_TICK: usize = 10;

/// In a large cluster, maximum number of further probes per tick that check or report suspicions.
const URGENT_PER_TICK: usize = 60;

/// In a large cluster, a suspicion is reported after this long. Every receiver then needs a
/// handshake, so the retry of a single lost probe gets one tick to be answered.
const REPORT_AFTER: Duration = Duration::from_millis(150);

/// How long a peer that is no neighbor is remembered after it was suspected, so that the same news
/// does not go round again; and the interval of its probes while it is unresponsive.
const CHECK_MEMORY: Duration = Duration::from_secs(60);
const RECHECK_INTERVAL: Duration = Duration::from_secs(1);

/// A peer is unresponsive when this many consecutive probes are unanswered, and the first of them
/// is older than the timeout.
const MIN_UNANSWERED: usize = 3;
const PROBE_TIMEOUT: Duration = Duration::from_millis(400);

/// Longest outage that counts as a transient stall, and how long it is remembered.
const STALL_MAX: Duration = Duration::from_secs(1);
const STALL_MEMORY: Duration = Duration::from_secs(60);

/// The same for a peer that has just come up, whose stall may have been the tunnel's setup.
const STALL_MEMORY_NEW_PEER: Duration = Duration::from_secs(2);

/// Maximum number of suspected peers listed in one probe: a rack of them, and within the 512 bytes
/// that receivers read.
const GOSSIP_MAX: usize = 100;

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

/// The peers of a node in a large cluster, which are probed only when they are suspected.
#[derive(Clone, Debug)]
pub(super) struct Others {
    /// All that it has a tunnel to.
    pub(super) peers: Arc<BTreeSet<Ipv4Addr>>,
    /// Those that it may open connections to.
    pub(super) backends: Arc<BTreeSet<Ipv4Addr>>,
}

/// The state of one peer. Durations only count the time that this node was running.
#[derive(Clone, Debug)]
struct Peer {
    /// True once it has replied. One that never did may still be getting its keys, and is left to
    /// the tunnel's own probes,
    answered: bool,
    /// unless it was suspected in a large cluster, where most peers are never probed before that.
    checked: bool,
    /// When to forget it; `None` for a peer that is probed all the time.
    until: Option<Instant>,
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
    /// `None` in a small cluster.
    others: Option<Others>,
    /// The suspicions that the last tick reported.
    reported: BTreeSet<Ipv4Addr>,
    last_tick: Instant,
    /// Total time that this node was running, excluding its own stalls.
    awake: Duration,
}

impl FailureDetector {
    /// Starts without peers.
    pub(super) fn new(now: Instant) -> Self {
        Self {
            peers: BTreeMap::new(),
            others: None,
            reported: BTreeSet::new(),
            last_tick: now,
            awake: Duration::ZERO,
        }
    }

    /// Sets the peers to probe. Keeps the state of those that stay.
    pub(super) fn set_peers(&mut self, peers: &BTreeSet<Ipv4Addr>, now: Instant) {
        self.others = None;
        self.watch(peers, now);
    }

    /// The same in a large cluster, where only `neighbors` are probed all the time.
    pub(super) fn set_neighbors(
        &mut self,
        neighbors: &BTreeSet<Ipv4Addr>,
        others: Others,
        now: Instant,
    ) {
        self.others = Some(others);
        self.watch(neighbors, now);
    }

    fn watch(&mut self, watched: &BTreeSet<Ipv4Addr>, now: Instant) {
        let others = self.others.as_ref();
        self.peers.retain(|address, peer| {
            peer.until.get_or_insert(now + CHECK_MEMORY);
            watched.contains(address) || others.is_some_and(|others| others.peers.contains(address))
        });
        for address in watched {
            self.peers.entry(*address).or_insert_with(|| Peer::new(now)).until = None;
        }
    }

    /// Records a reply.
    pub(super) fn record_reply(&mut self, from: Ipv4Addr, number: u16, now: Instant) {
        let awake = self.awake;
        if let Some(peer) = self.peers.get_mut(&from) {
            peer.record_reply(number, awake, now);
        }
    }

    /// Records suspicions of another node, or from unanswered traffic. They only trigger a probe: this node judges by its own
    /// probes, and passes the suspicion on if it gets no reply either.
    pub(super) fn record_suspects(&mut self, suspects: &[Ipv4Addr], now: Instant) {
        for address in suspects {
            if self.others.as_ref().is_some_and(|others| others.peers.contains(address)) {
                let new = || Peer { until: Some(now), ..Peer::new(now) };
                let peer = self.peers.entry(*address).or_insert_with(new);
                peer.until = peer.until.map(|_| now + CHECK_MEMORY);
                peer.checked = true;
                // It is being probed already.
                if !peer.unanswered.is_empty() {
                    continue;
                }
            }
            if let Some(peer) = self.peers.get_mut(address) {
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
        self.align_probes(now);
        let awake = self.awake;
        let (suspects, urgent_max, total_max) = if self.others.is_some() {
            (self.spread_suspicions(now), URGENT_PER_TICK, URGENT_PER_TICK + PROBES_PER_TICK)
        } else {
            (self.list(|peer| peer.is_suspect(awake)), PROBES_PER_TICK / 2, PROBES_PER_TICK)
        };
        let (mut urgent, mut others): (Vec<_>, Vec<_>) = self
            .peers
            .iter()
            .filter(|(_, peer)| peer.is_due(now))
            .partition(|(_, peer)| peer.urgent || peer.is_suspect(awake));
        urgent.sort_by_key(|(_, peer)| peer.due);
        others.sort_by_key(|(_, peer)| (peer.until.is_some(), peer.due));
        let others = others.into_iter().take(PROBES_PER_TICK);
        let chosen = urgent.into_iter().take(urgent_max).chain(others).take(total_max);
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

    /// Returns until when there is nothing to send or to judge, if every probe was answered.
    pub(super) fn quiet_until(&self) -> Option<Instant> {
        let is_quiet =
            self.others.is_none() && self.peers.values().all(|peer| peer.unanswered.is_empty());
        self.peers.values().map(|peer| peer.due).min().filter(|_| is_quiet)
    }

    /// Sends the probes to a few peers together, so that the ticks between them can be left out.
    fn align_probes(&mut self, now: Instant) {
        if self.peers.len() <= PROBES_PER_TICK
            && self.quiet_until().is_some_and(|due| due <= now)
            && self.peers.values().all(|peer| !peer.urgent)
        {
            self.peers.values_mut().for_each(|peer| peer.due = now);
        }
    }

    /// In a large cluster: forgets old suspicions, hurries the probes that check the others and
    /// that tell the neighbors of new ones, and returns those to report.
    fn spread_suspicions(&mut self, now: Instant) -> BTreeSet<Ipv4Addr> {
        let (awake, others) = (self.awake, self.others.as_ref());
        self.peers.retain(|address, peer| {
            let is_backend = || others.is_some_and(|others| others.backends.contains(address));
            peer.until.is_none_or(|until| now < until) || peer.unresponsive && is_backend()
        });
        let overdue = self.list(|peer| peer.is_overdue(awake, now));
        let news = !overdue.is_subset(&self.reported);
        for peer in self.peers.values_mut() {
            if peer.is_suspect(awake) {
                peer.due = peer.due.min(peer.last_sent.map_or(now, |sent| sent + RETRY_INTERVAL));
            } else if news && peer.until.is_none() && peer.answered && !peer.unresponsive {
                (peer.due, peer.urgent) = (peer.due.min(now), true);
            }
        }
        self.reported.clone_from(&overdue);
        overdue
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
            let pause = if peer.is_suspect(awake) {
                RETRY_INTERVAL
            } else if peer.unresponsive && peer.until.is_some() {
                RECHECK_INTERVAL
            } else {
                PROBE_INTERVAL
            };
            peer.due = now + pause;
        }
    }

    /// Lists the unresponsive peers.
    pub(super) fn unresponsive(&self) -> BTreeSet<Ipv4Addr> {
        self.list(|peer| peer.unresponsive)
    }

    /// Lists the peers that are probed all the time, and answer.
    pub(super) fn answering(&self) -> BTreeSet<Ipv4Addr> {
        self.list(|peer| peer.until.is_none() && peer.answered && !peer.unresponsive)
    }

    fn list(&self, wanted: impl Fn(&Peer) -> bool) -> BTreeSet<Ipv4Addr> {
        self.peers.iter().filter(|(_, peer)| wanted(peer)).map(|(address, _)| *address).collect()
    }

    fn update_unresponsive(&mut self, now: Instant) {
        let awake = self.awake;
        let known = || self.peers.values().filter(|peer| peer.answered && peer.until.is_none());
        // If no peer replies, it is more likely that this node is partitioned or its tunnel is
        // stuck.
        let alone = known().count() > 1 && known().all(|peer| peer.age(awake) > RETRY_INTERVAL);
        let factor = if alone { 2 } else { 1 };
        for peer in self.peers.values_mut().filter(|peer| peer.should_answer()) {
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
            checked: false,
            until: None,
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

    fn should_answer(&self) -> bool {
        self.answered || self.checked
    }

    fn is_due(&self, now: Instant) -> bool {
        self.due <= now && (self.until.is_none() || self.urgent || !self.unanswered.is_empty())
    }

    /// Returns how long the oldest unanswered probe has been waiting.
    fn age(&self, awake: Duration) -> Duration {
        self.unanswered.front().map_or(Duration::ZERO, |(_, asked)| awake.saturating_sub(*asked))
    }

    /// Returns true if a reply is overdue, but the peer may still be alive.
    fn is_suspect(&self, awake: Duration) -> bool {
        self.should_answer() && !self.unresponsive && self.age(awake) > RETRY_INTERVAL
    }

    /// Returns true if neither one lost probe nor its usual delay explains the suspicion.
    fn is_overdue(&self, awake: Duration, now: Instant) -> bool {
        self.is_suspect(awake)
            && self.unanswered.len() > 1
            && self.age(awake) > REPORT_AFTER.max(self.recent_stall(now) * 3 / 2)
    }

    fn timeout(&self, now: Instant) -> Duration {
        PROBE_TIMEOUT.max(self.recent_stall(now) * 2)
    }

    fn recent_stall(&self, now: Instant) -> Duration {
        self.stall.filter(|(_, until)| now < *until).map_or(Duration::ZERO, |(length, _)| length)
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
