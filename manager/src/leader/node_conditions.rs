//! Decides which conditions are recorded for a node, so that a brief or flapping one moves no task
//! and costs no write. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::Instant;
use weft_proto::NodeId;
use weft_proto::object::{Node, NodeCondition, NodeState};
use weft_proto::time::Timestamp;

/// How long a condition that the managers infer must last: longer than a restart, and than it takes
/// to notice that a node is down.
const RAISE_AFTER: Duration = Duration::from_secs(30);
/// How long a condition must be gone. It also gives a new leader time to hear from the agents.
const CLEAR_AFTER: Duration = Duration::from_secs(15);

/// Remembers since when what is observed has differed from what is recorded.
#[derive(Debug, Default)]
pub(super) struct ConditionTimers(BTreeMap<NodeId, BTreeMap<NodeCondition, Instant>>);

impl ConditionTimers {
    /// Returns the conditions that `node` is to have. `observed` counts only while it is ready.
    pub(super) fn next(
        &mut self,
        node: &Node,
        observed: &BTreeSet<NodeCondition>,
        now: Instant,
        at: Timestamp,
    ) -> BTreeMap<NodeCondition, Timestamp> {
        let (mut next, timers) = (node.status.conditions.clone(), self.0.remove(&node.id));
        if node.status.state != NodeState::Ready {
            // Nobody can tell whether the others are over.
            if node.certificate.as_ref().is_some_and(|last| last.not_after < at) {
                next.entry(NodeCondition::CertificateExpired).or_insert(at);
            }
            return next;
        }
        next.remove(&NodeCondition::CertificateExpired);
        let recorded = next.keys().copied().collect();
        for &condition in observed.symmetric_difference(&recorded) {
            let since = timers.as_ref().and_then(|it| it.get(&condition)).copied().unwrap_or(now);
            // Kept until the state shows the change, which may not be committed.
            self.0.entry(node.id).or_default().insert(condition, since);
            let lasted = now.saturating_duration_since(since);
            let is_certain = condition.is_reported_by_node()
                || matches!(
                    condition,
                    NodeCondition::DuplicateIdentity | NodeCondition::StartsFailing
                );
            if !observed.contains(&condition) && lasted >= CLEAR_AFTER {
                next.remove(&condition);
            } else if observed.contains(&condition) && (is_certain || lasted >= RAISE_AFTER) {
                next.insert(condition, at);
            }
        }
        next
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use NodeCondition::{CertificateExpired, DiskFull, Isolated};
    use weft_core::fixture::node;
    use weft_proto::object::{Fingerprint, NodeCertificate};

    /// Observes a condition in the seconds that `is_observed` picks, and returns those in which the
    /// record changes.
    fn changes(condition: NodeCondition, is_observed: fn(u64) -> bool) -> Vec<u64> {
        let (mut node, mut timers, start) = (node(1), ConditionTimers::default(), Instant::now());
        let mut changes = |second: &u64| {
            let observed = is_observed(*second).then_some(condition).into_iter().collect();
            let now = start + Duration::from_secs(*second);
            let next = timers.next(&node, &observed, now, Timestamp::default());
            std::mem::replace(&mut node.status.conditions, next.clone()) != next
        };
        (0..200).filter(&mut changes).collect()
    }

    #[test]
    fn a_flapping_condition_changes_the_record_at_most_once_in_each_direction() {
        assert_eq!(changes(DiskFull, |second| second < 100 && second % 10 == 0), [0, 106]);
        assert_eq!(changes(Isolated, |second| second % 20 != 0), [0; 0]);
        assert_eq!(changes(Isolated, |second| second < 60), [30, 75]);
    }

    #[test]
    fn a_node_that_is_down_keeps_its_conditions_and_shows_an_expired_certificate() {
        let (mut node, mut timers, now) = (node(1), ConditionTimers::default(), Instant::now());
        let [before, not_after, after] = [1, 2, 3].map(Timestamp::from_millis);
        let issuer = Fingerprint::from_bytes([0; 32]);
        node.certificate = Some(NodeCertificate { issuer, trusted: Vec::new(), not_after });
        node.status.conditions.insert(DiskFull, before);
        let mut next = |node: &Node, at| {
            Vec::from_iter(timers.next(node, &BTreeSet::new(), now, at).into_keys())
        };
        assert_eq!(next(&node, after), [DiskFull]);
        node.status.state = NodeState::Down;
        assert_eq!(next(&node, before), [DiskFull]);
        assert_eq!(next(&node, after), [DiskFull, CertificateExpired]);
    }
}
