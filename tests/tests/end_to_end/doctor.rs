//! A person asks a node what is wrong with it: defects that are planted are found, and what is right is
//! not complained of.

use anyhow::{Context, ensure};
use serde_json::Value;
use weft_rig::Host;
use weft_tests::Cluster;

/// What the doctor says of a node, by what it is about.
fn doctor(host: &Host) -> anyhow::Result<Value> {
    let state_dir = host.state_dir().display().to_string();
    let mut words = vec!["doctor", "--format", "json"];
    // A daemon says where its state is. Without one a person has to.
    if !host.weft(&["cluster", "info"])?.success() {
        words.extend(["--state-dir", &state_dir]);
    }
    let output = host.weft(&words)?;
    let said: Value = serde_json::from_str(&output.stdout)
        .with_context(|| format!("{}{}", output.stdout, output.stderr))?;
    let findings = said.as_array().context("no list")?;
    let problem = findings.iter().any(|found| found["grade"] == "problem");
    ensure!(problem != output.success(), "exit status of {said:#}");
    Ok(said)
}

/// How something is, and what is said of it.
fn about<'a>(said: &'a Value, about: &str) -> Option<(&'a str, &'a str)> {
    let findings = said.as_array()?;
    let found = findings.iter().find(|found| found["about"] == about)?;
    Some((found["grade"].as_str()?, found["says"].as_str()?))
}

/// Waits until the doctor grades `what` so, in words with `part`.
fn wait_graded(
    cluster: &Cluster,
    host: &Host,
    what: &str,
    grade: &str,
    part: &str,
) -> anyhow::Result<()> {
    let mut last = Value::Null;
    cluster
        .wait(&format!("{what} to be a {grade} on {}", host.name()), || {
            last = doctor(host).ok()?;
            let (graded, says) = about(&last, what)?;
            (graded == grade && says.contains(part)).then_some(())
        })
        .with_context(|| format!("it was said: {last:#}"))
}

#[test]
fn defects_that_are_planted_are_found_and_a_healthy_cluster_has_no_problem() -> anyhow::Result<()> {
    let cluster = Cluster::start("doctored", 3, 1)?;
    let (manager, worker) = (cluster.founder(), &cluster.workers[0]);
    for host in cluster.nodes() {
        let said = doctor(host)?;
        let findings = said.as_array().context("no list")?;
        // The disk and the clock are those of the machine that runs this.
        let bad = |found: &&Value| {
            found["grade"] == "problem" && found["about"] != "disk" && found["about"] != "space"
        };
        let bad: Vec<_> = findings.iter().filter(bad).collect();
        ensure!(bad.is_empty(), "{}: {bad:#?}", host.name());
        for what in ["daemon", "managers", "clock", "certificate"] {
            ensure!(about(&said, what).is_some_and(|(grade, _)| grade == "ok"), "{what}: {said:#}");
        }
    }
    wait_graded(&cluster, manager, "quorum", "ok", "3/3 managers reachable")?;

    // As Docker does it.
    let rules = "add table ip filter; \
                 add chain ip filter FORWARD { type filter hook forward priority 0; policy drop; }";
    worker.sh(&["nft", rules])?;
    wait_graded(&cluster, worker, "firewall", "problem", "chain FORWARD of table ip filter")?;
    worker.sh(&["nft", "delete table ip filter"])?;
    wait_graded(&cluster, worker, "firewall", "ok", "")?;

    // As a tunnel on the way does it whose routers say nothing.
    let whole = "packets of 1500 bytes reach all";
    wait_graded(&cluster, manager, "packets", "ok", whole)?;
    let other = &cluster.managers[1];
    for (bytes, grade, part) in [(1400, "warning", "is 1400 bytes"), (1500, "ok", whole)] {
        other.narrow(bytes)?;
        wait_graded(&cluster, manager, "packets", grade, part)?;
    }

    cluster.managers[1].cut()?;
    wait_graded(&cluster, manager, "quorum", "warning", "no further failure")?;
    wait_graded(&cluster, worker, "managers", "warning", "1 of 3")?;
    cluster.managers[2].cut()?;
    wait_graded(&cluster, manager, "quorum", "problem", "managers")?;
    cluster.down()
}

#[test]
fn a_machine_without_a_daemon_is_looked_at_all_the_same() -> anyhow::Result<()> {
    let cluster = Cluster::start("undaemoned", 1, 1)?;
    let worker = &cluster.workers[0];
    worker.stop_daemon()?;
    wait_graded(&cluster, worker, "daemon", "problem", "part of a cluster")?;
    wait_graded(&cluster, worker, "managers", "ok", "the only manager")?;

    // Somebody else has a port that weft needs.
    let outside = &cluster.client;
    let said = doctor(outside)?;
    ensure!(about(&said, "daemon").is_some_and(|(grade, _)| grade == "warning"), "{said:#}");
    ensure!(about(&said, "ports").is_some_and(|(grade, _)| grade == "ok"), "{said:#}");
    let mut squatter = std::process::Command::new("python3");
    let listen = "import socket, time; s = socket.create_server(('', 2377)); time.sleep(600)";
    let mut squatter = outside.spawn(squatter.args(["-c", listen]))??;
    let found = wait_graded(&cluster, outside, "ports", "problem", "python3 listens on 2377/tcp");
    squatter.kill()?;
    squatter.wait()?;
    found?;
    cluster.down()
}
