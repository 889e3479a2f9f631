//! Writes the Raft metrics of a manager. Pure, except for the leader change counter.

use tokio::sync::watch;
use tokio::time::Instant;
use weft_core::store::State;
use weft_proto::metrics::{Counter, Kind, Page};
use weft_proto::quorum::Margin;
use weft_proto::wire::ManagerMember;
use weft_raft::{RaftId, RaftStatus};

/// Counts new leaders for as long as it is polled.
pub(crate) async fn count_leaders(mut status: watch::Receiver<RaftStatus>, leaders: Counter) {
    let mut known = None;
    loop {
        let now = leader(&status.borrow_and_update());
        if now.is_some() && now != known {
            leaders.increment();
            known = now;
        }
        if status.changed().await.is_err() {
            return;
        }
    }
}

/// The leader, and the term in which it was elected.
fn leader(status: &RaftStatus) -> Option<(u64, RaftId)> {
    Some((status.term, status.leader?.raft_id))
}

pub(super) fn write(
    page: &mut Page,
    status: &RaftStatus,
    members: &[ManagerMember],
    state: &State,
    now: Instant,
) {
    let margin = Margin::of(members);
    let gauges = [
        (
            "weft_raft_is_leader",
            "Whether this manager is the leader, confirmed by a majority.",
            u64::from(status.holds_lease(now)),
        ),
        (
            "weft_raft_has_leader",
            "Whether this manager knows a working leader.",
            u64::from(members.iter().any(|member| member.leader)),
        ),
        ("weft_raft_term", "Term, which each election increases.", status.term),
        ("weft_raft_log_index", "Index of the last entry in this manager's log.", status.last_log),
        (
            "weft_raft_commit_index",
            "Index of the last committed entry that this manager knows.",
            status.committed,
        ),
        (
            "weft_raft_applied_index",
            "Index of the last entry that this manager has applied.",
            status.last_applied,
        ),
        ("weft_raft_voters", "Managers with a vote.", count(margin.voters)),
        (
            "weft_raft_voters_reachable",
            "Voting managers that are reachable, as far as this one knows.",
            count(margin.answering),
        ),
    ];
    for (name, help, value) in gauges {
        page.single(Kind::Gauge, name, help, value);
    }
    let hostname = |id: &str| {
        let node = id.parse().ok().and_then(|id| state.node(id));
        node.map_or("", |node| node.description.hostname.as_str())
    };
    let mut reachable = page.family(
        Kind::Gauge,
        "weft_manager_up",
        "Whether a manager is reachable, as far as this one knows.",
    );
    for member in members {
        let id = member.node_id.as_str();
        reachable.sample(&[("manager", hostname(id)), ("manager_id", id)], member.reachable);
    }
    let mut lag = page.family(
        Kind::Gauge,
        "weft_raft_follower_lag_entries",
        "Entries of the log that another manager has not written yet; only the leader knows.",
    );
    for (id, follower) in status.followers.iter().filter(|_| status.is_leader) {
        let behind = status.last_log.saturating_sub(follower.matched.unwrap_or_default());
        if let Some(member) = status.members.get(id) {
            let id = member.node_id.as_str();
            lag.sample(&[("manager", hostname(id)), ("manager_id", id)], behind);
        }
    }
}

fn count(number: usize) -> u64 {
    u64::try_from(number).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;
    use std::time::Duration;
    use weft_core::fixture;
    use weft_raft::{Follower, Member};

    fn member(n: u16) -> Member {
        Member {
            raft_id: RaftId(n.into()),
            node_id: fixture::node(n).id,
            addr: ([192, 0, 2, 1], 2377).into(),
        }
    }

    /// The first of two members, with this term and leader.
    fn status(term: u64, leader: Option<Member>, now: Instant) -> RaftStatus {
        let follower = Follower { matched: Some(7), last_ack: Some(now) };
        RaftStatus {
            leader,
            is_leader: true,
            term,
            last_applied: 8,
            committed: 9,
            last_log: 10,
            voters: [1, 2].map(RaftId).into(),
            members: [1, 2].map(|n| (RaftId(n.into()), member(n))).into(),
            quorum_acked: Some(now),
            followers: BTreeMap::from([(RaftId(2), follower)]),
            ..RaftStatus::initial(member(1), Duration::from_secs(1))
        }
    }

    #[test]
    fn leader_reports_reachability_and_lag() {
        let now = Instant::now();
        let responses = |n: u16| ManagerMember {
            node_id: fixture::node(n).id.to_string(),
            voter: true,
            leader: n == 1,
            reachable: n == 1,
            ..ManagerMember::default()
        };
        let state = fixture::state(vec![fixture::node(1).into(), fixture::node(2).into()]);
        let status = status(3, Some(member(1)), now);
        let mut page = Page::default();
        write(&mut page, &status, &[responses(1), responses(2)], &state, now);
        let text = page.into_text();
        let id = member(2).node_id;
        let other = format!("{{manager=\"n2\",manager_id=\"{id}\"}}");
        for line in [
            "weft_raft_is_leader 1".to_owned(),
            "weft_raft_has_leader 1".to_owned(),
            "weft_raft_voters 2".to_owned(),
            "weft_raft_voters_reachable 1".to_owned(),
            format!("weft_manager_up{other} 0"),
            format!("weft_raft_follower_lag_entries{other} 3"),
        ] {
            assert!(text.lines().any(|found| found == line), "{line}: {text}");
        }
    }

    #[tokio::test]
    async fn a_leader_counts_once_for_each_of_its_terms() {
        let (now, leaders) = (Instant::now(), Counter::default());
        let (seen, receiver) = watch::channel(status(1, None, now));
        let counting = tokio::spawn(count_leaders(receiver, leaders.clone()));
        for (term, leader) in [(2, Some(1)), (2, None), (2, Some(1)), (3, Some(2))] {
            seen.send_replace(status(term, leader.map(member), now));
            // The counter runs as a task on the same thread.
            tokio::task::yield_now().await;
        }
        drop(seen);
        counting.await.unwrap();
        assert_eq!(leaders.get(), 2);
    }
}
