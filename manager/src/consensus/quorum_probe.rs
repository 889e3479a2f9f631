//! Checks whether a majority of the voters is reachable, while there is no leader to report it.

use futures::future::join_all;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};
use weft_raft::{Member, RaftStatus};

/// Time within which a majority must respond. It spans several elections, and users still get an
/// error within two seconds.
const QUORUM_TIMEOUT: Duration = Duration::from_millis(1_500);
/// Minimum timeout of a probe, even when `QUORUM_TIMEOUT` has nearly expired.
const MIN_PROBE_TIMEOUT: Duration = Duration::from_millis(500);
/// Delay before the first probe, and between probes after `QUORUM_TIMEOUT`. Most requests finish sooner.
pub(super) const PAUSE: Duration = Duration::from_millis(200);

/// Members with a vote.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Voters {
    /// All but this one.
    pub(super) others: Vec<Member>,
    /// Whether this member is a voter.
    pub(super) own: bool,
}

impl From<&RaftStatus> for Voters {
    fn from(status: &RaftStatus) -> Self {
        let votes = |member: &&Member| status.voters.contains(&member.raft_id);
        let others = status.members.values().filter(votes);
        let me = status.me.raft_id;
        Voters {
            others: others.filter(|member| member.raft_id != me).copied().collect(),
            own: status.voters.contains(&me),
        }
    }
}

/// Returns the members that respond within `max_wait`.
pub(super) async fn answering<F>(
    members: &[Member],
    responses: impl Fn(Member) -> F,
    max_wait: Duration,
) -> Vec<Member>
where
    F: Future<Output = bool>,
{
    let requested = members.iter().map(|member| {
        let response = timeout(max_wait, responses(*member));
        async move { (*member, response.await == Ok(true)) }
    });
    join_all(requested).await.into_iter().filter_map(|(member, up)| up.then_some(member)).collect()
}

/// Resolves when too few voters respond to elect a leader, with a message that gives their number.
/// The request that waits for one has `started` then.
pub(super) async fn quorum_lost<F>(
    started: Instant,
    voters: impl Fn() -> Voters,
    responses: impl Fn(Member) -> F,
) -> String
where
    F: Future<Output = bool>,
{
    let mut pause = PAUSE.saturating_sub(started.elapsed());
    loop {
        sleep(pause).await;
        let Voters { others, own } = voters();
        let left = QUORUM_TIMEOUT.saturating_sub(started.elapsed());
        let up = answering(&others, &responses, left.max(MIN_PROBE_TIMEOUT)).await;
        let (all, up) = (others.len() + usize::from(own), up.len() + usize::from(own));
        let needed = all / 2 + 1;
        // Before it belongs to a cluster, a member knows no voters.
        if all > 0 && up < needed && started.elapsed() >= QUORUM_TIMEOUT {
            return format!("{up}/{all} managers are reachable, and {needed} are needed");
        }
        // Probing again before then would not change the outcome.
        pause = QUORUM_TIMEOUT.saturating_sub(started.elapsed()).max(PAUSE);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::cell::Cell;
    use std::future::pending;
    use weft_proto::NodeId;
    use weft_raft::RaftId;

    /// How another manager reacts to a probe.
    #[derive(Clone, Copy, Debug)]
    enum Other {
        Answers,
        Refuses,
        Silent,
    }

    /// Returns the message, the milliseconds until it was produced, and the number of probes per
    /// member; `None` if the quorum is not reported lost.
    async fn lost(others: &[Other]) -> Option<(String, u128, usize)> {
        let requested = Cell::new(0);
        let member = |id: usize| Member {
            raft_id: RaftId(u64::try_from(id).unwrap()),
            node_id: NodeId::from_entropy(1),
            addr: "192.0.2.1:2377".parse().unwrap(),
        };
        let voters = || Voters { others: (0..others.len()).map(member).collect(), own: true };
        let responses = |member: Member| {
            let other = others[usize::try_from(member.raft_id.0).unwrap()];
            requested.set(requested.get() + 1);
            async move {
                match other {
                    Other::Answers => true,
                    Other::Refuses => false,
                    Other::Silent => pending().await,
                }
            }
        };
        let started = Instant::now();
        let lost =
            timeout(Duration::from_secs(60), quorum_lost(Instant::now(), voters, responses)).await;
        Some((lost.ok()?, started.elapsed().as_millis(), requested.get() / others.len()))
    }

    #[tokio::test(start_paused = true)]
    async fn lost_quorum_is_reported_within_two_seconds() {
        use Other::*;
        for others in [[Refuses, Refuses], [Silent, Silent], [Silent, Refuses]] {
            let (received, after, questions) = lost(&others).await.unwrap();
            assert_eq!(received, "1/3 managers are reachable, and 2 are needed");
            assert!((1_500..2_000).contains(&after), "{others:?}: {after} ms");
            assert!(questions <= 2, "{others:?}: {questions} questions");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn member_without_known_voters_reports_no_lost_quorum() {
        let nobody = || Voters { others: Vec::new(), own: false };
        let lost = quorum_lost(Instant::now(), nobody, |_| pending());
        timeout(Duration::from_secs(60), lost).await.unwrap_err();
    }

    #[tokio::test(start_paused = true)]
    async fn an_election_is_waited_for_while_a_majority_is_up() {
        use Other::*;
        for others in [&[][..], &[Answers, Silent], &[Answers, Refuses, Answers, Silent]] {
            assert_eq!(lost(others).await, None, "{others:?}");
        }
    }
}
