//! Lets the next entry carry the commit index, if it follows at once. openraft sends a message of
//! its own for each commit, which doubles the messages for a series of writes.

use crate::transport::network::append::Input;
use futures::{StreamExt, stream};
use std::time::Duration;
use tokio::time::timeout;

/// How long a commit waits for an entry: the shortest time that the runtime measures.
const DELAY: Duration = Duration::from_millis(1);

/// Drops the requests without entries that the next one supersedes, unless a follower `waits` for
/// commits. openraft matches replies to requests by their log IDs.
pub(super) fn piggyback(input: Input, waits: impl Fn() -> bool + Send + 'static) -> Input {
    let requests =
        stream::unfold((input.fuse().enumerate(), waits), |(mut input, waits)| async move {
            let (number, mut request) = input.next().await?;
            // The first one may be a probe.
            if number > 0
                && request.entries.is_empty()
                && !waits()
                && let Ok(Some((_, next))) = timeout(DELAY, input.next()).await
            {
                request = next;
            }
            Some((request, (input, waits)))
        });
    Box::pin(requests)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::RaftId;
    use crate::types::{LeaderId, LogId, Vote};
    use openraft::raft::AppendEntriesRequest;

    #[tokio::test(start_paused = true)]
    async fn a_commit_is_dropped_only_for_a_later_one_that_nobody_waits_for() {
        for (waits, expected) in [(false, vec![1, 3, 4]), (true, vec![1, 2, 3, 4])] {
            let commits = (1..=4).map(|index| AppendEntriesRequest {
                vote: Vote::new_committed(1, RaftId(1)),
                prev_log_id: None,
                entries: Vec::new(),
                leader_commit: Some(LogId::new(LeaderId { term: 1, node_id: RaftId(1) }, index)),
            });
            let input = Box::pin(stream::iter(commits).chain(stream::pending()));
            let sent = piggyback(input, move || waits).map(|it| it.leader_commit.unwrap().index);
            assert_eq!(sent.take(expected.len()).collect::<Vec<_>>().await, expected);
        }
    }
}
