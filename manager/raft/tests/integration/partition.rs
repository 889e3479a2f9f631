//! Tests network partitions: members that receive nothing, send nothing, or come and go.

use crate::fixture::{Cluster, TIMEOUT, eventually};
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

/// Waits until a member other than `old` leads and has committed something new.
async fn successor(cluster: &Cluster, old: u64) {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let next = eventually("a successor", || {
            let now = Instant::now();
            cluster
                .alive()
                .into_iter()
                .filter(|n| *n != old)
                .find(|n| cluster.node(*n).status().borrow().holds_lease(now))
        })
        .await;
        // A stall of the machine can cause another election in between.
        let written = cluster.node(next).propose(format!("by-{next}=x").into_bytes()).await;
        let Err(error) = written else { return };
        assert!(Instant::now() < deadline, "member {next} committed nothing: {error}");
        sleep(Duration::from_millis(20)).await;
    }
}

async fn a_partitioned_leader_is_replaced(mute: bool, deaf: bool) {
    let cluster = Cluster::of_three(10_000).await;
    let old = cluster.leader().await;
    cluster.write("before", "x").await;
    cluster.cut(old, mute, deaf);
    // Unacknowledged entries must not keep the followers' leases alive.
    let pending = tokio::spawn({
        let node = cluster.node(old).clone();
        async move { node.propose(b"pending=x".to_vec()).await }
    });
    let cut_at = Instant::now();
    successor(&cluster, old).await;
    let gap = cut_at.elapsed();
    println!("cut leader (mute {mute}, deaf {deaf}): successor after {gap:?}");
    // In theory under 2 s. Without check quorum, a leader that receives nothing can take 6 s.
    assert!(gap < Duration::from_secs(5), "{gap:?}");
    if deaf {
        let read = timeout(TIMEOUT, cluster.node(old).read_index()).await;
        assert!(read.unwrap().is_err(), "a deaf leader answered a read");
    }
    cluster.wires.heal();
    eventually("the old leader follows", || {
        let status = cluster.node(old).status();
        let leader = status.borrow().leader;
        leader.filter(|leader| leader.raft_id.0 != old)
    })
    .await;
    drop(pending.await.unwrap());
    cluster.write("after", "x").await;
    cluster.settle().await;
    cluster.assert_same_everywhere();
    assert!(cluster.get(old, "before").is_some());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_isolated_leader_is_replaced_and_serves_nothing() {
    a_partitioned_leader_is_replaced(true, true).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_receives_nothing_is_replaced_although_its_heartbeats_arrive() {
    a_partitioned_leader_is_replaced(false, true).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_isolated_leader_refuses_every_read_before_it_has_a_successor_and_after() {
    let cluster = Cluster::of_three(10_000).await;
    let old = cluster.leader().await;
    cluster.write("before", "x").await;
    cluster.cut(old, true, true);
    // From the first moment, while it still believes that it is the leader.
    let reads = || async {
        let node = cluster.node(old).clone();
        let all = (0..20).map(|_| {
            let node = node.clone();
            tokio::spawn(async move { timeout(TIMEOUT, node.read_index()).await })
        });
        for read in all.collect::<Vec<_>>() {
            let read = read.await.unwrap().expect("it is refused, not left waiting");
            assert!(read.is_err(), "an isolated leader answered a read: {read:?}");
        }
    };
    reads().await;
    successor(&cluster, old).await;
    reads().await;
    cluster.wires.heal();
    cluster.settle().await;
    cluster.assert_same_everywhere();
}

/// Simulates a leader that was paused for long, and finds old replies waiting when it resumes.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replies_from_before_a_read_confirm_no_leader() {
    let cluster = Cluster::of_three(10_000).await;
    cluster.settle().await;
    let old = cluster.leader().await;
    let others: Vec<u64> = cluster.alive().into_iter().filter(|n| *n != old).collect();
    cluster.cut(old, false, true);
    let node = cluster.node(old).clone();
    let entry = node.status().borrow().last_log + 1;
    let write = tokio::spawn({
        let node = node.clone();
        async move { node.propose(b"late=x".to_vec()).await }
    });
    for other in &others {
        let status = cluster.node(*other).status();
        eventually("the entry", || (status.borrow().last_log >= entry).then_some(())).await;
    }
    // The read's heartbeats reach no follower. Their replies to the entry arrive one after the
    // other, so the leader has announced the commit to the second follower by the time it processes
    // that reply.
    cluster.cut(old, true, false);
    let read = tokio::spawn(async move { node.read_index().await });
    sleep(Duration::from_millis(30)).await;
    cluster.wires.reconnect(others[0], old);
    // Committed, unless the machine was so busy that the leader has a successor by now.
    drop(write.await.unwrap());
    sleep(Duration::from_millis(30)).await;
    cluster.wires.reconnect(others[1], old);
    let read = read.await.unwrap();
    assert!(read.is_err(), "nobody has heard of it: {read:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_sends_nothing_is_replaced() {
    a_partitioned_leader_is_replaced(true, false).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_that_comes_and_goes_disrupts_no_leader_and_catches_up() {
    let mut cluster = Cluster::steady(2, 10_000).await;
    // This one has the usual election timeout, so that it does campaign while it is away.
    let flapping = 3;
    cluster.steady = false;
    cluster.join(flapping).await;
    let leader = cluster.leader().await;
    let term = cluster.node(leader).status().borrow().term;
    // Once for longer than an election timeout, once until its connections count as dead.
    for (round, away) in [(0, 1500), (1, 3000)] {
        cluster.cut(flapping, true, true);
        tokio::time::sleep(Duration::from_millis(away)).await;
        for i in 0..10 {
            cluster.write(&format!("{round}-{i}"), "x").await;
        }
        cluster.wires.heal();
        cluster.settle().await;
    }
    assert_eq!(cluster.leader().await, leader);
    assert_eq!(cluster.node(leader).status().borrow().term, term);
    cluster.assert_same_everywhere();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_snapshot_transfer_survives_cut_wires() {
    let mut cluster = Cluster::steady(1, 40).await;
    let value = "v".repeat(100_000);
    for i in 0..100 {
        cluster.write(&format!("k{i}"), &value).await;
    }
    let status = cluster.node(1).status();
    eventually("a purged log", || status.borrow().purged).await;
    cluster.add_host(2).await;
    cluster.start(2).await.unwrap();
    let member = cluster.hosts[&2].member;
    cluster.node(1).add_learner(member).await.unwrap();
    for _ in 0..3 {
        tokio::time::sleep(Duration::from_millis(30)).await;
        cluster.cut(2, true, true);
        tokio::time::sleep(Duration::from_millis(400)).await;
        cluster.wires.heal();
    }
    cluster.node(1).promote(member.raft_id, TIMEOUT).await.unwrap();
    cluster.settle().await;
    cluster.assert_same_everywhere();
    assert_eq!(cluster.get(2, "k99"), Some(value));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_that_reply_later_than_the_next_heartbeat_keep_their_leader() {
    let cluster = Cluster::steady(3, 10_000).await;
    let leader = cluster.leader().await;
    cluster.write("before", "x").await;
    let term = cluster.node(leader).status().borrow().term;
    // The round trip is longer than the heartbeat interval, and shorter than a lease.
    cluster.wires.delay(Duration::from_millis(70));
    let end = Instant::now() + Duration::from_secs(5);
    let (mut asked, mut answered) = (0, 0);
    while Instant::now() < end {
        let read = timeout(TIMEOUT, cluster.node(leader).read_index()).await;
        asked += 1;
        answered += u32::from(read.unwrap().is_ok());
    }
    println!("{answered} of {asked} reads answered");
    assert!(answered * 10 >= asked * 9, "{answered} of {asked}");
    assert!(cluster.node(leader).status().borrow().holds_lease(Instant::now()));
    assert_eq!(cluster.node(leader).status().borrow().term, term);
}
