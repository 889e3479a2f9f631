//! Keys of encrypted networks, from the CLI to the nodes that use them.
//!
//! The workers are fake agents: they hold sessions with real managers, claim to support encryption,
//! and record what they receive.

use anyhow::Context;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};
use weft_rig::Host;
use weft_tests::{Cluster, FakeAgent, TIMEOUT};

/// Timeout for two nodes to share a key again after one of them or a leader was down. Sessions
/// reconnect within seconds; the rest allows for a busy machine.
const HEALS_WITHIN: Duration = Duration::from_secs(30);

fn keys(cluster: &Cluster) -> anyhow::Result<Value> {
    cluster.query_json(&["cluster", "keys", "--format", "json"])
}

fn newest(keys: &Value) -> u64 {
    let epochs = keys["epochs"].as_array();
    epochs.and_then(|epochs| epochs.last()).and_then(|epoch| epoch["number"].as_u64()).unwrap_or(0)
}

fn phases(keys: &Value) -> Vec<&str> {
    keys["epochs"]
        .as_array()
        .into_iter()
        .flatten()
        .filter_map(|epoch| epoch["phase"].as_str())
        .collect()
}

/// Waits until every pair shares the keys that it uses. No worker may lag for longer than the
/// timeout.
fn all_share(cluster: &Cluster, what: &str, consumers: &[&FakeAgent]) -> anyhow::Result<()> {
    let deadline = Instant::now() + HEALS_WITHIN;
    loop {
        let out_of_sync = FakeAgent::out_of_sync(consumers);
        if out_of_sync.is_empty() {
            return Ok(());
        }
        if Instant::now() > deadline {
            let keys = keys(cluster).unwrap_or_default();
            anyhow::bail!("{what}: {out_of_sync:?} share no key; the managers have {keys}");
        }
        std::thread::sleep(Duration::from_millis(20));
    }
}

#[test]
fn a_rotated_key_is_used_and_no_command_shows_it() -> anyhow::Result<()> {
    let cluster = Cluster::start("keysring", 3, 0)?;
    // The routing mesh has keys from the start.
    cluster.wait("the first key", || (newest(&keys(&cluster).ok()?) == 1).then_some(()))?;
    cluster.first_manager().weft_ok(&["cluster", "keys", "--rotate"])?;
    assert_eq!(newest(&keys(&cluster)?), 2);
    assert_eq!(phases(&keys(&cluster)?), ["retired", "active"]);
    let leader = cluster.leader()?;
    leader.kill_daemon()?;
    let other: Vec<&Host> = cluster.managers.iter().filter(|m| m.name() != leader.name()).collect();
    other[0].weft_ok(&["cluster", "keys", "--rotate"])?;
    other[1].weft_ok(&["cluster", "keys", "--every", "1s"])?;
    cluster.wait("automatic key rotation", || (newest(&keys(&cluster).ok()?) > 6).then_some(()))?;
    let wrong = other[0].weft(&["cluster", "keys", "--every", "10ms"])?;
    assert!(wrong.stderr.contains("1s to 30 days"), "{}", wrong.stderr);
    cluster.down()
}

#[test]
fn pairs_of_nodes_share_keys_while_keys_change_leaders_die_and_a_node_disconnects()
-> anyhow::Result<()> {
    let cluster = Cluster::start("keyspairs", 3, 4)?;
    // The routing mesh spans all nodes, but this test is about nodes that share a network.
    cluster.first_manager().weft_ok(&["cluster", "update", "--ingress-encrypted", "false"])?;
    let managers: Vec<_> = cluster.managers.iter().map(Host::addr).collect();
    let mut consumers = Vec::new();
    for (host, number) in cluster.workers.iter().zip(1..) {
        host.stop_daemon()?;
        consumers.push(FakeAgent::start(host, number, &managers)?);
    }
    let manager = cluster.first_manager();
    cluster.wait("an encrypted network", || {
        manager.weft_ok(&["network", "create", "--opt", "encrypted=true", "safe"]).ok()
    })?;
    manager.weft_ok(&["network", "create", "--opt", "encrypted=false", "plain"])?;
    manager.weft_ok(&["cluster", "keys", "--every", "1s"])?;
    // Three of the four workers share the network, even while one is disconnected. No manager does.
    let outside = cluster.workers.last().context("a fourth worker")?;
    let elsewhere = format!("node.hostname!={}", outside.name());
    cluster.command(
        &format!(
            "service create -d --name talk --network safe --replicas 3 \
             --replicas-max-per-node 1 --constraint {elsewhere} --constraint node.role==worker \
             -- sleep 1000"
        ),
        "",
    )?;
    cluster.wait_running("talk", 3)?;
    let members = cluster.wait("tunnels", || {
        let members: Vec<&FakeAgent> = consumers.iter().filter(|c| c.peers() > 0).collect();
        (members.len() == 3 && members.iter().all(|c| c.peers() == 2)).then_some(members)
    })?;
    all_share(&cluster, "at first", &members)?;

    let started = newest(&keys(&cluster)?);
    for round in 0..2 {
        let sleeper = members[round];
        let before = newest(&keys(&cluster)?);
        sleeper.sleep(true);
        let leader = cluster.leader()?;
        leader.kill_daemon()?;
        let rest: Vec<&FakeAgent> =
            members.iter().filter(|c| c.node != sleeper.node).copied().collect();
        cluster.wait("key rotation without the leader and the disconnected node", || {
            (newest(&keys(&cluster).ok()?) > before + 5).then_some(())
        })?;
        all_share(&cluster, "while one is disconnected", &rest)?;
        leader.start_daemon()?;
        leader.wait_ready(TIMEOUT)?;
        sleeper.sleep(false);
        cluster.wait("the reconnected node's tunnels", || (sleeper.peers() == 2).then_some(()))?;
        all_share(&cluster, "after the reconnect", &members)?;
    }
    let end = cluster.wait("the current keys", || keys(&cluster).ok())?;
    assert!(newest(&end) >= started + 10, "{end}");

    // Check need-to-know for all keys that were ever received.
    let mut holders: BTreeMap<[u8; 32], BTreeSet<weft_proto::NodeId>> = BTreeMap::new();
    for consumer in &consumers {
        for (peer, key) in consumer.received() {
            let holders = holders.entry(key).or_default();
            holders.insert(consumer.node);
            assert!(holders.iter().all(|node| [consumer.node, peer].contains(node)));
        }
    }
    assert!(holders.len() > 20, "{} keys", holders.len());
    let outside = consumers
        .iter()
        .find(|c| members.iter().all(|m| m.node != c.node))
        .context("a worker that is not on the network")?;
    assert_eq!(outside.received(), BTreeSet::new());
    drop(consumers);
    cluster.down()
}
