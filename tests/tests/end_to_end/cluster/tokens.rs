//! Join tokens, approval of new nodes, and revocation.

use serde_json::Value;
use std::time::{Duration, Instant, SystemTime};
use weft_proto::time::{Clock, SystemClock};
use weft_rig::{Host, contract};
use weft_tests::Cluster;

/// Creates a machine that runs a daemon and is in no cluster.
fn machine(cluster: &Cluster, name: &str) -> anyhow::Result<Host> {
    let host = cluster.rig.host(name)?;
    host.start_daemon()?;
    host.wait_ready(weft_tests::TIMEOUT)?;
    Ok(host)
}

fn token(cluster: &Cluster, args: &[&str]) -> anyhow::Result<String> {
    let words = [&["cluster", "join-token", "create", "-q"], args].concat();
    Ok(cluster.first_manager().weft_ok(&words)?.trim().to_owned())
}

fn join(cluster: &Cluster, host: &Host, token: &str) -> Vec<String> {
    let manager = cluster.first_manager().addr().to_string();
    contract::join(token, &manager, &host.addr().to_string())
}

fn row(cluster: &Cluster, hostname: &str) -> Option<Value> {
    let nodes = cluster.query_json(&["node", "ls", "--format", "json"]).ok()?;
    let rows = contract::rows(&nodes).to_vec();
    rows.into_iter().find(|row| row["hostname"] == hostname)
}

#[test]
fn tokens_enforce_their_use_limit_and_lifetime() -> anyhow::Result<()> {
    let cluster = Cluster::start("tokens", 2, 0)?;
    let labelled = ["--role", "worker", "--uses", "1", "--label", "zone=a"];
    let once = token(&cluster, &labelled)?;
    let (n3, n4) = (machine(&cluster, "n3")?, machine(&cluster, "n4")?);
    n3.weft_ok(&join(&cluster, &n3, &once))?;
    let refused = n4.weft(&join(&cluster, &n4, &once))?;
    assert!(!refused.success(), "{refused:?}");
    assert!(refused.stderr.contains("used up"), "{}", refused.stderr);
    let nodes = cluster.query_json(&["node", "inspect", "n3"])?;
    assert_eq!(nodes[0]["spec"]["labels"]["zone"], "a", "{nodes}");

    let short = token(&cluster, &["--role", "worker", "--ttl", "1s", "--name", "short"])?;
    cluster.wait("an expired token", || {
        let tokens =
            cluster.query_json(&["cluster", "join-token", "ls", "--format", "json"]).ok()?;
        let rows = contract::rows(&tokens);
        rows.iter().any(|row| row["name"] == "short" && row["state"] == "expired").then_some(())
    })?;
    let refused = n4.weft(&join(&cluster, &n4, &short))?;
    assert!(refused.stderr.contains("expired"), "{}", refused.stderr);

    // A token that is removed on one manager is invalid on all.
    let removed = token(&cluster, &["--role", "worker", "--name", "gone"])?;
    let other = &cluster.managers[1];
    other.weft_ok(&["cluster", "join-token", "rm", "gone"])?;
    let refused = n4.weft(&join(&cluster, &n4, &removed))?;
    assert!(refused.stderr.contains("not valid"), "{}", refused.stderr);
    cluster.down()
}

#[test]
fn a_machine_waits_for_approval_across_a_leader_change() -> anyhow::Result<()> {
    let cluster = Cluster::start("approve", 3, 0)?;
    let text = token(&cluster, &["--role", "worker", "--approve"])?;
    let (n4, n5) = (machine(&cluster, "n4")?, machine(&cluster, "n5")?);
    let (tell4, tell5) = std::thread::scope(|scope| {
        let waits = |host: &Host| {
            let args = join(&cluster, host, &text);
            let host = host.clone();
            scope.spawn(move || host.weft(&args))
        };
        let (four, five) = (waits(&n4), waits(&n5));
        let steps = || -> anyhow::Result<()> {
            for name in ["n4", "n5"] {
                cluster.wait("a pending node", || {
                    (row(&cluster, name)?["status"] == "pending").then_some(())
                })?;
            }
            assert_ne!(cluster.state_of(&n4).as_deref(), Some("worker"));
            let leader = cluster.leader()?;
            leader.kill_daemon()?;
            cluster.wait("another leader", || {
                cluster.managers.iter().filter(|host| host.name() != leader.name()).find_map(
                    |host| host.weft(&["node", "accept", "n4"]).ok().filter(|run| run.success()),
                )
            })?;
            leader.start_daemon()?;
            leader.wait_ready(weft_tests::TIMEOUT)?;
            cluster.wait("a rejection", || {
                let run = cluster.first_manager().weft(&["node", "reject", "n5"]).ok()?;
                run.success().then_some(())
            })
        };
        let done = steps();
        if done.is_err() {
            // Their commands would wait forever.
            drop(n4.kill_daemon());
            drop(n5.kill_daemon());
        }
        let reported = (four.join(), five.join());
        done.map(|()| reported)
    })?;
    let panicked = |_| anyhow::anyhow!("the thread of a command panicked");
    let (told4, told5) = (tell4.map_err(panicked)??, tell5.map_err(panicked)??);
    assert!(told4.success(), "{told4:?}");
    assert!(told4.stderr.contains("weft node accept"), "{told4:?}");
    assert!(!told5.success() && told5.stderr.contains("was rejected"), "{told5:?}");
    cluster
        .wait("the accepted node", || (row(&cluster, "n4")?["status"] == "ready").then_some(()))?;
    assert!(row(&cluster, "n5").is_none());
    cluster.down()
}

/// Waits until every manager has logged that it rejects a node, and prints how long after the
/// command (`since`) each rejected it and closed its connections. The goal is one second.
fn wait_for_rejection(
    cluster: &Cluster,
    managers: &[&Host],
    since: SystemTime,
) -> anyhow::Result<()> {
    for host in managers {
        let what = format!("{} to log that it rejects a node", host.name());
        let lines = cluster.wait(&what, || {
            let lines = rejections_since(&host.log(), since);
            let refused = lines.iter().any(|(_, line)| line.contains("is refused from now on"));
            refused.then_some(lines)
        })?;
        for (after, line) in lines {
            let output = ["a removed node is", "closed a connection"];
            let begin = output.iter().find_map(|args| line.find(args)).unwrap_or(0);
            println!("{} {after:?} after the command: {}", host.name(), &line[begin..]);
        }
    }
    Ok(())
}

/// Returns the log lines about rejected nodes, and how long after `since` each was written.
fn rejections_since(log: &str, since: SystemTime) -> Vec<(Duration, String)> {
    let line = |line: &str| {
        let about = ["is refused from now on", "this identity was revoked"];
        about.iter().any(|args| line.contains(args)).then_some(())?;
        let at = parse_timestamp(line.split_ascii_whitespace().next()?)?;
        Some((at.duration_since(since).ok()?, line.to_owned()))
    };
    log.lines().filter_map(line).collect()
}

/// Parses a log timestamp such as `2026-12-01T04:34:28.419732Z`, assuming that it is from today.
fn parse_timestamp(text: &str) -> Option<SystemTime> {
    let time = text.strip_suffix('Z')?.split_once('T')?.1;
    let mut parts = time.split(':');
    let mut part = || parts.next()?.parse::<f64>().ok();
    let of_day = part()? * 3600.0 + part()? * 60.0 + part()?;
    let now = SystemClock.now().duration_since(SystemTime::UNIX_EPOCH).ok()?;
    let midnight = now.as_secs() / 86_400 * 86_400;
    let of_day = Duration::try_from_secs_f64(of_day).ok()?;
    Some(SystemTime::UNIX_EPOCH + Duration::from_secs(midnight) + of_day)
}

#[test]
fn a_revoked_node_is_cut_off_at_every_manager_and_by_every_peer() -> anyhow::Result<()> {
    let cluster = Cluster::start("revoke", 3, 2)?;
    let (manager, bad, good) = (cluster.first_manager(), &cluster.workers[0], &cluster.workers[1]);
    manager.weft_ok(&["network", "create", "net"])?;
    manager.weft_ok(&[
        "service",
        "create",
        "--name",
        "web",
        "--network",
        "net",
        "--mode",
        "global",
        "--",
        "weft",
        "whoami",
    ])?;
    let tasks = cluster.wait_running("web", 5)?;
    let task_on = |host: &Host| {
        tasks
            .iter()
            .find(|(_, node)| node == host.name())
            .map(|(task, _)| task.clone())
            .unwrap_or_default()
    };
    let (theirs, ours) = (task_on(bad), task_on(good));
    let addr = cluster.in_task_ok(&ours, &["dig", "+short", &theirs])?;
    let url = format!("http://{}:8000/", addr.trim());
    let reaches = || {
        let get = ["curl", "-sS", "-m", "1", url.as_str()];
        cluster.in_task(&ours, &get).is_ok_and(|output| output.status.success())
    };
    cluster.wait("a path between the two tasks", || reaches().then_some(()))?;

    let (started, begun_at) = (Instant::now(), SystemClock.now());
    manager.weft_ok(&["node", "revoke", bad.name()])?;
    cluster.wait("no path between the two tasks", || (!reaches()).then_some(()))?;
    println!("peers sent nothing any more {:?} after the command", started.elapsed());
    cluster.wait("no session of the revoked node", || {
        (cluster.state_of(bad)? == "none").then_some(())
    })?;
    println!("the node knew {:?} after the command", started.elapsed());
    for host in &cluster.managers {
        let nodes = host.weft_json(&["node", "ls", "--format", "json"])?;
        let rows = contract::rows(&nodes);
        assert!(rows.iter().all(|row| row["hostname"] != bad.name()), "{nodes}");
    }

    let all: Vec<&Host> = cluster.managers.iter().collect();
    wait_for_rejection(&cluster, &all, begun_at)?;

    // A manager can be removed only while the others have a quorum without it. Its Raft connections
    // are closed too.
    let begun_at = SystemClock.now();
    manager.weft_ok(&["node", "revoke", cluster.managers[2].name()])?;
    cluster.wait_for_voters(2)?;
    wait_for_rejection(&cluster, &all[..2], begun_at)?;
    let itself = manager.weft(&["node", "revoke", manager.name()])?;
    assert!(itself.stderr.contains("itself"), "{}", itself.stderr);
    cluster.down()
}

#[test]
fn a_revoked_machine_cannot_join_again_with_its_token() -> anyhow::Result<()> {
    let cluster = Cluster::start("rejoin", 1, 0)?;
    let manager = cluster.first_manager();
    let default = || manager.weft_ok(&["cluster", "join-token", "worker", "-q"]);
    let issued = token(&cluster, &["--role", "worker", "--name", "template"])?;
    let (first, n2) = (default()?, machine(&cluster, "n2")?);
    // Ending the issued token leaves the default one, with which the machine joins next.
    for (token, name) in [(issued.as_str(), "template"), (first.trim(), "default worker token")] {
        n2.weft_ok(&join(&cluster, &n2, token))?;
        let revoked = manager.weft(&["node", "revoke", "n2"])?;
        assert!(revoked.success() && revoked.stderr.contains(name), "{revoked:?}");
        cluster.wait("a machine without a cluster", || {
            (cluster.state_of(&n2)? == "none").then_some(())
        })?;
        let refused = n2.weft(&join(&cluster, &n2, token))?;
        assert!(!refused.success() && refused.stderr.contains("token"), "{refused:?}");
    }
    n2.weft_ok(&join(&cluster, &n2, default()?.trim()))?;
    cluster.down()
}

#[test]
fn a_second_machine_with_the_same_identity_is_rejected_and_reported() -> anyhow::Result<()> {
    let cluster = Cluster::start("double", 2, 1)?;
    let (manager, victim) = (cluster.first_manager(), &cluster.workers[0]);
    // A thief copies the state of the victim's disk to another machine.
    let thief = cluster.rig.host("thief")?;
    let copied = std::process::Command::new("cp")
        .arg("-a")
        .arg(victim.state_dir().join("."))
        .arg(thief.state_dir())
        .status()?;
    assert!(copied.success());
    thief.start_daemon()?;
    cluster.wait("a report of a second machine", || {
        let row = row(&cluster, victim.name())?;
        let message = row["message"].as_str()?.to_owned();
        message.contains("another machine has its identity").then_some(())
    })?;
    // A genuine restart is not taken for a duplicate: the victim is back, and the thief is still
    // rejected.
    victim.kill_daemon()?;
    victim.start_daemon()?;
    cluster.wait_for_nodes(3)?;
    manager.weft_ok(&["node", "revoke", victim.name()])?;
    cluster.wait("both are out", || {
        [victim, &thief]
            .map(|host| cluster.state_of(host))
            .iter()
            .all(|state| state.as_deref() == Some("none"))
            .then_some(())
    })?;
    cluster.down()
}
