//! Knows the other addresses of managers behind NAT. Many routers do not forward a connection to a
//! public address that comes from the inside (hairpinning), so neighbours need the private one.

use crate::node::node_file::NodeFile;
use crate::node::paths::Paths;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use weft_desired::{Desired, DesiredView};
use weft_pki::{Alternative, LiveCredentials};
use weft_proto::NodeId;

/// Makes connections with these credentials try all addresses of a manager. The worker starts with
/// its saved assignments, so this needs no quorum.
pub(super) fn install(live: &LiveCredentials, file: NodeFile, assignments: DesiredView) {
    let me = live.current().identity().node;
    live.set_address_book(Arc::new(move |advertised| {
        alternatives(advertised, me, &file, assignments.current().as_deref())
    }));
}

/// Like [`install`], outside of the daemon, where only the node file is readable.
pub(crate) fn install_address_book(live: &LiveCredentials, paths: &Paths) {
    if let Ok(Some(mut file)) = NodeFile::load(&paths.node_file()) {
        // One manager would answer for all of them.
        if file.manager_aliases.len() > 1 {
            file.manager_aliases.clear();
        }
        install(live, file, DesiredView::default());
    }
}

/// Returns the aliases of a node that has joined through `dialed`. The response does not say which
/// of the managers answered, so each gets the alias: certificates and keys tell them apart.
pub(super) fn aliases(
    advertised: &[SocketAddr],
    dialed: SocketAddr,
) -> BTreeMap<SocketAddr, SocketAddr> {
    if advertised.contains(&dialed) {
        return BTreeMap::new();
    }
    advertised.iter().map(|addr| (*addr, dialed)).collect()
}

fn alternatives(
    advertised: SocketAddr,
    me: NodeId,
    file: &NodeFile,
    desired: Option<&Desired>,
) -> Vec<Alternative> {
    let private = |node, ip| Alternative {
        addr: SocketAddr::new(ip, advertised.port()),
        node: Some(node),
        is_preferred: true,
    };
    let mut found = Vec::new();
    // From the file, since a new manager gets its first assignments from itself.
    if file.is_external && file.raft_id.is_some() && file.advertise_addr == advertised {
        found.push(private(me, file.data_addr));
    }
    let mut peers = desired.into_iter().flat_map(|desired| desired.peers.values());
    let manager = peers.find(|peer| peer.node != me && peer.control_addr == Some(advertised));
    if let Some(manager) = manager.filter(|manager| manager.external.public.is_some()) {
        found.push(private(manager.node, manager.data_addr));
    }
    if let Some(addr) = file.manager_aliases.get(&advertised).copied()
        && found.iter().all(|known| known.addr != addr)
    {
        let node = manager.map(|manager| manager.node);
        found.push(Alternative { addr, node, is_preferred: false });
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_proto::assignment::PeerRecord;
    use weft_proto::fixture::{node, node_id};

    fn addr(text: &str) -> SocketAddr {
        text.parse().unwrap()
    }

    fn file() -> NodeFile {
        NodeFile::of(addr("203.0.113.9:2377"), [10, 0, 0, 9].into())
    }

    /// Node 1 is a manager at 10.0.0.1.
    fn desired(advertised: SocketAddr) -> Desired {
        let own = [10, 0, 0, 1].into();
        let mut peer = PeerRecord::at(node_id(1), "n1".to_owned(), node(1).number, own);
        peer.control_addr = Some(advertised);
        peer.external.public = Some(advertised.ip()).filter(|public| *public != own);
        Desired { peers: [(peer.node, peer)].into_iter().collect(), ..Desired::default() }
    }

    #[test]
    fn only_a_manager_with_a_public_address_is_also_tried_at_its_own() {
        let found = |at| alternatives(at, node_id(9), &file(), Some(&desired(at)));
        let own = addr("10.0.0.1:2400");
        let expected = Alternative { addr: own, node: Some(node_id(1)), is_preferred: true };
        assert_eq!(found(addr("203.0.113.1:2400")), [expected]);
        assert!(found(own).is_empty());
    }

    #[test]
    fn a_manager_reaches_itself_at_its_own_address_before_it_has_assignments() {
        let file = NodeFile { is_external: true, raft_id: Some(1), ..file() };
        let found = alternatives(file.advertise_addr, node_id(9), &file, None);
        let own = addr("10.0.0.9:2377");
        assert_eq!(found, [Alternative { addr: own, node: Some(node_id(9)), is_preferred: true }]);
    }

    #[test]
    fn the_address_of_the_join_is_kept_and_must_be_the_right_manager_once_that_is_known() {
        let (advertised, dialed) = (addr("10.0.0.1:2377"), addr("203.0.113.1:2377"));
        assert!(aliases(&[advertised, dialed], dialed).is_empty());
        let file = NodeFile { manager_aliases: aliases(&[advertised], dialed), ..file() };
        let alias = |node| [Alternative { addr: dialed, node, is_preferred: false }];
        assert_eq!(alternatives(advertised, node_id(9), &file, None), alias(None));
        let found = alternatives(advertised, node_id(9), &file, Some(&desired(advertised)));
        assert_eq!(found, alias(Some(node_id(1))));
    }
}
