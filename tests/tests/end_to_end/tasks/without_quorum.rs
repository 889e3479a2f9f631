//! Without a quorum, a node restarts its own tasks.

use anyhow::{Context, ensure};
use std::process::Command;
use weft_rig::contract;
use weft_tests::Cluster;

/// Counts its starts in its volume and its output, and fails on request.
const SERVER: &str =
    "rm -f /data/crash /data/sick; echo x >>/data/starts; echo start $(wc -l </data/starts)
    weft whoami & until [ -e /data/crash ]; do sleep 0.1; done; exit 1";

#[test]
fn crashed_and_unhealthy_tasks_restart_in_place_and_stay_when_the_managers_return()
-> anyhow::Result<()> {
    let cluster = Cluster::start("inplace", 2, 0)?;
    let (node, other) = (&cluster.managers[0], &cluster.managers[1]);
    let id_of = |name: &str| {
        let tasks = cluster.query_json(&["service", "ps", name, "--format", "json"])?;
        contract::task_id(&tasks, &format!("{name}.1")).context("no task")
    };
    let create = |name: &str, options: &str| {
        let line = format!(
            "service create -d --name {name} --mount source={name},target=/data {options} \
     --constraint node.hostname==n1 --stop-grace-period 1ms -- sh -c"
        );
        cluster.command(&line, SERVER)?;
        cluster.wait_running(name, 1)?;
        id_of(name)
    };
    let sh = |id: &str, script: &str| {
        let mut command = Command::new("sh");
        command.args(["-c", script]);
        Some(node.run_in_task(id, command).ok()??.stdout)
    };
    let db = create(
        "db",
        "-p 8000:8000 --health-cmd test${IFS}!${IFS}-e${IFS}/data/sick --health-interval 500ms",
    )?;
    let others =
        [create("job", "--mode replicated-job")?, create("once", "--restart-condition none")?];

    other.kill_daemon()?;
    // A leader keeps what it has accepted, and commits that later.
    cluster.wait("the loss of the quorum", || cluster.command("service ls", "").err())?;
    for id in &others {
        sh(id, "touch /data/crash").context("no process")?;
    }
    for (fault, starts) in [("crash", "2\n"), ("sick", "3\n")] {
        sh(&db, &format!("touch /data/{fault}"));
        cluster.wait(fault, || sh(&db, "wc -l </data/starts").filter(|it| it == starts))?;
        cluster.wait_for_responses([node].into_iter(), 8000)?;
    }
    ensure!(others.iter().all(|id| sh(id, "true").is_none()), "it must not run again");

    other.start_daemon()?;
    // By then the managers have all reports of the node.
    cluster.wait_running("once", 0)?;
    assert_eq!(id_of("db")?, db);
    let log = cluster.command("service logs --raw db", "")?;
    assert_eq!(
        Vec::from_iter(log.lines().filter(|it| it.starts_with("start "))),
        ["start 1", "start 2", "start 3"]
    );
    cluster.down()
}
