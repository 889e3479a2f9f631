//! Finds the nodes whose clocks are wrong. Most nodes are taken to be right, since the leader's own clock
//! may be the wrong one. Pure.

use std::collections::BTreeSet;
use std::time::Duration;
use weft_proto::NodeId;
use weft_proto::time::Timestamp;

/// Difference between clocks that is worth a warning, well before certificates are rejected.
const MAX_CLOCK_SKEW: Duration = Duration::from_secs(60);

/// Returns the nodes whose clocks differ from the median. The leader's clock breaks a tie.
pub(super) fn skewed(clocks: &[(NodeId, Timestamp)], leader: Timestamp) -> BTreeSet<NodeId> {
    let tie_breaker = clocks.len().is_multiple_of(2).then_some(leader);
    let mut times = Vec::from_iter(clocks.iter().map(|(_, time)| *time).chain(tie_breaker));
    let middle = times.len() / 2;
    let (_, &mut median, _) = times.select_nth_unstable(middle);
    let differs = |time: Timestamp| time.since(median).max(median.since(time)) > MAX_CLOCK_SKEW;
    clocks.iter().filter(|(_, time)| differs(*time)).map(|(node, _)| *node).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_core::fixture::node_id;

    /// The first node is the leader.
    fn found(seconds: &[i64]) -> Vec<NodeId> {
        let time = |seconds: &i64| Timestamp::from_millis(seconds * 1000);
        let clocks = Vec::from_iter((1..).map(node_id).zip(seconds.iter().map(time)));
        Vec::from_iter(skewed(&clocks, seconds.first().map(time).unwrap_or_default()))
    }

    #[test]
    fn the_minority_is_wrong_even_if_it_is_the_leader() {
        assert_eq!(found(&[7200, 0, 1]), [node_id(1)]);
        assert_eq!(found(&[1000, 1059, 900]), [node_id(3)]);
        assert_eq!(found(&[7200, 0]), [node_id(2)]);
        assert_eq!(found(&[]), []);
    }
}
