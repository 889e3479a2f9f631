//! Consistency of managers: each reports every change once and in the same order, and never
//! presents stale data as current.

use anyhow::Context;
use serde_json::Value;
use weft_rig::Host;
use weft_tests::{Cluster, TIMEOUT};

fn revision(host: &Host) -> anyhow::Result<u64> {
    let info = host.weft_json(&["cluster", "info", "--format", "json"])?;
    info.pointer("/cluster/revision").and_then(Value::as_u64).context("no revision in cluster info")
}

/// Returns the networks that were created between two revisions, as this manager reports them.
fn created_networks(host: &Host, since: u64, until: u64) -> anyhow::Result<Vec<(u64, String)>> {
    let (since, until) = (since.to_string(), until.to_string());
    let reported = host.weft_ok(&[
        "events",
        "--since",
        &since,
        "--until",
        &until,
        "--filter",
        "kind=network",
        "--filter",
        "action=create",
        "--format",
        "json",
    ])?;
    reported
        .lines()
        .map(|line| {
            let event: Value = serde_json::from_str(line)?;
            let revision = event["revision"].as_u64().context("no revision")?;
            let name = event["name"].as_str().context("no name")?;
            Ok((revision, name.to_owned()))
        })
        .collect()
}

#[test]
fn every_manager_reports_the_same_history_and_serves_stale_reads_without_a_leader()
-> anyhow::Result<()> {
    let cluster = Cluster::start("history", 3, 0)?;
    let begin = revision(cluster.first_manager())?;
    let names = |letter: char| (0..5).map(move |n| format!("{letter}{n}"));
    for name in names('a') {
        cluster.first_manager().weft_ok(&["network", "create", &name])?;
    }
    let create = ["service", "create", "--name", "chatty", "--mode", "global"];
    let says = ["--", "sh", "-c", "echo hello; exec sleep 1d"];
    cluster.first_manager().weft_ok(&[&create[..], &says].concat())?;
    let leader = cluster.leader()?;
    let others: Vec<&Host> =
        cluster.managers.iter().filter(|manager| manager.name() != leader.name()).collect();
    leader.kill_daemon()?;
    // Sent while there is no leader: the CLI retries automatically, and each network is created
    // once.
    for name in names('b') {
        others[0].weft_ok(&["network", "create", &name])?;
    }
    leader.start_daemon()?;
    leader.wait_ready(TIMEOUT)?;
    cluster.wait_for_nodes(3)?;
    let end = revision(others[0])?;
    let expected: Vec<String> = names('a').chain(names('b')).collect();
    let history = created_networks(others[0], begin, end)?;
    let reported: Vec<String> = history.iter().map(|(_, name)| name.clone()).collect();
    assert_eq!(reported, expected);
    for manager in &cluster.managers {
        assert_eq!(created_networks(manager, begin, end)?, history, "{}", manager.name());
    }

    let alone = others[1];
    leader.kill_daemon()?;
    others[0].kill_daemon()?;
    let least = end.to_string();
    let stale = alone.weft(&["network", "ls", "-q", "--stale", "--min-revision", &least])?;
    assert!(stale.success(), "{}", stale.stderr);
    assert!(stale.stdout.lines().count() >= 10, "{}", stale.stdout);
    assert!(stale.stderr.contains("other managers may have newer data"), "{}", stale.stderr);
    let ahead = alone.weft(&["network", "ls", "--stale", "--min-revision", "999999999"])?;
    assert!(ahead.stderr.contains("has not reached 999999999"), "{}", ahead.stderr);
    let fresh = alone.weft(&["network", "ls"])?;
    assert!(!fresh.success(), "one of three answered for all: {}", fresh.stdout);
    // The error suggests a stale read, and how to recover.
    for remedy in ["weft node ls --stale", "--force-new-cluster"] {
        assert!(fresh.stderr.contains(remedy), "{}", fresh.stderr);
    }
    cluster.wait("the last manager to detect the lost quorum", || {
        let info = alone.weft_json(&["cluster", "info", "--format", "json"]).ok()?;
        let answering = &info["cluster"]["managers"]["answering"];
        (*answering == 1 && info["leader_node_id"].is_null()).then_some(())
    })?;
    // Logs of local tasks matter most in an outage, and must show names instead of IDs.
    let logs = alone.weft(&["service", "logs", "chatty"])?;
    let own = format!("@{} | hello", alone.name());
    assert!(logs.stdout.contains(&own), "{}", logs.combined());
    cluster.down()
}
