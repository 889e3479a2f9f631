//! Manages one peer: its keys, its sessions, and which session is used for sending.

use super::session::{EpochKey, HandshakeRole, Session, tunn};
use super::{Context, Endpoint, PeerStatus, SessionIndices, Sink, Traffic, count};
use crate::key::{PublicKey, Secret};
use crate::spec::{Attempt, PeerSpec};
use boringtun::noise::{Tunn, TunnResult};
use ipnet::Ipv4Net;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// After a change of the key epoch, the initiator of the current session has this long to start the
/// next handshake before the other side does: one handshake attempt.
const INITIATOR_HEAD_START: Duration = Duration::from_secs(5);

/// Maximum number of concurrent handshakes started by the other side: one per known key, and some
/// whose packets were lost.
const UNCONFIRMED_MAX: usize = 8;

/// Message types of the WireGuard protocol.
const INITIATION: u8 = 1;
const RESPONSE: u8 = 2;
const DATA: u8 = 4;

pub(super) struct Peer {
    key: PublicKey,
    state: Mutex<State>,
}

struct State {
    endpoint: Endpoint,
    roaming: Option<Attempt>,
    address: IpAddr,
    routes: Vec<Ipv4Net>,
    keys: BTreeMap<u64, Secret>,
    active: u64,
    active_since: Instant,
    /// Only detects replayed handshake initiations; its replies are discarded. Created with the
    /// first of them, since that takes a key agreement.
    replay_guard: Option<Box<Tunn>>,
    traffic: Traffic,
    sessions: Vec<Session>,
    /// Index of the session used for sending.
    sending: Option<u32>,
}

impl Peer {
    pub(super) fn new(spec: &PeerSpec) -> Peer {
        Peer {
            key: spec.public_key,
            state: Mutex::new(State {
                endpoint: spec.endpoint.into(),
                roaming: spec.roaming,
                address: spec.address,
                routes: spec.routes.clone(),
                keys: spec.keys.clone(),
                active: spec.active,
                active_since: Instant::now(),
                replay_guard: None,
                traffic: Traffic::default(),
                sessions: Vec::new(),
                sending: None,
            }),
        }
    }

    pub(super) fn address(&self) -> IpAddr {
        self.state.lock().address
    }

    pub(super) fn routes(&self) -> Vec<Ipv4Net> {
        self.state.lock().routes.clone()
    }

    pub(super) fn status(&self) -> PeerStatus {
        let state = self.state.lock();
        PeerStatus {
            public_key: self.key,
            address: state.address,
            endpoint: state.endpoint.remote,
            sessions: state.sessions.len(),
            epoch: state.sending().map(|session| session.epoch),
            since_handshake: state
                .sending()
                .and_then(|session| session.tunn.time_since_last_handshake()),
            traffic: Some(state.traffic),
        }
    }

    /// Frees the indices of its sessions, when it is removed.
    pub(super) fn unregister(&self, indices: &SessionIndices) {
        for session in &self.state.lock().sessions {
            indices.write().remove(&session.index);
        }
    }

    /// Applies a new configuration. `rekeys`: how many handshakes new epochs may still start.
    pub(super) fn update<S: Sink>(
        this: &Arc<Peer>,
        spec: &PeerSpec,
        rekeys: &mut usize,
        cx: &mut Context<'_, S>,
    ) {
        let mut state = this.state.lock();
        if spec.sets_endpoint(state.roaming) {
            state.endpoint = spec.endpoint.into();
        }
        state.roaming = spec.roaming;
        state.routes.clone_from(&spec.routes);
        state.address = spec.address;
        let in_use = state.sending().map(|session| session.epoch);
        let mut keys = spec.keys.clone();
        // The key in use stays until a newer one is in use: while no manager reaches the other
        // side, it may not know any newer one.
        if let Some((epoch, key)) = in_use.and_then(|epoch| state.keys.remove_entry(&epoch)) {
            keys.entry(epoch).or_insert(key);
        }
        state.keys = keys;
        if state.active == spec.active {
            return;
        }
        state.active = spec.active;
        state.active_since = cx.now;
        state.follow_epoch(this, rekeys, cx);
    }

    pub(super) fn send<S: Sink>(this: &Arc<Peer>, packet: &[u8], cx: &mut Context<'_, S>) {
        let mut state = this.state.lock();
        let endpoint = state.endpoint;
        state.traffic.sent += packet.len() as u64;
        let session = match state.sending_index() {
            Some(at) => state.sessions.get_mut(at),
            None => state.pending_session(this, cx),
        };
        let Some(session) = session else {
            count(&cx.counters.no_key);
            return;
        };
        let made = session.tunn.encapsulate(packet, cx.buffer);
        // The lock is not held while the kernel sends.
        drop(state);
        if let TunnResult::WriteToNetwork(datagram) = made {
            cx.out.datagram(endpoint, datagram);
        }
    }

    /// Handles a message for the session `index`.
    pub(super) fn receive<S: Sink>(
        this: &Arc<Peer>,
        index: u32,
        from: Endpoint,
        datagram: &[u8],
        cx: &mut Context<'_, S>,
    ) {
        let mut state = this.state.lock();
        let (endpoint, now) = (state.reply_to(from), cx.now);
        // Only such a message proves where the peer is: boringtun has checked it for replay.
        let mut authentic = true;
        let Some(session) = state.sessions.iter_mut().find(|session| session.index == index) else {
            count(&cx.counters.refused);
            return;
        };
        let kind = datagram.first().copied().unwrap_or_default();
        let (confirmed, delivered) = match session.tunn.decapsulate(None, datagram, cx.buffer) {
            TunnResult::WriteToTunnelV4(packet, source) => {
                (session.record_packet(now), Some((packet, IpAddr::from(source))))
            }
            TunnResult::WriteToTunnelV6(packet, source) => {
                (session.record_packet(now), Some((packet, source.into())))
            }
            // The response to our handshake, and the keepalive that confirms it to the other side.
            TunnResult::WriteToNetwork(response) if kind == RESPONSE => {
                cx.out.datagram(endpoint, response);
                let confirmed = session.record_packet(now);
                flush(session, endpoint, cx);
                (confirmed, None)
            }
            TunnResult::Done if kind == DATA => (session.record_packet(now), None),
            TunnResult::Done | TunnResult::WriteToNetwork(_) => {
                authentic = false;
                (false, None)
            }
            TunnResult::Err(_) => {
                authentic = false;
                count(&cx.counters.refused);
                (false, None)
            }
        };
        if authentic {
            state.endpoint = endpoint;
        }
        if confirmed || delivered.is_some() {
            state.traffic.received += datagram.len() as u64;
        }
        if confirmed {
            state.switch_to(index, now);
        }
        let delivered = delivered.map(|(packet, source)| (packet, state.may_send_from(source)));
        // The kernel processes the packet synchronously, so release the lock to let other threads
        // send to this peer.
        drop(state);
        match delivered {
            Some((packet, true)) => cx.out.packet(packet),
            Some((_, false)) => count(&cx.counters.foreign_source),
            None => {}
        }
    }

    /// Answers a handshake that the other side initiates, with every key that it may have used.
    /// The endpoint stays until the handshake is confirmed.
    pub(super) fn answer_handshake<S: Sink>(
        this: &Arc<Peer>,
        from: Endpoint,
        datagram: &[u8],
        cx: &mut Context<'_, S>,
    ) {
        let mut state = this.state.lock();
        let guard =
            state.replay_guard.get_or_insert_with(|| Box::new(tunn(cx.me, this.key, None, 0)));
        // Only resets its rate limiter; its messages are never sent.
        let _discarded = guard.update_timers(cx.buffer);
        let fresh = guard.decapsulate(None, datagram, cx.buffer);
        if !matches!(fresh, TunnResult::WriteToNetwork(_)) {
            count(&cx.counters.refused);
            return;
        }
        let state = &mut *state;
        let active = state.keys.get_key_value(&state.active);
        let others = state.keys.iter().rev().filter(|(epoch, _)| **epoch != state.active);
        for (&epoch, secret) in active.into_iter().chain(others) {
            let key = EpochKey { epoch, secret };
            let mut session =
                Session::new(cx.me, this.key, key, HandshakeRole::Responder, cx.indices, cx.now);
            let response = session.tunn.decapsulate(None, datagram, cx.buffer);
            if let TunnResult::WriteToNetwork(response) = response {
                cx.out.datagram(state.reply_to(from), response);
                cx.indices.write().insert(session.index, Arc::clone(this));
                state.sessions.push(session);
            }
        }
        let unconfirmed =
            |session: &Session| !session.is_initiator() && session.confirmed.is_none();
        let mut surplus = state
            .sessions
            .iter()
            .filter(|session| unconfirmed(session))
            .count()
            .saturating_sub(UNCONFIRMED_MAX);
        state.drop_sessions(cx, |session| {
            let drop = surplus > 0 && unconfirmed(session);
            surplus -= usize::from(drop);
            drop
        });
    }

    pub(super) fn tick<S: Sink>(this: &Arc<Peer>, rekeys: &mut usize, cx: &mut Context<'_, S>) {
        let mut state = this.state.lock();
        let state = &mut *state;
        let sending = state.sending;
        for session in &mut state.sessions {
            let due = match session.tunn.update_timers(cx.buffer) {
                TunnResult::WriteToNetwork(due) => Some(due),
                TunnResult::Done
                | TunnResult::Err(_)
                | TunnResult::WriteToTunnelV4(..)
                | TunnResult::WriteToTunnelV6(..) => None,
            };
            session.alive =
                session.confirmed.is_some() && session.tunn.time_since_last_handshake().is_some();
            let begins = session.is_initiator() && session.confirmed.is_none();
            let in_use = sending == Some(session.index);
            let due = due.filter(|due| match due.first() {
                Some(&INITIATION) => begins || in_use && state.keys.contains_key(&session.epoch),
                Some(&DATA) => session.alive,
                Some(_) | None => false,
            });
            if let Some(due) = due {
                cx.out.datagram(state.endpoint, due);
            }
        }
        let (now, keys) = (cx.now, state.keys.clone());
        state.drop_sessions(cx, |session| {
            session.is_finished(now, keys.contains_key(&session.epoch))
        });
        state.follow_epoch(this, rekeys, cx);
    }
}

impl State {
    fn reply_to(&self, from: Endpoint) -> Endpoint {
        if self.roaming.is_some() { from } else { self.endpoint }
    }

    fn may_send_from(&self, source: IpAddr) -> bool {
        source == self.address
            || matches!(source, IpAddr::V4(ip) if self.routes.iter().any(|net| net.contains(&ip)))
    }

    /// Returns the position of the session used for sending.
    fn sending_index(&self) -> Option<usize> {
        let index = self.sending?;
        self.sessions.iter().position(|session| session.index == index && session.alive)
    }

    fn sending(&self) -> Option<&Session> {
        self.sessions.get(self.sending_index()?)
    }

    /// Uses the session `index` for sending from now on.
    fn switch_to(&mut self, index: u32, now: Instant) {
        let before = self.sending.replace(index);
        for session in &mut self.sessions {
            if Some(session.index) == before && before != Some(index) {
                session.replaced = Some(now);
            }
        }
    }

    /// Starts a handshake in the active key epoch if the session used for sending has another one,
    /// unless one is in progress or has to wait.
    fn follow_epoch<S: Sink>(
        &mut self,
        this: &Arc<Peer>,
        rekeys: &mut usize,
        cx: &mut Context<'_, S>,
    ) {
        let active = self.active;
        let waited = cx.now.saturating_duration_since(self.active_since) >= INITIATOR_HEAD_START;
        let due = |session: &Session| session.epoch != active && (session.is_initiator() || waited);
        let begun = |session: &Session| {
            session.is_initiator() && session.confirmed.is_none() && session.epoch == active
        };
        if *rekeys == 0 || !self.sending().is_some_and(due) || self.sessions.iter().any(begun) {
            return;
        }
        *rekeys -= 1;
        let endpoint = self.endpoint;
        if let Some(session) = self.add_initiated(this, cx)
            && let TunnResult::WriteToNetwork(message) =
                session.tunn.format_handshake_initiation(cx.buffer, false)
        {
            cx.out.datagram(endpoint, message);
        }
    }

    /// Returns a session whose handshake is in progress or about to start; packets are queued
    /// there.
    fn pending_session<S: Sink>(
        &mut self,
        this: &Arc<Peer>,
        cx: &mut Context<'_, S>,
    ) -> Option<&mut Session> {
        let begun = |session: &Session| session.is_initiator() && session.confirmed.is_none();
        match self.sessions.iter().rposition(begun) {
            Some(at) => self.sessions.get_mut(at),
            None => self.add_initiated(this, cx),
        }
    }

    fn add_initiated<S: Sink>(
        &mut self,
        this: &Arc<Peer>,
        cx: &mut Context<'_, S>,
    ) -> Option<&mut Session> {
        let key = EpochKey { epoch: self.active, secret: self.keys.get(&self.active)? };
        let session =
            Session::new(cx.me, this.key, key, HandshakeRole::Initiator, cx.indices, cx.now);
        cx.indices.write().insert(session.index, Arc::clone(this));
        self.sessions.push(session);
        self.sessions.last_mut()
    }

    fn drop_sessions<S: Sink>(
        &mut self,
        cx: &mut Context<'_, S>,
        mut drop: impl FnMut(&Session) -> bool,
    ) {
        let sending = &mut self.sending;
        self.sessions.retain(|session| {
            let stays = !drop(session);
            if !stays {
                cx.indices.write().remove(&session.index);
                sending.take_if(|index| *index == session.index);
            }
            stays
        });
    }
}

/// Sends the packets that were queued during the handshake.
fn flush<S: Sink>(session: &mut Session, endpoint: Endpoint, cx: &mut Context<'_, S>) {
    while let TunnResult::WriteToNetwork(datagram) = session.tunn.decapsulate(None, &[], cx.buffer)
    {
        cx.out.datagram(endpoint, datagram);
    }
}
