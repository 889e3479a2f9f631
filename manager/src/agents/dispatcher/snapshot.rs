//! Keeps the parts of snapshots that many nodes have in common: each is encoded when a session
//! first needs it, and stays until a change touches it.

use crate::agents::dispatcher::assignment::{CommonAssignments, of_network};
use crate::agents::dispatcher::delta::AssignmentDelta;
use crate::agents::dispatcher::encoded::upserts;
use crate::store::View;
use bytes::Bytes;
use rpds::RedBlackTreeMapSync;
use std::sync::{Arc, OnceLock};
use weft_proto::NetworkId;

/// A state, and the shared parts of its snapshots. States in which a part is equal share its cell.
#[derive(Clone, Debug)]
pub(super) struct SnapshotParts {
    pub(super) view: View,
    common: Arc<OnceLock<CommonAssignments>>,
    networks: RedBlackTreeMapSync<NetworkId, Arc<OnceLock<Bytes>>>,
}

impl SnapshotParts {
    pub(super) fn of(view: View) -> SnapshotParts {
        let networks = view.networks().map(|network| (network.id, Arc::default())).collect();
        SnapshotParts { view, common: Arc::default(), networks }
    }

    /// Returns the parts of the state that `delta` leads to.
    pub(super) fn after(&self, delta: &AssignmentDelta, view: View) -> SnapshotParts {
        let mut next = SnapshotParts { view, ..self.clone() };
        if !delta.common.is_empty() || !delta.routes.is_empty() {
            next.common = Arc::default();
        }
        for id in delta.networks.keys() {
            match next.view.network(*id) {
                Some(_) => next.networks.insert_mut(*id, Arc::default()),
                None => _ = next.networks.remove_mut(id),
            }
        }
        next
    }

    /// Returns the assignments of all nodes, and those of the nodes that route HTTP requests.
    pub(super) fn common(&self) -> &CommonAssignments {
        self.common.get_or_init(|| CommonAssignments::of(&self.view))
    }

    /// Returns a network with its endpoints and services.
    pub(super) fn network(&self, id: NetworkId) -> Bytes {
        let encode = || upserts(of_network(&self.view, id));
        self.networks.get(&id).map_or_else(encode, |cell| cell.get_or_init(encode).clone())
    }
}
