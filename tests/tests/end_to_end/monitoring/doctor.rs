//! `weft doctor` finds injected faults, and reports no problems on a healthy node.

use anyhow::{Context, ensure};
use serde_json::Value;
use weft_rig::Host;
use weft_tests::Cluster;

/// Returns the output of `weft doctor` on a node.
fn doctor(host: &Host) -> anyhow::Result<Value> {
    let state_dir = host.state_dir().display().to_string();
    let mut args = vec!["doctor", "--format", "json"];
    // A running daemon reports its state directory. Without one, the user has to specify it.
    if !host.weft(&["cluster", "info"])?.success() {
        args.extend(["--state-dir", &state_dir]);
    }
    let output = host.weft(&args)?;
    let report: Value = serde_json::from_str(&output.stdout)
        .with_context(|| format!("{}{}", output.stdout, output.stderr))?;
    let findings = report.as_array().context("no list")?;
    let problem = findings.iter().any(|found| found["grade"] == "problem");
    ensure!(problem != output.success(), "exit status of {report:#}");
    Ok(report)
}

/// Returns the grade and the message of a check.
fn about<'a>(output: &'a Value, about: &str) -> Option<(&'a str, &'a str)> {
    let findings = output.as_array()?;
    let found = findings.iter().find(|found| found["about"] == about)?;
    Some((found["grade"].as_str()?, found["says"].as_str()?))
}

/// Waits until the check `what` has this grade, and a message that contains `part`.
fn wait_for_grade(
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
        .with_context(|| format!("last result: {last:#}"))
}

/// Waits for a report without problems. While the machine stalls, managers do fail to respond.
fn wait_until_healthy(cluster: &Cluster, host: &Host) -> anyhow::Result<()> {
    let mut last = Value::Null;
    cluster
        .wait(&format!("a report without problems on {}", host.name()), || {
            last = doctor(host).ok()?;
            // The disk depends on the machine that runs the test.
            let has_problem = last.as_array()?.iter().any(|found| {
                found["grade"] == "problem" && found["about"] != "disk" && found["about"] != "space"
            });
            let is_ok = ["daemon", "managers", "clock", "certificate"]
                .into_iter()
                .all(|what| about(&last, what).is_some_and(|(grade, _)| grade == "ok"));
            (is_ok && !has_problem).then_some(())
        })
        .with_context(|| format!("last result: {last:#}"))
}

#[test]
fn injected_faults_are_found_and_a_healthy_cluster_has_no_problem() -> anyhow::Result<()> {
    let cluster = Cluster::start("doctored", 3, 1)?;
    let (manager, worker) = (cluster.first_manager(), &cluster.workers[0]);
    for host in cluster.nodes() {
        wait_until_healthy(&cluster, host)?;
    }
    wait_for_grade(&cluster, manager, "quorum", "ok", "3/3 managers reachable")?;

    // Handwritten rules, which the daemon does not change.
    let rules = "add table inet filter; \
                 add chain inet filter forward { type filter hook forward priority 0; policy drop; }";
    worker.sh(&["nft", rules])?;
    wait_for_grade(&cluster, worker, "firewall", "problem", "chain forward of table inet filter")?;
    worker.sh(&["nft", "delete table inet filter"])?;
    wait_for_grade(&cluster, worker, "firewall", "ok", "")?;

    // A path MTU black hole, like a tunnel whose routers send no ICMP errors.
    let whole = "packets of 1500 bytes reach all";
    wait_for_grade(&cluster, manager, "packets", "ok", whole)?;
    let other = &cluster.managers[1];
    for (bytes, grade, part) in [(1400, "warning", "is 1400 bytes"), (1500, "ok", whole)] {
        other.narrow(bytes)?;
        wait_for_grade(&cluster, manager, "packets", grade, part)?;
    }

    cluster.managers[1].cut()?;
    wait_for_grade(&cluster, manager, "quorum", "warning", "no further failure")?;
    wait_for_grade(&cluster, worker, "managers", "warning", "1 of 3")?;
    cluster.managers[2].cut()?;
    wait_for_grade(&cluster, manager, "quorum", "problem", "managers")?;
    cluster.down()
}

#[test]
fn one_connection_that_times_out_does_not_make_a_manager_unreachable() -> anyhow::Result<()> {
    let cluster = Cluster::start("lossy", 1, 1)?;
    let (manager, worker) = (cluster.first_manager(), &cluster.workers[0]);
    // The agent's connections would use up the losses.
    worker.stop_daemon()?;
    // Drops a SYN and its first retransmission.
    let rules = "add table inet lossy; \
                 add chain inet lossy input { type filter hook input priority 0; }; \
                 add rule inet lossy input iifname != lo tcp dport 2377 tcp flags syn \
                 numgen inc mod 1000 < 2 drop";
    manager.sh(&["nft", rules])?;
    let report = doctor(worker)?;
    let grade = about(&report, "managers").map(|(grade, _)| grade);
    ensure!(grade == Some("ok"), "{report:#}");
    cluster.down()
}

#[test]
fn a_machine_without_a_daemon_is_still_checked() -> anyhow::Result<()> {
    let cluster = Cluster::start("undaemoned", 1, 1)?;
    let worker = &cluster.workers[0];
    worker.stop_daemon()?;
    wait_for_grade(&cluster, worker, "daemon", "problem", "part of a cluster")?;
    wait_for_grade(&cluster, worker, "managers", "ok", "the only manager")?;

    // Another process has a port that Weft needs.
    let outside = &cluster.client;
    let output = doctor(outside)?;
    ensure!(about(&output, "daemon").is_some_and(|(grade, _)| grade == "warning"), "{output:#}");
    ensure!(about(&output, "ports").is_some_and(|(grade, _)| grade == "ok"), "{output:#}");
    let mut squatter = std::process::Command::new("python3");
    let listen = "import socket, time; s = socket.create_server(('', 2377)); time.sleep(600)";
    let mut squatter = outside.spawn(squatter.args(["-c", listen]))??;
    let found =
        wait_for_grade(&cluster, outside, "ports", "problem", "python3 listens on 2377/tcp");
    squatter.kill()?;
    squatter.wait()?;
    found?;
    cluster.down()
}
