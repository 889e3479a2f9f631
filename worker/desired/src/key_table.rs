//! Tracks the public keys and pre-shared keys of peer nodes, by key epoch.

use std::collections::BTreeMap;
use weft_pki::tunnel::derived_pair_key;
use weft_proto::NodeId;
use weft_proto::assignment::{Assignment, AssignmentKey, Assignments, EpochsRecord, TunnelRecord};
use weft_proto::key::SecretKey;

/// The WireGuard peers of this node with their pre-shared keys. Keys are wiped when the last table
/// that has them is dropped; `Debug` does not show them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KeyTable {
    /// The active and the newest key epoch.
    pub epochs: EpochsRecord,
    /// The peers, by node, with the keys that managers sent and those derived from them. A key from
    /// before the oldest epoch only serves to derive others.
    pub peers: BTreeMap<NodeId, TunnelRecord>,
}

impl KeyTable {
    /// Applies a snapshot or delta from a manager; `None` if it changes no key. All of it takes
    /// effect atomically: a key may become active in the message that brings it.
    pub fn after(&self, step: &Assignments) -> Option<KeyTable> {
        let mut next = if step.snapshot {
            KeyTable::default()
        } else if concerned(step) {
            self.clone()
        } else {
            return None;
        };
        for key in &step.removals {
            match key {
                AssignmentKey::Tunnel(peer) => _ = next.peers.remove(peer),
                AssignmentKey::Epochs => next.epochs = EpochsRecord::default(),
                AssignmentKey::Task(_)
                | AssignmentKey::Network(_)
                | AssignmentKey::Endpoint(..)
                | AssignmentKey::Service(..)
                | AssignmentKey::Published(..)
                | AssignmentKey::SecretOrConfig(..)
                | AssignmentKey::NodeAddresses(_)
                | AssignmentKey::HttpRouter
                | AssignmentKey::HttpService(_)
                | AssignmentKey::Peer(_) => {}
            }
        }
        for piece in &step.upserts {
            match piece {
                Assignment::Tunnel(tunnel) => _ = next.peers.insert(tunnel.node, tunnel.clone()),
                Assignment::Epochs(epochs) => next.epochs = epochs.clone(),
                Assignment::Task(_)
                | Assignment::Network(_)
                | Assignment::Endpoint(_)
                | Assignment::Service(_)
                | Assignment::Published(_)
                | Assignment::SecretOrConfig(_)
                | Assignment::NodeAddresses(_)
                | Assignment::HttpRouter(_)
                | Assignment::HttpService(_)
                | Assignment::Peer(_) => {}
            }
        }
        let renewed = step.snapshot || next.epochs.derived != self.epochs.derived;
        for tunnel in next.peers.values_mut() {
            update_keys(tunnel, &next.epochs, renewed);
        }
        (next != *self).then_some(next)
    }

    /// Returns the pre-shared key for new handshakes with a node.
    pub fn active(&self, peer: NodeId) -> Option<&SecretKey> {
        self.peers.get(&peer)?.keys.get(&self.epochs.active)
    }
}

/// Adds the derived keys that a pair lacks, or all if they are `renewed`, and drops expired ones.
fn update_keys(tunnel: &mut TunnelRecord, epochs: &EpochsRecord, renewed: bool) {
    for (epoch, derived) in &epochs.derived {
        if renewed || !tunnel.keys.contains_key(epoch) {
            let base = tunnel.keys.get(&derived.base);
            let key = base.and_then(|base| derived_pair_key(base, &derived.secret));
            tunnel.keys.extend(key.map(|key| (*epoch, key)));
        }
    }
    tunnel.keys.retain(|epoch, _| epochs.needs(*epoch));
}

fn concerned(step: &Assignments) -> bool {
    step.upserts
        .iter()
        .map(Assignment::key)
        .chain(step.removals.iter().copied())
        .any(|key| matches!(key, AssignmentKey::Tunnel(_) | AssignmentKey::Epochs))
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_proto::assignment::DerivedEpoch;
    use weft_proto::key::TunnelKey;

    fn peer(n: u8) -> NodeId {
        NodeId::from_entropy(n.into())
    }

    fn tunnel(n: u8, epochs: &[u64]) -> Assignment {
        let key = |epoch: &u64| (*epoch, SecretKey::new([n; 32]));
        Assignment::Tunnel(TunnelRecord {
            node: peer(n),
            public_key: TunnelKey::try_from([n; 32].as_slice()).unwrap(),
            data_addr: "192.0.2.1".parse().unwrap(),
            keys: epochs.iter().map(key).collect(),
        })
    }

    fn epochs(active: u64, newest: u64) -> Assignment {
        Assignment::Epochs(EpochsRecord { active, newest, ..EpochsRecord::default() })
    }

    fn step(snapshot: bool, upserts: Vec<Assignment>, removals: Vec<AssignmentKey>) -> Assignments {
        Assignments {
            revision: 1,
            snapshot,
            upserts,
            removals,
            receipt: Vec::new(),
            managers: Vec::new(),
        }
    }

    #[test]
    fn a_new_key_is_used_only_when_it_is_active() {
        let first = vec![epochs(1, 1), tunnel(2, &[1])];
        let table = KeyTable::default().after(&step(true, first, vec![])).unwrap();
        assert!(table.active(peer(2)).is_some());
        assert!(table.active(peer(3)).is_none());
        let next = vec![epochs(1, 2), tunnel(2, &[1, 2])];
        let table = table.after(&step(false, next, vec![])).unwrap();
        assert_eq!(table.epochs.active, 1);
        let table = table.after(&step(false, vec![epochs(2, 2)], vec![])).unwrap();
        assert_eq!(table.active(peer(2)), table.peers[&peer(2)].keys.get(&2));
    }

    #[test]
    fn keys_are_derived_from_the_base_which_outlives_its_epoch() {
        let secret = |epoch: u8| SecretKey::new([100 + epoch; 32]);
        let ring = |oldest: u8, active: u8| {
            let derived = (oldest.max(3)..=active)
                .map(|epoch| (epoch.into(), DerivedEpoch { base: 2, secret: secret(epoch) }));
            let (oldest, active, derived) = (oldest.into(), active.into(), derived.collect());
            Assignment::Epochs(EpochsRecord { active, newest: active, oldest, derived })
        };
        let mut table = KeyTable::default();
        let mut apply = |snapshot, upserts| {
            table = table.after(&step(snapshot, upserts, vec![])).unwrap();
            table.clone()
        };
        apply(true, vec![ring(1, 2), tunnel(2, &[1, 2])]);
        apply(false, vec![ring(2, 3)]);
        apply(false, vec![ring(4, 5)]);
        let table = apply(false, vec![tunnel(3, &[2])]);
        for n in [2, 3] {
            let expected = derived_pair_key(&SecretKey::new([n; 32]), &secret(5)).unwrap();
            assert_eq!(table.active(peer(n)), Some(&expected));
            assert_eq!(table.peers[&peer(n)].keys.keys().collect::<Vec<_>>(), [&2, &4, &5]);
        }
        let snapshot = vec![ring(4, 5), tunnel(2, &[2]), tunnel(3, &[2])];
        assert_eq!(table.after(&step(true, snapshot, vec![])), None);
    }

    #[test]
    fn keys_that_are_no_longer_assigned_are_removed() {
        let first = vec![epochs(1, 1), tunnel(2, &[1]), tunnel(3, &[1])];
        let table = KeyTable::default().after(&step(true, first, vec![])).unwrap();
        let gone = step(false, vec![], vec![AssignmentKey::Tunnel(peer(3))]);
        let table = table.after(&gone).unwrap();
        assert_eq!(table.peers.len(), 1);
        assert_eq!(table.after(&step(false, vec![], vec![])), None);
        let table = table.after(&step(true, vec![], vec![]));
        assert_eq!(table, Some(KeyTable::default()));
    }
}
