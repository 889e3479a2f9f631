//! Disconnects removed nodes and rejects their certificates, which would be valid for another day.

use crate::store::Store;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;
use weft_core::store::State;
use weft_pki::{LiveCredentials, NodeIdentity};
use weft_proto::{ClusterId, NodeId, Role};
use weft_raft::{RaftNode, RaftStatus};

/// Shortest interval between two checks. Together with [`GRACE`] and the replication delay, every
/// manager that follows the log rejects a removed node within a second.
const PERIOD: Duration = Duration::from_millis(100);
/// Delay before a removed node is cut off: until then it may receive the response to its own
/// departure, or the message that it was removed.
const GRACE: Duration = Duration::from_millis(400);

/// Rejects the nodes that have a tombstone, until `stop`.
pub(super) async fn follow(
    store: Arc<Store>,
    raft: RaftNode,
    cluster: ClusterId,
    live: Arc<LiveCredentials>,
    stop: CancellationToken,
) {
    let (mut views, mut status) = (store.subscribe(), raft.status());
    let mut refused = Refused::default();
    let work = async {
        loop {
            let view = views.borrow_and_update().clone();
            let members = raft_members(&status.borrow_and_update());
            if refused.update(&view, &members, Instant::now()) {
                live.set_revoked(refused.identities(cluster));
            }
            drop(view);
            sleep(PERIOD).await;
            if !refused.is_in_grace() {
                // `store` and `raft` own the senders, so neither wait can fail.
                tokio::select! {
                    _ = views.changed() => {}
                    _ = status.changed() => {}
                }
            }
        }
    };
    stop.run_until_cancelled(work).await;
}

/// Returns the members of the Raft group. A removed manager must stay connected until the others
/// have agreed on the new membership, which may need its vote.
fn raft_members(status: &RaftStatus) -> BTreeSet<NodeId> {
    status.members.values().map(|member| member.node_id).collect()
}

/// Tracks the rejected nodes. Pure.
#[derive(Debug, Default)]
struct Refused {
    /// First time that each was found missing.
    missed: BTreeMap<NodeId, Instant>,
    nodes: BTreeSet<NodeId>,
}

impl Refused {
    /// Updates the rejected nodes; returns true if they changed.
    fn update(&mut self, state: &State, members: &BTreeSet<NodeId>, now: Instant) -> bool {
        let removed = state.removed_nodes().map(|node| node.id).filter(|id| !members.contains(id));
        let before = std::mem::take(&mut self.missed);
        let since = |id| (id, before.get(&id).copied().unwrap_or(now));
        self.missed = removed.map(since).collect();
        let refused: BTreeSet<NodeId> = self
            .missed
            .iter()
            .filter(|(_, since)| now.saturating_duration_since(**since) >= GRACE)
            .map(|(id, _)| *id)
            .collect();
        if refused == self.nodes {
            return false;
        }
        for id in refused.difference(&self.nodes) {
            tracing::info!(node = %id, "a removed node is refused from now on");
        }
        self.nodes = refused;
        true
    }

    /// Returns true while a removed node is not rejected yet.
    fn is_in_grace(&self) -> bool {
        self.missed.len() > self.nodes.len()
    }

    /// Returns the identities of the rejected nodes in both roles: a manager may have been a
    /// worker.
    fn identities(&self, cluster: ClusterId) -> impl Iterator<Item = NodeIdentity> {
        self.nodes.iter().flat_map(move |node| {
            [Role::Worker, Role::Manager].map(|role| NodeIdentity { cluster, role, node: *node })
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::consensus::propose::fake::FakeProposer;
    use weft_core::fixture::{node, node_id};
    use weft_proto::command::Change;
    use weft_proto::object::Node;

    /// A state, the rejected nodes, and a clock.
    struct Watch {
        fake: FakeProposer,
        refused: Refused,
        begin: Instant,
    }

    impl Watch {
        fn of(nodes: &[u16]) -> Watch {
            let objects = nodes.iter().map(|n| node(*n).into()).collect();
            let mut watch = Watch {
                fake: FakeProposer::new(objects),
                refused: Refused::default(),
                begin: Instant::now(),
            };
            assert!(!watch.update(0, &[1]));
            watch
        }

        /// Updates at this many milliseconds after the start.
        fn update(&mut self, millis: u64, members: &[u16]) -> bool {
            let members = members.iter().map(|n| node_id(u128::from(*n))).collect();
            let now = self.begin + Duration::from_millis(millis);
            self.refused.update(&self.fake.view(), &members, now)
        }

        fn remove(&self, n: u16) {
            let id = node_id(u128::from(n));
            let node = Node::clone(self.fake.view().node(id).unwrap());
            self.fake.write(vec![Change::remove(node)]);
        }

        fn refuses(&self) -> Vec<NodeIdentity> {
            let cluster = ClusterId::from_entropy(1);
            self.refused.identities(cluster).collect()
        }
    }

    #[tokio::test]
    async fn a_removed_node_is_refused_in_both_roles_after_the_grace() {
        let mut watch = Watch::of(&[1, 2]);
        watch.remove(2);
        assert!(!watch.update(100, &[1]));
        assert!(!watch.update(499, &[1]));
        assert!(watch.refuses().is_empty());
        assert!(watch.refused.is_in_grace());
        assert!(watch.update(500, &[1]));
        assert!(!watch.refused.is_in_grace());
        let all = watch.refuses();
        let roles = all.iter().map(|identity| identity.role);
        assert_eq!(roles.collect::<Vec<_>>(), [Role::Worker, Role::Manager]);
        assert!(all.iter().all(|identity| identity.node == node_id(2)));
        assert!(!watch.update(600, &[1]), "nothing new");
    }

    #[tokio::test]
    async fn removed_manager_is_accepted_until_it_has_left_the_raft_group() {
        let mut watch = Watch::of(&[1, 2]);
        watch.remove(2);
        for look in 1..50 {
            assert!(!watch.update(look * 100, &[1, 2]));
        }
        assert!(!watch.update(5_000, &[1]));
        assert!(watch.update(5_400, &[1]));
    }

    #[tokio::test]
    async fn node_that_exists_again_is_accepted() {
        let mut watch = Watch::of(&[1, 2]);
        watch.remove(2);
        watch.update(100, &[1]);
        watch.update(500, &[1]);
        watch.fake.write(vec![Change::create(node(2))]);
        assert!(watch.update(600, &[1]));
        assert!(watch.refuses().is_empty());
    }

    #[tokio::test]
    async fn a_removal_that_came_in_a_snapshot_is_known_as_well() {
        let mut watch = Watch::of(&[1, 2]);
        watch.remove(2);
        let state = State::from_snapshot(watch.fake.view().to_snapshot());
        let (mut fresh, members) = (Refused::default(), BTreeSet::from([node_id(1)]));
        fresh.update(&state, &members, watch.begin);
        assert!(fresh.update(&state, &members, watch.begin + GRACE));
        watch.refused = fresh;
        assert_eq!(watch.refuses().len(), 2);
    }
}
