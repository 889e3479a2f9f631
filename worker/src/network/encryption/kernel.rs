//! Configures the kernel's WireGuard device.

use super::EncryptionError;
use std::collections::BTreeSet;
use std::net::IpAddr;
use weft_kernel::netlink::IfName;
use weft_kernel::netns::Netns;
use weft_kernel::wireguard::{Peer, PeerState, Wireguard};
use weft_wireguard::key::Secret;
use weft_wireguard::spec::{DeviceSpec, PeerSpec};

#[derive(Debug)]
pub(super) struct KernelDevice {
    kernel: Wireguard,
}

impl KernelDevice {
    pub(super) fn open(netns: &Netns) -> Result<Self, EncryptionError> {
        Ok(Self { kernel: Wireguard::open_in(netns)? })
    }

    /// Sets the private key and port of a device. Idempotent.
    pub(super) fn set_key_and_port(
        &mut self,
        name: &IfName,
        key: &Secret,
        port: u16,
    ) -> Result<(), EncryptionError> {
        Ok(self.kernel.set_device(name, key.expose(), port)?)
    }

    /// Configures the peers. `applied` is the last applied configuration, if it is known. Returns
    /// the tunnel addresses of all peers that exist then.
    pub(super) fn configure(
        &mut self,
        name: &IfName,
        applied: Option<&DeviceSpec>,
        spec: &DeviceSpec,
    ) -> Result<BTreeSet<IpAddr>, EncryptionError> {
        let known = self.kernel.peers(name)?;
        let peers_to_remove = peers_to_remove(&known, spec);
        self.kernel.remove_peers(name, &peers_to_remove)?;
        let news = spec.peers.iter().filter(|peer| {
            let before = applied.into_iter().flat_map(|applied| &applied.peers);
            let same = |before: &&PeerSpec| {
                before.public_key == peer.public_key
                    && before.endpoint == peer.endpoint
                    && before.address == peer.address
                    && before.active_key() == peer.active_key()
            };
            // Another program may have removed it: the kernel does not notify about peers.
            let there = known.iter().any(|known| known.public_key == peer.public_key.0);
            !there || !before.into_iter().any(|before| same(&before))
        });
        let peers: Vec<_> = news.filter_map(|spec| peer(spec, &known)).collect();
        self.kernel.set_peers(name, &peers)?;
        Ok(known
            .iter()
            .filter(|peer| !peers_to_remove.contains(&peer.public_key))
            .flat_map(|peer| &peer.addresses)
            .copied()
            .chain(spec.peers.iter().map(|peer| peer.address))
            .collect())
    }
}

fn peer<'a>(spec: &'a PeerSpec, known: &[PeerState]) -> Option<Peer<'a>> {
    let is = |known: &PeerState| {
        known.public_key == spec.public_key.0 && known.addresses == [spec.address]
    };
    Some(Peer {
        public_key: &spec.public_key.0,
        preshared_key: spec.active_key()?.expose(),
        endpoint: spec.endpoint,
        address: (!known.iter().any(is)).then_some(spec.address),
    })
}

/// Lists the peers to remove: those that are neither wanted nor kept, or whose address now belongs
/// to another one.
fn peers_to_remove(known: &[PeerState], spec: &DeviceSpec) -> Vec<[u8; 32]> {
    let goes = |known: &&PeerState| {
        let wanted = spec.peers.iter().any(|peer| peer.public_key.0 == known.public_key);
        let kept = known.addresses.iter().any(|ip| spec.keep.contains(ip));
        let taken = |ip: &IpAddr| spec.peers.iter().any(|peer| peer.address == *ip);
        !wanted && (!kept || known.addresses.iter().any(taken))
    };
    known.iter().filter(goes).map(|peer| peer.public_key).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;
    use std::net::SocketAddr;
    use weft_wireguard::key::PublicKey;

    #[test]
    fn peers_that_are_neither_wanted_nor_kept_go() {
        let ip = |n: u8| IpAddr::from([169, 254, 0, n]);
        let known: Vec<_> = (1..=4)
            .map(|n| PeerState {
                public_key: [n; 32],
                addresses: vec![ip(n)],
                last_handshake: None,
            })
            .collect();
        let peer = |key: u8, address: u8| PeerSpec {
            public_key: PublicKey([key; 32]),
            endpoint: SocketAddr::from(([192, 0, 2, key], 51840)),
            address: ip(address),
            keys: BTreeMap::new(),
            active: 1,
        };
        let spec = DeviceSpec {
            private_key: Secret::new([9; 32]),
            // Number 3 now belongs to another node.
            peers: vec![peer(1, 1), peer(7, 3)],
            keep: BTreeSet::from([ip(2), ip(3)]),
        };
        assert_eq!(peers_to_remove(&known, &spec), [[3; 32], [4; 32]]);
    }
}
