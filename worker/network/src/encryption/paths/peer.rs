//! Chooses the path to one peer from the replies to its probes. Pure.

use super::probes::{Pace, Probes};
use super::{Choice, Probe, ProbeKind, Route, Target};
use crate::encryption::topology::NatPeer;
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::time::{Duration, Instant};
use weft_proto::NodeId;
use weft_proto::object::PeerPath;
use weft_wireguard::spec::Attempt;

/// A peer is reported as unreachable after this long without a reply: two handshake attempts.
const UNREACHABLE_AFTER: Duration = Duration::from_secs(10);

/// A peer across NAT is ejected earlier, since finding its path takes seconds.
const EJECT_AFTER: Duration = Duration::from_secs(2);

/// How long an endpoint is tried. WireGuard repeats a handshake every 5 s, so the first change comes
/// between the first two.
const FIRST_ENDPOINT_FOR: Duration = Duration::from_millis(2500);
const ENDPOINT_FOR: Duration = Duration::from_secs(5);

/// How long an endpoint that has worked is kept in silence: most outages are short.
const WORKING_ENDPOINT_FOR: Duration = Duration::from_secs(10);

/// After this much silence, external endpoints get most of the time. Had the private one worked,
/// that would have shown by now.
const BACK_OFF_AFTER: Duration = Duration::from_secs(60);
const BACKED_OFF_ENDPOINT_FOR: Duration = Duration::from_secs(25);

/// What is known about the paths to one peer.
#[derive(Clone, Debug)]
pub(super) struct Peer {
    target: Target,
    direct: Probes,
    /// Probes to its carrier address at each relay; none while the direct path is in use and up.
    relays: BTreeMap<NodeId, Probes>,
    /// Probes through `wg1` while the route leads there. Unlike the relay, they prove the peer.
    relayed: Option<Probes>,
    /// Time without a reply from the peer, on any path and on the direct one.
    silence: Duration,
    direct_silence: Duration,
    /// The position of the endpoint in use, and the direct silence at which the next one is tried.
    endpoint: usize,
    change_at: Duration,
    attempt: Attempt,
    /// Where its packets come from, as WireGuard last told.
    seen_at: Option<IpAddr>,
    route: Option<Route>,
    relay_attempt: Attempt,
    /// The relay that `wg1` sends to, as it last told. That follows the peer's packets, so while the
    /// two ends change relays, either's choice may win.
    seen_relay: Option<NodeId>,
    pub(super) path: Option<PeerPath>,
    pub(super) ejected: bool,
}

impl Peer {
    /// `due` is the time of the first probe.
    pub(super) fn new(target: Target, due: Instant) -> Self {
        Self {
            target,
            direct: Probes::new(due),
            relays: BTreeMap::new(),
            relayed: None,
            silence: Duration::ZERO,
            direct_silence: Duration::ZERO,
            endpoint: 0,
            change_at: FIRST_ENDPOINT_FOR,
            attempt: Attempt::default(),
            seen_at: None,
            route: None,
            relay_attempt: Attempt::default(),
            seen_relay: None,
            path: None,
            ejected: false,
        }
    }

    pub(super) fn target(&self) -> &Target {
        &self.target
    }

    /// Takes news about the peer. A path that works stays.
    pub(super) fn update(&mut self, target: Target, due: Instant) {
        let endpoints = |target: &Target| target.nat.as_ref().map(|nat| nat.endpoints.clone());
        let moved = endpoints(&target) != endpoints(&self.target);
        if moved {
            (self.seen_at, self.endpoint) = (None, 0);
            self.path.take_if(|path| *path != PeerPath::Unreachable);
        }
        if (moved || target.has_keys != self.target.has_keys) && !self.direct.is_up() {
            if self.endpoint != 0 || moved {
                (self.endpoint, self.attempt) = (0, self.attempt.next());
            }
            (self.direct_silence, self.change_at) = (Duration::ZERO, FIRST_ENDPOINT_FOR);
            self.direct.due = due;
        } else if moved {
            self.direct.hurry(due);
        }
        self.target = target;
        let relays: Vec<_> = self.relay_addresses().map(|(relay, _)| relay).collect();
        self.relays.retain(|relay, _| relays.contains(relay));
        if matches!(self.route, Some(Route::Relay(relay)) if !relays.contains(&relay)) {
            (self.route, self.relayed) = (Some(Route::Direct), None);
        }
    }

    /// Lets `elapsed` pass, and adds the probes that are due.
    pub(super) fn tick(
        &mut self,
        now: Instant,
        elapsed: Duration,
        pace: Pace,
        out: &mut Vec<Probe>,
    ) {
        if self.is_done() {
            return;
        }
        if self.direct.is_waiting() {
            self.direct_silence += elapsed;
            if self.relayed.as_ref().is_none_or(Probes::is_waiting) {
                self.silence += elapsed;
            }
        }
        let to = self.target.address;
        if self.direct.send(now, pace) {
            out.push(Probe { to, kind: ProbeKind::Direct });
        }
        if self.direct.is_down() || matches!(self.route, Some(Route::Relay(_))) {
            for (relay, to) in self.relay_addresses().collect::<Vec<_>>() {
                let probes = self.relays.entry(relay).or_insert_with(|| Probes::new(now));
                let was_up = probes.is_up();
                if probes.send(now, pace) {
                    out.push(Probe { to, kind: ProbeKind::Relay });
                }
                // The peer's packets may have moved the endpoint to the relay that has failed.
                if was_up && !probes.is_up() {
                    self.relay_attempt = self.relay_attempt.next();
                }
            }
        } else {
            self.relays.clear();
        }
        if self.relayed.as_mut().is_some_and(|probes| probes.send(now, pace)) {
            out.push(Probe { to, kind: ProbeKind::Relayed });
        }
        self.decide(now);
    }

    /// Moves on to the next endpoint, if this one has had its time.
    pub(super) fn try_next_endpoint(&mut self) {
        let Some(nat) = self.target.nat.as_ref().filter(|_| self.direct_silence >= self.change_at)
        else {
            return;
        };
        // After an outage, neighbors must not settle on the public address.
        self.endpoint =
            if self.seen_at == Some(nat.data_addr) || self.endpoint + 1 >= nat.endpoints.len() {
                0
            } else {
                self.endpoint + 1
            };
        self.attempt = self.attempt.next();
        let is_private = self.endpoint == 0 && nat.endpoints.len() > 1;
        let backs_off = self.direct_silence >= BACK_OFF_AFTER && !is_private;
        self.change_at =
            self.direct_silence + if backs_off { BACKED_OFF_ENDPOINT_FOR } else { ENDPOINT_FOR };
    }

    pub(super) fn record_reply(
        &mut self,
        from: Ipv4Addr,
        kind: ProbeKind,
        now: Instant,
        pace: Pace,
    ) {
        let from_peer = from == self.target.address;
        match kind {
            ProbeKind::Direct if from_peer => {
                if !self.direct.is_up() {
                    self.seen_at = None;
                }
                self.direct.record_reply(now, pace);
                (self.direct_silence, self.change_at) = (Duration::ZERO, WORKING_ENDPOINT_FOR);
                self.silence = Duration::ZERO;
            }
            ProbeKind::Relayed if from_peer => {
                if let Some(probes) = &mut self.relayed {
                    probes.record_reply(now, pace);
                }
                self.silence = Duration::ZERO;
            }
            ProbeKind::Relay => {
                let relay = self.relay_addresses().find(|(_, address)| *address == from);
                if let Some(probes) = relay.and_then(|(relay, _)| self.relays.get_mut(&relay)) {
                    probes.record_reply(now, pace);
                }
            }
            ProbeKind::Direct | ProbeKind::Relayed => {}
        }
        self.decide(now);
    }

    /// Records a probe from the peer: if it was silent, it is worth asking again now.
    pub(super) fn record_request(&mut self, now: Instant) {
        if !self.is_answering() {
            self.direct.hurry(now);
        }
    }

    /// Returns true if the path cannot be reported before [`Peer::record_endpoint`].
    pub(super) fn needs_endpoint(&self) -> bool {
        self.target.nat.is_some() && self.direct.is_up() && self.seen_at.is_none()
    }

    pub(super) fn record_endpoint(&mut self, addr: IpAddr, now: Instant) {
        if self.direct.is_up() {
            self.seen_at = Some(addr);
            self.decide(now);
        }
    }

    pub(super) fn record_relayed_endpoint(&mut self, addr: IpAddr, now: Instant) {
        let relay = self.relay_addresses().find(|(_, address)| *address == addr);
        self.seen_relay = relay.map(|(relay, _)| relay);
        self.decide(now);
    }

    pub(super) fn is_answering(&self) -> bool {
        self.direct.is_up() || self.relayed.as_ref().is_some_and(Probes::is_up)
    }

    /// Returns the time of its next probe.
    pub(super) fn due(&self) -> Option<Instant> {
        let all = [&self.direct].into_iter().chain(self.relays.values()).chain(&self.relayed);
        all.map(|probes| probes.due).min().filter(|_| !self.is_done())
    }

    /// Returns how to configure the devices; `None` for a peer that is not across NAT.
    pub(super) fn choice(&self) -> Option<Choice> {
        let endpoint = *self.target.nat.as_ref()?.endpoints.get(self.endpoint)?;
        let (attempt, relay_attempt) = (self.attempt, self.relay_attempt);
        Some(Choice { endpoint, attempt, route: self.route, relay_attempt })
    }

    fn is_done(&self) -> bool {
        self.target.once && self.direct.is_up()
    }

    fn relay_addresses(&self) -> impl Iterator<Item = (NodeId, Ipv4Addr)> {
        self.target.nat.iter().flat_map(|nat| &nat.relays).copied()
    }

    fn decide(&mut self, now: Instant) {
        let route = self.best_route(now);
        if route != self.route {
            self.route = route;
            if let Some(Route::Relay(_)) = route {
                (self.relay_attempt, self.seen_relay) = (self.relay_attempt.next(), None);
                self.relayed.get_or_insert_with(|| Probes::new(now)).hurry(now);
            } else {
                self.relayed = None;
            }
        }
        let eject_after = if self.target.nat.is_some() { EJECT_AFTER } else { UNREACHABLE_AFTER };
        self.ejected = self.silence >= eject_after;
        self.path = self.known_path().or(self.path);
    }

    /// Stays on a route that works, unless a better one has proven itself.
    fn best_route(&self, now: Instant) -> Option<Route> {
        let relays =
            self.relay_addresses().map(|(relay, _)| (Route::Relay(relay), self.relays.get(&relay)));
        let routes: Vec<_> =
            [(Route::Direct, Some(&self.direct))].into_iter().chain(relays).collect();
        let up = || {
            routes
                .iter()
                .filter_map(|(route, probes)| Some((*route, probes.filter(|it| it.is_up())?)))
        };
        if up().any(|(route, _)| Some(route) == self.route) {
            let preferred =
                up().find(|(route, it)| Some(*route) == self.route || it.is_stable(now));
            return preferred.map(|(route, _)| route);
        }
        // Replies to the peer's direct probes follow the route, so it must not lead into the void.
        let all_down = routes.iter().all(|(_, probes)| probes.is_some_and(Probes::is_down));
        let otherwise = if all_down { Some(Route::Direct) } else { self.route };
        up().next().map(|(route, _)| route).or(otherwise)
    }

    fn known_path(&self) -> Option<PeerPath> {
        if self.silence >= UNREACHABLE_AFTER {
            return Some(PeerPath::Unreachable);
        }
        match (self.route?, &self.target.nat) {
            (Route::Direct, _) if !self.direct.is_up() => None,
            (Route::Direct, None) => Some(PeerPath::Direct),
            (Route::Direct, Some(NatPeer { data_addr, .. })) => self.seen_at.map(|addr| {
                if addr == *data_addr { PeerPath::Direct } else { PeerPath::Nat(addr) }
            }),
            (Route::Relay(chosen), _) => {
                let is_up = |relay: &NodeId| self.relays.get(relay).is_some_and(Probes::is_up);
                let relay = self.seen_relay.filter(is_up).unwrap_or(chosen);
                self.relayed.as_ref().is_some_and(Probes::is_up).then_some(PeerPath::Relay(relay))
            }
        }
    }
}
