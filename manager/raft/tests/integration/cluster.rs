//! Tests three members over real connections: writes, failures, restarts, membership changes.

use crate::fixture::{Cluster, TIMEOUT, eventually, id};
use std::time::Duration;
use tokio::time::Instant;
use tonic::Code;
use weft_proto::{ClusterId, wire};
use weft_raft::{MembershipError, ProposeError, ReadError};

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn followers_name_the_leader_and_see_what_it_writes() {
    let cluster = Cluster::steady(3, 10_000).await;
    let leader = cluster.leader().await;
    let applied = cluster.write("a", "1").await;
    assert_eq!(applied.response, applied.index.to_be_bytes());
    let follower = cluster.alive().into_iter().find(|n| *n != leader).unwrap();
    let refused = cluster.node(follower).propose(b"b=1".to_vec()).await;
    let Err(ProposeError::NotLeader { leader: Some(named) }) = refused else {
        panic!("{refused:?}");
    };
    assert_eq!(named, cluster.hosts[&leader].member);
    assert!(matches!(
        cluster.node(follower).read_index().await,
        Err(ReadError::NotLeader { leader: Some(_) })
    ));
    cluster.settle().await;
    assert_eq!(cluster.get(follower, "a").as_deref(), Some("1"));
    cluster.assert_same_everywhere();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn the_first_member_starts_elections_although_it_had_no_timer_while_alone() {
    let mut cluster = Cluster::of_one(10_000).await;
    // Several heartbeat intervals, in which it notices that it is alone.
    tokio::time::sleep(Duration::from_millis(500)).await;
    for number in [2, 3] {
        cluster.join(number).await;
    }
    cluster.settle().await;
    // Only the first member has this entry and stays, so nobody else can be elected.
    cluster.stop(3).await;
    cluster.write("a", "1").await;
    if cluster.leader().await == 1 {
        cluster.node(1).transfer_leader(id(2)).await.unwrap();
    }
    cluster.write("b", "1").await;
    cluster.kill(2);
    // The broken connection causes one early attempt, which fails without a majority.
    tokio::time::sleep(Duration::from_secs(3)).await;
    cluster.start(3).await.unwrap();
    cluster.write("c", "1").await;
    assert_eq!(cluster.leader().await, 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn killed_leaders_lose_no_acknowledged_write() {
    let mut cluster = Cluster::of_three(10_000).await;
    let mut acknowledged = Vec::new();
    for round in 0..5 {
        for i in 0..20 {
            let key = format!("{round}-{i}");
            cluster.write(&key, "x").await;
            acknowledged.push(key);
        }
        let leader = cluster.leader().await;
        cluster.kill(leader);
        let key = format!("after-{round}");
        cluster.write(&key, "x").await;
        acknowledged.push(key);
        cluster.start(leader).await.unwrap();
    }
    cluster.settle().await;
    for number in cluster.alive() {
        for key in &acknowledged {
            assert!(cluster.get(number, key).is_some(), "member {number} lost {key}");
        }
    }
    cluster.assert_same_everywhere();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_whole_cluster_restart_keeps_everything_after_the_log_was_purged() {
    let mut cluster = Cluster::of_three(40).await;
    for i in 0..200 {
        cluster.write(&format!("k{i}"), "x").await;
    }
    for number in cluster.alive() {
        let status = cluster.node(number).status();
        eventually("a purged log", || status.borrow().purged.filter(|p| *p > 40)).await;
    }
    for kill in [true, false] {
        for number in cluster.alive() {
            if kill {
                cluster.kill(number);
            } else {
                cluster.stop(number).await;
            }
        }
        for number in [1, 2, 3] {
            cluster.start(number).await.unwrap();
            let status = cluster.node(number).status();
            assert!(status.borrow().is_initialised(), "known at once");
        }
        cluster.write(&format!("after-{kill}"), "x").await;
        cluster.settle().await;
        for number in cluster.alive() {
            assert!((0..200).all(|i| cluster.get(number, &format!("k{i}")).is_some()));
        }
        cluster.assert_same_everywhere();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_learner_joins_by_snapshot_is_promoted_and_can_be_removed() {
    let mut cluster = Cluster::steady(1, 40).await;
    for i in 0..150 {
        cluster.write(&format!("k{i}"), "x").await;
    }
    let status = cluster.node(1).status();
    eventually("a purged log", || status.borrow().purged).await;
    cluster.join(2).await;
    cluster.settle().await;
    assert!((0..150).all(|i| cluster.get(2, &format!("k{i}")).is_some()));
    let joined = cluster.node(2).status();
    eventually("the snapshot at the learner", || joined.borrow().snapshot).await;
    assert!(cluster.node(1).status().borrow().voters.contains(&id(2)));

    let stranger = cluster.node(1).promote(id(9), TIMEOUT).await;
    assert_eq!(stranger, Err(MembershipError::Unknown { id: id(9) }));
    cluster.node(1).remove(id(2)).await.unwrap();
    cluster.node(1).remove(id(2)).await.unwrap();
    cluster.write("alone", "x").await;
    let last = cluster.node(1).remove(id(1)).await;
    assert_eq!(last, Err(MembershipError::LastVoter { id: id(1) }));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_leader_transfers_its_leadership_on_request() {
    let cluster = Cluster::steady(3, 10_000).await;
    let leader = cluster.leader().await;
    let term = cluster.node(leader).status().borrow().term;
    let next = cluster.alive().into_iter().find(|n| *n != leader).unwrap();
    cluster.node(leader).transfer_leader(id(next)).await.unwrap();
    assert_eq!(cluster.leader().await, next);
    cluster.write("a", "1").await;
    let stale = cluster.node(next).propose_in_term(term, b"b=1".to_vec()).await;
    assert!(matches!(stale, Err(ProposeError::NotLeader { .. })), "{stale:?}");
    let now = cluster.node(next).status().borrow().term;
    cluster.node(next).propose_in_term(now, b"c=1".to_vec()).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_leader_without_a_majority_stops_serving_and_reports_why() {
    let mut cluster = Cluster::of_three(10_000).await;
    let leader = cluster.leader().await;
    for number in cluster.alive() {
        if number != leader {
            cluster.kill(number);
        }
    }
    let status = cluster.node(leader).status();
    eventually("the office ends", || (!status.borrow().holds_lease(Instant::now())).then_some(()))
        .await;
    assert!(cluster.node(leader).read_index().await.is_err());
    let refused = cluster.node(leader).propose(b"a=1".to_vec()).await;
    assert_eq!(refused, Err(ProposeError::NotLeader { leader: None }));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_lost_majority_is_recovered_from_one_directory() {
    let mut cluster = Cluster::of_three(40).await;
    for i in 0..100 {
        cluster.write(&format!("k{i}"), "x").await;
    }
    cluster.settle().await;
    for number in [1, 2, 3] {
        cluster.stop(number).await;
    }
    weft_raft::force_new_cluster(&cluster.hosts[&3].config).unwrap();
    cluster.start(3).await.unwrap();
    assert_eq!(cluster.leader().await, 3);
    cluster.write("after", "x").await;
    assert!((0..100).all(|i| cluster.get(3, &format!("k{i}")).is_some()));
    let members = cluster.node(3).status().borrow().members.len();
    assert_eq!(members, 1);
    cluster.join(4).await;
    cluster.settle().await;
    cluster.assert_same_everywhere();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_member_that_moved_is_found_at_its_new_address() {
    let mut cluster = Cluster::steady(3, 10_000).await;
    let leader = cluster.leader().await;
    let moved = cluster.alive().into_iter().find(|n| *n != leader).unwrap();
    cluster.stop(moved).await;
    let old = cluster.hosts[&moved].member.addr;
    cluster.add_host(moved).await;
    let member = cluster.hosts[&moved].member;
    assert_ne!(member.addr, old);
    cluster.start(moved).await.unwrap();
    cluster.node(leader).update_addr(member).await.unwrap();
    cluster.write("a", "1").await;
    cluster.settle().await;
    assert_eq!(cluster.get(moved, "a").as_deref(), Some("1"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_log_of_few_large_entries_is_compacted() {
    let cluster = Cluster::of_one(10_000).await;
    let megabyte = "x".repeat((1 << 20) - 100);
    for i in 0..40 {
        cluster.write(&format!("k{i}"), &megabyte).await;
    }
    let status = cluster.node(1).status();
    let (snapshot, purged) = eventually("a snapshot, and a log without its beginning", || {
        let status = status.borrow();
        status.snapshot.zip(status.purged)
    })
    .await;
    assert!(purged <= snapshot, "{purged} {snapshot}");
    let kept = status.borrow().last_log - purged;
    assert!((10..30).contains(&kept), "{kept} of 40 entries are kept");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn calls_from_another_cluster_or_for_another_member_are_refused() {
    let cluster = Cluster::of_one(10_000).await;
    let addr = cluster.hosts[&1].member.addr;
    let mut client =
        wire::raft_client::RaftClient::connect(format!("http://{addr}")).await.unwrap();
    let request = |cluster: ClusterId, to| wire::RaftVoteRequest {
        header: Some(wire::RaftHeader {
            acknowledged: None,
            heartbeats: false,
            mark: None,
            cluster: cluster.to_string(),
            from: 2,
            to,
        }),
        vote: Some(wire::RaftVote { term: 99, node: 2, committed: false }),
        last_log_id: None,
        leadership_transfer: true,
    };
    let foreign = ClusterId::from_entropy(43);
    for wrong in [request(foreign, 1), request(cluster.id, 7)] {
        let refused = client.vote(wrong.clone()).await.unwrap_err();
        assert_eq!(refused.code(), Code::FailedPrecondition);
        let refused = client.pre_vote(wrong.clone()).await.unwrap_err();
        assert_eq!(refused.code(), Code::FailedPrecondition);
        let append = wire::RaftAppendRequest {
            header: wrong.header,
            vote: wrong.vote,
            prev_log_id: None,
            entries: Vec::new(),
            leader_commit: None,
        };
        let requests = futures::stream::iter([append]);
        let mut replies = client.append(requests).await.unwrap().into_inner();
        let refused = replies.message().await.unwrap_err();
        assert_eq!(refused.code(), Code::FailedPrecondition);
    }
    let term = cluster.node(1).status().borrow().term;
    assert!(term < 99, "a foreign vote was counted");
    cluster.write("a", "1").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_follower_whose_disk_was_rolled_back_stops_and_never_votes_again() {
    let mut cluster = Cluster::steady(3, 10_000).await;
    cluster.write("old", "1").await;
    let leader = cluster.leader().await;
    let follower = *cluster.alive().iter().find(|n| **n != leader).unwrap();
    cluster.settle().await;
    // A copy, as of a virtual machine's disk.
    cluster.stop(follower).await;
    let (dir, copy) = (cluster.host_dir(follower), cluster.host_dir(99));
    copy_all(&dir, &copy).unwrap();
    cluster.start(follower).await.unwrap();
    for i in 0..20 {
        cluster.write(&format!("new-{i}"), "1").await;
    }
    cluster.settle().await;
    assert_eq!(cluster.leader().await, leader, "the same one all the time");

    cluster.stop(follower).await;
    std::fs::remove_dir_all(&dir).unwrap();
    copy_all(&copy, &dir).unwrap();
    cluster.start(follower).await.unwrap();
    let why =
        tokio::time::timeout(TIMEOUT, cluster.node(follower).failed()).await.expect("it stops");
    assert!(why.contains("rolled back"), "{why}");
    cluster.kill(follower);
    let again = cluster.start(follower).await.unwrap_err();
    assert!(again.is_damage(), "{again:?}");
    // The others never noticed.
    cluster.write("after", "1").await;
    assert_eq!(cluster.leader().await, leader);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_disk_that_was_rolled_back_is_detected_though_every_member_was_restarted_since() {
    // With and without the commands between in a snapshot; one that followed, and one that led.
    for (snapshot_every, led) in [(10_000, true), (10, false)] {
        let mut cluster = Cluster::of_three(snapshot_every).await;
        cluster.write("old", "1").await;
        cluster.settle().await;
        let all = cluster.alive();
        for number in &all {
            cluster.stop(*number).await;
            let copy = cluster.host_dir(90 + number);
            copy_all(&cluster.host_dir(*number), &copy).unwrap();
        }
        for number in &all {
            cluster.start(*number).await.unwrap();
        }
        for i in 0..40 {
            cluster.write(&format!("new-{i}"), "1").await;
        }
        cluster.settle().await;
        let leader = cluster.leader().await;
        let is_victim = |number: &&u64| (**number == leader) == led;
        let victim = *all.iter().find(is_victim).unwrap();

        for number in &all {
            cluster.stop(*number).await;
        }
        std::fs::remove_dir_all(cluster.host_dir(victim)).unwrap();
        copy_all(&cluster.host_dir(90 + victim), &cluster.host_dir(victim)).unwrap();
        for number in &all {
            cluster.start(*number).await.unwrap();
        }
        let why =
            tokio::time::timeout(TIMEOUT, cluster.node(victim).failed()).await.expect("it stops");
        assert!(why.contains("rolled back"), "{why}");
        cluster.kill(victim);
        let again = cluster.start(victim).await.unwrap_err();
        assert!(again.is_damage(), "{again:?}");
        cluster.write("after", "1").await;
        for number in cluster.alive() {
            assert!(cluster.get(number, "new-39").is_some(), "member {number}");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_member_stops_if_a_rolled_back_one_and_a_lagging_one_have_gone_on_without_its_entries() {
    let mut cluster = Cluster::of_three(10_000).await;
    cluster.write("old", "1").await;
    cluster.settle().await;
    cluster.stop(3).await;
    let (dir, copy) = (cluster.host_dir(3), cluster.host_dir(99));
    copy_all(&dir, &copy).unwrap();
    cluster.stop(2).await;
    cluster.start(3).await.unwrap();
    for i in 0..20 {
        cluster.write(&format!("lost-{i}"), "1").await;
    }
    cluster.settle().await;
    cluster.stop(1).await;
    cluster.stop(3).await;

    std::fs::remove_dir_all(&dir).unwrap();
    copy_all(&copy, &dir).unwrap();
    // Each restart begins a term, so that their log ends up newer than that of the first member.
    for _ in 0..4 {
        cluster.start(2).await.unwrap();
        cluster.start(3).await.unwrap();
        cluster.write("forked", "1").await;
        cluster.stop(cluster.leader().await).await;
        cluster.stop(cluster.alive()[0]).await;
    }
    cluster.start(2).await.unwrap();
    cluster.start(3).await.unwrap();
    cluster.write("forked", "2").await;
    // It would tell the rolled-back member to stop.
    cluster.cut(1, true, false);
    cluster.start(1).await.unwrap();
    let why = tokio::time::timeout(TIMEOUT, cluster.node(1).failed()).await.expect("it stops");
    assert!(why.contains("have gone on without"), "{why}");
    cluster.kill(1);
    let again = cluster.start(1).await.unwrap_err();
    assert!(again.is_damage() && format!("{again:?}").contains("LogDiverged"), "{again:?}");
}

fn copy_all(from: &std::path::Path, to: &std::path::Path) -> std::io::Result<()> {
    std::fs::create_dir_all(to)?;
    for entry in std::fs::read_dir(from)? {
        let entry = entry?;
        let target = to.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            copy_all(&entry.path(), &target)?;
        } else {
            std::fs::copy(entry.path(), target)?;
        }
    }
    Ok(())
}
