//! Defines the key ring: the keys from which the managers derive a pre-shared key for every pair of
//! nodes.

use crate::key::SecretKey;
use crate::named_enum::named_enum;
use crate::object::{Fingerprint, Meta};
use crate::time::Timestamp;

/// The master keys of the data plane, from which the pre-shared key of each pair of nodes is
/// derived. It holds secrets, so it never leaves the managers and has no `Serialize`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KeyRing {
    /// Metadata maintained by the store.
    pub meta: Meta,
    /// Epochs, oldest first: retired ones, the active one, and at most one that is being
    /// distributed.
    pub epochs: Vec<KeyEpoch>,
}

/// One master key and its phase.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyEpoch {
    /// Epoch number, increasing and never reused.
    pub number: u64,
    /// The key.
    pub key: SecretKey,
    /// Time of its creation.
    pub born: Timestamp,
    /// Phase.
    pub phase: KeyPhase,
    /// Time at which this phase started.
    pub since: Timestamp,
    /// In a large cluster, the epoch that this one is derived from, or this one itself if later
    /// ones may be derived from it.
    pub base: Option<KeyBase>,
}

/// An epoch from whose pair keys nodes derive those of later epochs, so that managers need not send
/// a key for every pair again. It outlives its place in the ring.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyBase {
    /// Its number.
    pub epoch: u64,
    /// Its key.
    pub key: SecretKey,
    /// The root CA when it began. Whoever had that root's key may have this key too.
    pub root: Fingerprint,
}

impl KeyEpoch {
    /// The earlier epoch that this one is derived from, if any.
    pub fn derived_from(&self) -> Option<&KeyBase> {
        self.base.as_ref().filter(|base| base.epoch != self.number)
    }
}

named_enum! {
    /// Phase of a key in a rotation.
    KeyPhase {
        /// Being distributed: nodes accept it from peers, but do not initiate handshakes with it.
        Distributing = "distributing",
        /// Used for all new handshakes.
        Active = "active",
        /// Still accepted, for peers that do not have its successor yet.
        Retired = "retired",
    }
}

impl KeyRing {
    /// Number of the newest epoch; 0 if there is none.
    pub fn newest(&self) -> u64 {
        self.epochs.last().map_or(0, |epoch| epoch.number)
    }

    /// The active epoch.
    pub fn active(&self) -> Option<&KeyEpoch> {
        self.in_phase(KeyPhase::Active)
    }

    /// The epoch that is being distributed.
    pub fn distributing(&self) -> Option<&KeyEpoch> {
        self.in_phase(KeyPhase::Distributing)
    }

    fn in_phase(&self, phase: KeyPhase) -> Option<&KeyEpoch> {
        self.epochs.iter().find(|epoch| epoch.phase == phase)
    }
}
