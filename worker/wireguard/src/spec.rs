//! Defines the desired configuration of a WireGuard device.

use crate::key::{PublicKey, Secret};
use ipnet::Ipv4Net;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};

/// The complete configuration of a device: peers that are not in it are removed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeviceSpec {
    /// The device's private key.
    pub private_key: Secret,
    /// The peers.
    pub peers: Vec<PeerSpec>,
    /// Peers at these addresses stay as they are: they have not changed, or the caller no longer has
    /// their keys.
    pub keep: BTreeSet<IpAddr>,
}

impl DeviceSpec {
    /// Returns a configuration with the same effect on a device that has `applied`, which has only
    /// the peers that differ.
    pub fn changes_since(&self, applied: &DeviceSpec) -> DeviceSpec {
        if self.private_key != applied.private_key {
            return self.clone();
        }
        let before: BTreeMap<_, _> =
            applied.peers.iter().map(|peer| (peer.address, peer)).collect();
        let (same, changed): (Vec<_>, Vec<_>) =
            self.peers.iter().partition(|peer| before.get(&peer.address) == Some(peer));
        DeviceSpec {
            private_key: self.private_key.clone(),
            peers: changed.into_iter().cloned().collect(),
            keep: same.iter().map(|peer| peer.address).chain(self.keep.iter().copied()).collect(),
        }
    }
}

/// The configuration of a peer. A pre-shared key is mandatory: nothing is sent without one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PeerSpec {
    /// The peer's public key.
    pub public_key: PublicKey,
    /// Address and port for encrypted packets.
    pub endpoint: SocketAddr,
    /// Set if the endpoint follows the peer's authenticated packets.
    #[serde(default)]
    pub roaming: Option<Attempt>,
    /// Its address inside the tunnel.
    pub address: IpAddr,
    /// Further addresses that it may send from, and that packets for it go to.
    #[serde(default)]
    pub routes: Vec<Ipv4Net>,
    /// The pre-shared keys by epoch.
    pub keys: BTreeMap<u64, Secret>,
    /// The epoch for new handshakes; one of `keys`.
    pub active: u64,
}

/// Counts the attempts to reach a roaming peer. An endpoint that was learned from its packets is
/// overwritten only by a new attempt, so that a new key or a restarted daemon does not lose it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Attempt(u32);

impl Attempt {
    /// Returns the next attempt.
    #[must_use]
    pub fn next(self) -> Self {
        Attempt(self.0.checked_add(1).unwrap_or(1))
    }
}

impl PeerSpec {
    /// Returns true if `endpoint` replaces that of a peer which exists already, and was last
    /// configured with `before`.
    pub fn sets_endpoint(&self, before: Option<Attempt>) -> bool {
        self.roaming.is_none_or(|now| now != Attempt::default() && Some(now) != before)
    }

    /// Returns the key for new handshakes.
    pub fn active_key(&self) -> Option<&Secret> {
        self.keys.get(&self.active)
    }
}
