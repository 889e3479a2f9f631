//! Problems, their mutes and their history outlast the leader, and a restart of all managers.

use anyhow::{Context, ensure};
use serde_json::Value;
use weft_rig::Host;
use weft_tests::Cluster;

/// Returns the exit code of `weft status`, and its problem with this cause.
fn status(host: &Host, cause: &str) -> Option<(i32, Value)> {
    let output = host.weft(&["status", "--format", "json"]).ok()?;
    let status: Value = serde_json::from_str(&output.stdout).ok()?;
    let problem = status["problems"].as_array()?.iter().find(|it| it["cause"] == cause)?;
    Some((output.status.code()?, problem.clone()))
}

fn history(host: &Host, kind: &str) -> Option<Value> {
    let entries = host.weft_json(&["problem", "history", "--format", "json"]).ok()?;
    let is_it = |entry: &&Value| entry["kind"] == kind && entry["object"]["name"] == "crash";
    entries.as_array()?.iter().find(is_it).cloned()
}

#[test]
fn a_problem_and_its_history_outlast_the_leader_and_the_quorum() -> anyhow::Result<()> {
    let cluster = Cluster::start("problems", 3, 0)?;
    let leader = cluster.leader()?;
    let others: Vec<&Host> = cluster.nodes().filter(|it| it.name() != leader.name()).collect();
    let follower = others[0];
    let place = format!("node.hostname=={}", follower.name());
    follower.weft_ok(&[
        "service",
        "create",
        "-d",
        "--name",
        "crash",
        "--constraint",
        &place,
        "--",
        "false",
    ])?;
    cluster.wait("the problem in the history", || history(follower, "problem"))?;
    let (code, problem) = status(follower, "service").context("no problem")?;
    assert_eq!(code, 4);

    follower.weft_ok(&["problem", "mute", "crash"])?;
    // The disk of the machine that runs the test may be nearly full.
    cluster
        .wait("the mute", || status(leader, "service").filter(|(code, _)| [0, 3].contains(code)))?;
    ensure!(leader.weft_ok(&["audit"])?.contains("muted problem service/"));

    leader.kill_daemon()?;
    cluster.wait("the leader's absence", || status(follower, "node-down"))?;
    let (_, later) = status(follower, "service").context("no problem")?;
    ensure!(later["since"] == problem["since"] && later["muted"] == true, "{problem} {later}");

    follower.weft_ok(&["service", "rm", "crash"])?;
    cluster.wait("its end", || history(follower, "problem").filter(|it| it["ended"].is_i64()))?;
    follower.weft_ok(&["problem", "unmute", "crash"])?;
    others[1].kill_daemon()?;
    follower.stop_daemon()?;
    follower.start_daemon()?;
    cluster.wait("the lost quorum", || status(follower, "no-majority"))?;
    assert_eq!(history(follower, "problem").context("no entry")?["at"], problem["since"]);
    assert_eq!(history(follower, "restart").context("no restarts")?["task"], problem["task"]);
    cluster.down()
}
