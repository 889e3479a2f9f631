//! Tracks one session with a peer, from its handshake to its expiry.

use super::{DeviceKeys, SessionIndices};
use crate::key::{PublicKey, Secret};
use boringtun::noise::Tunn;
use boringtun::x25519;
use std::time::{Duration, Instant};

/// Lifetime of a session that the other side initiated and has not confirmed by a packet: three
/// times as long as an initiator waits for a response.
const UNCONFIRMED_MAX_AGE: Duration = Duration::from_secs(15);

/// A replaced session keeps receiving until it has been idle for this long, the time after which a
/// peer that receives nothing starts a new handshake.
const IDLE_MAX: Duration = Duration::from_secs(15);

/// Maximum lifetime of a replaced session, from the protocol's constant of that name.
const REJECT_AFTER_TIME: Duration = Duration::from_secs(180);

/// A pre-shared key and the epoch it belongs to.
#[derive(Clone, Copy)]
pub(super) struct EpochKey<'a> {
    pub(super) epoch: u64,
    pub(super) secret: &'a Secret,
}

/// This side's role in the handshake of a session.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum HandshakeRole {
    Initiator,
    Responder,
}

/// A session with one pre-shared key, based on boringtun's `Tunn`.
pub(super) struct Session {
    pub(super) tunn: Box<Tunn>,
    /// Upper 24 bits of its session indices.
    pub(super) index: u32,
    pub(super) epoch: u64,
    role: HandshakeRole,
    created: Instant,
    /// Time when the other side proved that it has the same key (key confirmation).
    pub(super) confirmed: Option<Instant>,
    /// True while it can be used for sending.
    pub(super) alive: bool,
    /// Time of the last received packet.
    last_received: Instant,
    /// Time when another session replaced it for sending.
    pub(super) replaced: Option<Instant>,
}

impl Session {
    /// Creates a session with an unused random index. Register it before the lock on its peer is
    /// released.
    pub(super) fn new(
        me: &DeviceKeys,
        peer: PublicKey,
        key: EpochKey<'_>,
        role: HandshakeRole,
        indices: &SessionIndices,
        now: Instant,
    ) -> Session {
        let taken = indices.read();
        let mut index = rand::random::<u32>() >> 8;
        while taken.contains_key(&index) {
            index = rand::random::<u32>() >> 8;
        }
        drop(taken);
        Session {
            tunn: Box::new(tunn(me, peer, Some(*key.secret.expose()), index)),
            index,
            epoch: key.epoch,
            role,
            created: now,
            confirmed: None,
            alive: false,
            last_received: now,
            replaced: None,
        }
    }

    /// Returns true if this side started the handshake.
    pub(super) fn is_initiator(&self) -> bool {
        self.role == HandshakeRole::Initiator
    }

    /// Records an authenticated packet. Returns true if it confirms the session.
    pub(super) fn record_packet(&mut self, now: Instant) -> bool {
        self.last_received = now;
        self.alive = true;
        let first = self.confirmed.is_none();
        self.confirmed.get_or_insert(now);
        first
    }

    /// Returns true if the session can be dropped. `known`: its key is still configured.
    pub(super) fn is_finished(&self, now: Instant, known: bool) -> bool {
        let age = |since| now.saturating_duration_since(since);
        if self.confirmed.is_none() {
            return match self.role {
                // A key that is no longer configured cannot start a new handshake.
                HandshakeRole::Initiator => !known || self.tunn.is_expired(),
                HandshakeRole::Responder => age(self.created) > UNCONFIRMED_MAX_AGE,
            };
        }
        let replaced = self.replaced.is_some_and(|since| {
            age(since) > REJECT_AFTER_TIME
                || age(since) > IDLE_MAX && age(self.last_received) > IDLE_MAX
        });
        replaced || !self.alive
    }
}

/// Creates boringtun's protocol state for one pre-shared key.
pub(super) fn tunn(me: &DeviceKeys, peer: PublicKey, key: Option<[u8; 32]>, index: u32) -> Tunn {
    let peer = x25519::PublicKey::from(peer.0);
    Tunn::new(me.private.clone(), peer, key, None, index, None)
}
