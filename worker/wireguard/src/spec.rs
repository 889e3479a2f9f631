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
    /// Peers at these addresses stay as they are: the caller no longer has their keys.
    pub keep: BTreeSet<IpAddr>,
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
