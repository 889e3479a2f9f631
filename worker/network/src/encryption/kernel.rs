//! Configures the kernel's WireGuard device.

use super::EncryptionError;
use ipnet::IpNet;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use weft_kernel::netlink::IfName;
use weft_kernel::netns::Netns;
use weft_kernel::wireguard::{Peer, PeerState, Wireguard};
use weft_wireguard::key::{PublicKey, Secret};
use weft_wireguard::spec::{Attempt, DeviceSpec, PeerSpec};

#[derive(Debug)]
pub(super) struct KernelDevice {
    kernel: Wireguard,
    /// The last attempt of each roaming peer, by public key.
    attempts: Attempts,
}

type Attempts = BTreeMap<PublicKey, Attempt>;

impl KernelDevice {
    pub(super) fn open(netns: &Netns) -> Result<Self, EncryptionError> {
        Ok(Self { kernel: Wireguard::open_in(netns)?, attempts: Attempts::new() })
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
        self.kernel.set_peers(name, &peers_to_set(&known, applied, &self.attempts, spec))?;
        let attempts = spec.peers.iter().filter_map(|peer| Some((peer.public_key, peer.roaming?)));
        self.attempts = attempts.collect();
        let removed = BTreeSet::from_iter(peers_to_remove);
        Ok(known
            .iter()
            .filter(|peer| !removed.contains(&peer.public_key))
            .flat_map(|peer| &peer.addresses)
            .copied()
            .chain(spec.peers.iter().map(|peer| peer.address))
            .collect())
    }
}

/// Lists the peers that are new or have changed.
fn peers_to_set<'a>(
    known: &[PeerState],
    applied: Option<&DeviceSpec>,
    attempts: &Attempts,
    spec: &'a DeviceSpec,
) -> Vec<Peer<'a>> {
    let known: BTreeMap<_, _> = known.iter().map(|peer| (&peer.public_key, peer)).collect();
    let applied = applied.into_iter().flat_map(|applied| &applied.peers);
    let applied: BTreeMap<_, _> = applied.map(|peer| (&peer.public_key, peer)).collect();
    let change = |peer: &'a PeerSpec| {
        let same = applied.get(&peer.public_key).is_some_and(|before| {
            before.endpoint == peer.endpoint
                && before.roaming == peer.roaming
                && before.address == peer.address
                && before.routes == peer.routes
                && before.active_key() == peer.active_key()
        });
        // Another program may have removed it: the kernel does not notify about peers.
        let there = known.get(&peer.public_key.0);
        if same && there.is_some() {
            return None;
        }
        let routes = peer.routes.iter().copied().map(IpNet::V4);
        let allowed: Vec<_> = [peer.address.into()].into_iter().chain(routes).collect();
        let has_addresses = there.is_some_and(|there| {
            there.addresses.len() == allowed.len()
                && allowed.iter().all(|net| there.addresses.contains(&net.addr()))
        });
        let sets_endpoint =
            there.is_none() || peer.sets_endpoint(attempts.get(&peer.public_key).copied());
        Some(Peer {
            public_key: &peer.public_key.0,
            preshared_key: peer.active_key()?.expose(),
            endpoint: sets_endpoint.then_some(peer.endpoint),
            allowed: (!has_addresses).then_some(allowed),
        })
    };
    spec.peers.iter().filter_map(change).collect()
}

/// Lists the peers to remove: those that are neither wanted nor kept, or whose address now belongs
/// to another one.
fn peers_to_remove(known: &[PeerState], spec: &DeviceSpec) -> Vec<[u8; 32]> {
    let wanted: BTreeSet<_> = spec.peers.iter().map(|peer| &peer.public_key.0).collect();
    let taken: BTreeSet<_> = spec.peers.iter().map(|peer| peer.address).collect();
    let goes = |known: &&PeerState| {
        let kept = known.addresses.iter().any(|ip| spec.keep.contains(ip));
        let taken = known.addresses.iter().any(|ip| taken.contains(ip));
        !wanted.contains(&known.public_key) && (!kept || taken)
    };
    known.iter().filter(goes).map(|peer| peer.public_key).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::SocketAddr;

    #[test]
    fn peers_that_are_neither_wanted_nor_kept_go() {
        let ip = |n: u8| IpAddr::from([169, 254, 0, n]);
        let known: Vec<_> = (1..=4)
            .map(|n| PeerState {
                public_key: [n; 32],
                addresses: vec![ip(n)],
                ..PeerState::default()
            })
            .collect();
        let peer = |key: u8, address: u8| PeerSpec {
            public_key: PublicKey([key; 32]),
            endpoint: SocketAddr::from(([192, 0, 2, key], 51840)),
            roaming: None,
            address: ip(address),
            routes: Vec::new(),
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

    #[test]
    fn only_peers_that_are_new_changed_or_missing_are_set() {
        for count in [100_u16, 2_000] {
            let peer = |n: u16| PeerSpec {
                public_key: PublicKey([n.to_be_bytes(); 16].concat().try_into().unwrap()),
                endpoint: SocketAddr::from(([192, 0, 2, 1], n)),
                roaming: None,
                address: IpAddr::V4(u32::from(n).into()),
                routes: Vec::new(),
                keys: BTreeMap::from([(1, Secret::new([1; 32])), (2, Secret::new([2; 32]))]),
                active: 1,
            };
            let spec = |count| DeviceSpec {
                private_key: Secret::new([9; 32]),
                peers: (0..count).map(peer).collect(),
                keep: BTreeSet::new(),
            };
            let (applied, mut spec) = (spec(count), spec(count + 1));
            spec.peers[5].active = 2;
            let state = |peer: &PeerSpec| PeerState {
                public_key: peer.public_key.0,
                addresses: vec![peer.address],
                ..PeerState::default()
            };
            let known: Vec<_> = applied.peers.iter().skip(1).map(state).collect();
            let set = peers_to_set(&known, Some(&applied), &Attempts::new(), &spec);
            let set: Vec<_> = set
                .iter()
                .map(|peer| (peer.endpoint.unwrap().port(), peer.allowed.is_some()))
                .collect();
            assert_eq!(set, [(0, true), (5, false), (count, true)]);
        }
    }

    #[test]
    fn a_new_key_leaves_the_learned_endpoint_of_a_roaming_peer() {
        let (public_key, first) = (PublicKey([1; 32]), Attempt::default().next());
        let sets_endpoint = |attempt| {
            let peer = PeerSpec {
                public_key,
                endpoint: SocketAddr::from(([192, 0, 2, 1], 51840)),
                roaming: Some(attempt),
                address: IpAddr::from([169, 254, 0, 1]),
                routes: Vec::new(),
                keys: BTreeMap::from([(1, Secret::new([1; 32]))]),
                active: 1,
            };
            let private_key = Secret::new([9; 32]);
            let spec = DeviceSpec { private_key, peers: vec![peer], keep: BTreeSet::new() };
            let known = [PeerState { public_key: public_key.0, ..PeerState::default() }];
            peers_to_set(&known, None, &[(public_key, first)].into(), &spec)[0].endpoint.is_some()
        };
        assert_eq!(
            [Attempt::default(), first, first.next()].map(sets_endpoint),
            [false, false, true]
        );
    }
}
