//! Chooses the paths to other nodes that are worth reporting to the managers. Pure.

use weft_desired::Desired;
use weft_proto::NodeId;
use weft_proto::object::{MAX_PEER_PATHS, PeerPath, PeerPaths};

/// Leaves out direct paths that go without saying, and above the limit the least surprising ones.
pub(super) fn path_report(paths: &PeerPaths, desired: &Desired, me: NodeId) -> PeerPaths {
    let may_cross_nat = |node| {
        let pair = desired.peers.get(&me).zip(desired.peers.get(node));
        pair.is_some_and(|(me, peer)| me.may_cross_nat(peer))
    };
    let mut reported: Vec<_> = paths
        .iter()
        .filter(|(node, path)| **path != PeerPath::Direct || may_cross_nat(*node))
        .map(|(node, path)| (*node, *path))
        .collect();
    reported.sort_by_key(|(_, path)| match path {
        PeerPath::Unreachable => 0,
        PeerPath::Relay(_) => 1,
        PeerPath::Nat(_) => 2,
        PeerPath::Direct => 3,
    });
    reported.into_iter().take(MAX_PEER_PATHS).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_proto::assignment::PeerRecord;

    fn node(n: u16) -> NodeId {
        NodeId::from_entropy(n.into())
    }

    #[test]
    fn a_direct_path_is_reported_only_across_nat() {
        let mut desired = Desired::default();
        for (n, addr) in [(1, [10, 0, 0, 1]), (2, [10, 0, 0, 2]), (3, [203, 0, 113, 3])] {
            let peer = PeerRecord::at(node(n), String::new(), n.try_into().unwrap(), addr.into());
            desired.peers.insert(peer.node, peer);
        }
        let paths = [2, 3].map(|n| (node(n), PeerPath::Direct)).into();
        assert_eq!(path_report(&paths, &desired, node(1)), [(node(3), PeerPath::Direct)].into());
    }

    #[test]
    fn above_the_limit_unreachable_peers_come_first() {
        let mut paths: PeerPaths = (2..999).map(|n| (node(n), PeerPath::Relay(node(1)))).collect();
        paths.insert(node(999), PeerPath::Unreachable);
        let report = path_report(&paths, &Desired::default(), node(1));
        assert_eq!((report.len(), report[&node(999)]), (MAX_PEER_PATHS, PeerPath::Unreachable));
    }
}
