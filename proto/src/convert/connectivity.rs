//! Converts external addresses and the paths between nodes. Reading accepts everything, and drops
//! what is invalid or unknown: these are reports, and a newer release may have other kinds.

use crate::convert::field;
use crate::object::{ExternalAddrs, MAX_PEER_PATHS, PeerPath, PeerPaths};
use crate::wire;
use crate::wire::peer_path::Kind;

pub(super) fn wire_external(external: ExternalAddrs) -> Option<wire::ExternalAddrs> {
    (!external.is_empty()).then(|| wire::ExternalAddrs {
        public: field::shown_or_empty(external.public),
        observed: field::shown_or_empty(external.observed),
    })
}

pub(super) fn read_external(wire: Option<wire::ExternalAddrs>) -> ExternalAddrs {
    let wire = wire.unwrap_or_default();
    ExternalAddrs { public: wire.public.parse().ok(), observed: wire.observed.parse().ok() }
}

pub(super) fn wire_paths(paths: &PeerPaths) -> Vec<wire::PeerPath> {
    let kind = |path: &PeerPath| match path {
        PeerPath::Direct => Kind::Direct(true),
        PeerPath::Nat(addr) => Kind::Nat(addr.to_string()),
        PeerPath::Relay(manager) => Kind::Relay(manager.to_string()),
        PeerPath::Unreachable => Kind::Unreachable(true),
    };
    paths
        .iter()
        .map(|(node, path)| wire::PeerPath { node_id: node.to_string(), kind: Some(kind(path)) })
        .collect()
}

pub(super) fn read_paths(wire: Vec<wire::PeerPath>) -> PeerPaths {
    let read = |wire: wire::PeerPath| {
        let path = match wire.kind? {
            Kind::Direct(_) => PeerPath::Direct,
            Kind::Nat(addr) => PeerPath::Nat(addr.parse().ok()?),
            Kind::Relay(manager) => PeerPath::Relay(manager.parse().ok()?),
            Kind::Unreachable(_) => PeerPath::Unreachable,
        };
        Some((wire.node_id.parse().ok()?, path))
    };
    wire.into_iter().filter_map(read).take(MAX_PEER_PATHS).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::NodeId;

    #[test]
    fn paths_round_trip_and_unknown_ones_are_dropped() {
        let node = |n: u128| NodeId::from_entropy(n);
        let paths = PeerPaths::from([
            (node(1), PeerPath::Direct),
            (node(2), PeerPath::Nat([203, 0, 113, 2].into())),
            (node(3), PeerPath::Relay(node(1))),
            (node(4), PeerPath::Unreachable),
        ]);
        let mut wire = wire_paths(&paths);
        wire.push(wire::PeerPath { node_id: node(5).to_string(), kind: None });
        assert_eq!(read_paths(wire), paths);
    }

    #[test]
    fn external_addresses_round_trip() {
        let (public, observed) = (Some([203, 0, 113, 1].into()), Some([203, 0, 113, 2].into()));
        for external in [ExternalAddrs::default(), ExternalAddrs { public, observed }] {
            assert_eq!(read_external(wire_external(external)), external);
        }
    }
}
