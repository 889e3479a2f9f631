//! Defines the desired configuration of a WireGuard device.

use crate::key::{PublicKey, Secret};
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
    /// The only allowed address inside the tunnel.
    pub address: IpAddr,
    /// The pre-shared keys by epoch.
    pub keys: BTreeMap<u64, Secret>,
    /// The epoch for new handshakes; one of `keys`.
    pub active: u64,
}

impl PeerSpec {
    /// Returns the key for new handshakes.
    pub fn active_key(&self) -> Option<&Secret> {
        self.keys.get(&self.active)
    }
}
