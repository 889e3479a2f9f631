//! Finds the nodes that respond, but whose kernels stay at an old revision. Agents of every release
//! also apply the revisions that do not concern them, so none has to report its fault. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::Instant;
use weft_core::membership::recovery_check;
use weft_core::store::State;
use weft_proto::NodeId;
use weft_proto::object::NodeCondition;

/// How long a node may stay at a revision while there is a newer one: several heartbeats, and less than
/// a new leader has to confirm the condition. That is recorded only after a further delay.
const BEHIND_FOR: Duration = Duration::from_secs(10);

/// The revision of each node that is behind the state, and since when it has been behind with that one.
#[derive(Debug, Default)]
pub(super) struct StuckRevisions(BTreeMap<NodeId, (u64, Instant)>);

impl StuckRevisions {
    /// Returns the nodes that are stuck. `applied` has the revisions of those that respond.
    pub(super) fn find(
        &mut self,
        state: &State,
        applied: &[(NodeId, u64)],
        now: Instant,
    ) -> BTreeSet<NodeId> {
        let before = std::mem::take(&mut self.0);
        let mut stuck = BTreeSet::new();
        for &(node, revision) in applied {
            // It gets no assignments until it may follow a recovered state.
            let is_held =
                || recovery_check::is_on_hold(state) || recovery_check::holds(state, node);
            if revision >= state.revision() || is_held() {
                continue;
            }
            let unmoved = before.get(&node).filter(|(known, _)| *known == revision);
            let since = unmoved.map_or(now, |(_, since)| *since);
            self.0.insert(node, (revision, since));
            if now.saturating_duration_since(since) >= BEHIND_FOR {
                stuck.insert(node);
            }
        }
        stuck
    }
}

/// Returns the nodes that have applied the revision that records their condition. That must end at once:
/// releases do not wait for such a node, and would take its usual short delay for a failure.
pub(super) fn recovered(state: &State, applied: &[(NodeId, u64)]) -> BTreeSet<NodeId> {
    let has_recovered = |(id, revision): &&(NodeId, u64)| {
        state
            .node(*id)
            .is_some_and(|it| it.has(NodeCondition::OutOfSync) && *revision >= it.meta.version)
    };
    applied.iter().filter(has_recovered).map(|(id, _)| *id).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::leader::liveness::Liveness;
    use weft_core::fixture::{after, node, state};
    use weft_proto::command::Change;
    use weft_proto::time::Timestamp;
    use weft_proto::wire;

    #[test]
    fn a_node_is_stuck_only_if_it_responds_and_stays_at_an_old_revision() {
        let first = state(vec![node(1).into(), node(2).into(), node(3).into()]);
        let second = after(&first, Timestamp::default(), vec![Change::create(node(4))]);
        let [current, slow, stuck, silent] = [1, 2, 3, 4].map(|n| node(n).id);
        let (mut revisions, start) = (StuckRevisions::default(), Instant::now());

        let applied = [(current, second.revision()), (slow, 0), (stuck, 0), (silent, 0)];
        assert_eq!(revisions.find(&second, &applied, start), BTreeSet::new());
        let applied = [(current, second.revision()), (slow, first.revision()), (stuck, 0)];
        assert_eq!(revisions.find(&second, &applied, start + BEHIND_FOR), BTreeSet::from([stuck]));
    }

    #[test]
    fn the_condition_ends_as_soon_as_the_node_applies_changes_again() {
        let mut marked = node(1);
        marked.status.conditions.insert(NodeCondition::OutOfSync, Timestamp::default());
        let state = state(vec![marked.into()]);
        let changes = |applied_revision| {
            let (liveness, now) = (Liveness::default(), Instant::now());
            let node_id = node(1).id.to_string();
            liveness.heard(&[wire::Heard { node_id, applied_revision, ..Default::default() }], now);
            liveness.plan_conditions(&state, &BTreeSet::new(), now, Timestamp::default())
        };
        assert_eq!(changes(0), []);
        let later = after(&state, Timestamp::default(), changes(state.revision()));
        assert!(!later.node(node(1).id).unwrap().has(NodeCondition::OutOfSync));
    }
}
