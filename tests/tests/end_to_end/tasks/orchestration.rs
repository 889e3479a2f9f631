//! Services of every mode, failed updates, and drains, on real nodes.

use crate::SUITE;
use serde_json::Value;
use std::path::PathBuf;
use weft_rig::Host;
use weft_tests::Cluster;

fn create(manager: &Host, name: &str, flags: &[&str], command: &str) -> anyhow::Result<()> {
    let mut args = vec!["service", "create", "--name", name];
    args.extend(flags);
    args.extend(["--", "sh", "-c", command]);
    manager.weft_ok(&args)?;
    Ok(())
}

/// Returns the service's row in `service ls`.
fn listed(cluster: &Cluster, name: &str) -> anyhow::Result<Value> {
    let all = cluster.query_json(&["service", "ls", "--format", "json"])?;
    Ok(all
        .as_array()
        .into_iter()
        .flatten()
        .find(|row| row["name"] == name)
        .cloned()
        .unwrap_or_default())
}

fn inspected(cluster: &Cluster, name: &str) -> anyhow::Result<Value> {
    let all = cluster.query_json(&["service", "inspect", name])?;
    Ok(all[0].clone())
}

/// A file that is removed when dropped.
struct TempFile(PathBuf);

impl Drop for TempFile {
    fn drop(&mut self) {
        drop(std::fs::remove_file(&self.0));
    }
}

/// A stopped service stays stopped when it is updated, a command runs once with the settings of a
/// service, and a drain returns when the node can be rebooted.
fn everyday_commands(cluster: &Cluster) -> anyhow::Result<()> {
    let manager = cluster.first_manager();
    manager.weft_ok(&["service", "stop", "web"])?;
    manager.weft_ok(&["service", "scale", "web=2"])?;
    assert_eq!(cluster.running("web")?.len(), 0);
    manager.weft_ok(&["service", "start", "web"])?;
    assert_eq!(cluster.running("web")?.len(), 2);
    let running = ["service", "ps", "-q", "--filter", "desired-state=running", "web"];
    let before = manager.weft_ok(&running)?;
    manager.weft_ok(&["service", "restart", "web"])?;
    assert_ne!(manager.weft_ok(&running)?, before, "other tasks");

    let args = ["run", "--like", "web", "-e", "A=7", "--", "sh", "-c", "echo $A; exit 3"];
    let once = manager.weft(&args)?;
    let ended = (once.status.code(), once.stdout.as_str());
    assert_eq!(ended, (Some(3), "7\n"), "{}", once.combined());
    let drained = manager.weft(&["node", "drain", "n2", "--wait"])?;
    let safe = drained.success() && drained.stderr.contains("safe to reboot");
    assert!(safe, "{}", drained.combined());
    Ok(())
}

#[test]
fn a_node_that_joins_runs_global_services_and_gets_other_tasks_on_a_rebalance() -> anyhow::Result<()>
{
    let mut cluster = SUITE.start("global", 1, 1)?;
    let manager = cluster.first_manager().clone();
    create(&manager, "agent", &["--mode", "global"], "exec sleep 1000")?;
    create(&manager, "web", &["--replicas", "4"], "exec sleep 1000")?;
    let before = cluster.running("web")?;
    let nodes = |tasks: Vec<(String, String)>| -> Vec<String> {
        let mut nodes: Vec<String> = tasks.into_iter().map(|(_, node)| node).collect();
        nodes.sort();
        nodes
    };
    assert_eq!(nodes(cluster.running("agent")?), ["n1", "n2"]);

    cluster.join("n3", "worker", &manager)?;
    assert_eq!(nodes(cluster.wait_running("agent", 3)?), ["n1", "n2", "n3"]);
    let row = listed(&cluster, "agent")?;
    assert_eq!((&row["running"], &row["replicas"]), (&3.into(), &3.into()));

    assert_eq!(cluster.running("web")?, before, "nothing moves by itself");
    let output = manager.weft(&["service", "update", "web", "--rebalance"])?;
    assert!(
        output.success() && output.stderr.contains("Moving 1 task of web."),
        "{}",
        output.combined()
    );
    let after = nodes(cluster.running("web")?);
    assert_eq!((after.len(), after.iter().filter(|node| *node == "n3").count()), (4, 1));
    let output = manager.weft(&["service", "update", "web", "--rebalance"])?;
    assert!(output.stderr.contains("web is already balanced"), "{}", output.combined());

    manager.weft_ok(&["node", "update", "--availability", "drain", "n3"])?;
    assert_eq!(nodes(cluster.wait_running("agent", 2)?), ["n1", "n2"]);
    everyday_commands(&cluster)?;
    cluster.down()
}

#[test]
fn a_job_completes_after_a_retry_and_a_scheduled_one_waits_for_its_time() -> anyhow::Result<()> {
    let cluster = SUITE.start("jobs", 1, 1)?;
    let manager = cluster.first_manager();
    // Tasks see this directory of their node, and fail until the file exists.
    let go = TempFile(PathBuf::from(format!("/var/tmp/weft-go-{}", std::process::id())));
    let command = format!("test -e {} || exit 3", go.0.display());
    let flags = [
        "--mode",
        "replicated-job",
        "--replicas",
        "2",
        "--max-concurrent",
        "1",
        "--restart-delay",
        "200ms",
        "--mount",
        "type=bind,source=/var/tmp,target=/var/tmp",
        "--detach",
    ];
    create(manager, "sum", &flags, &command)?;
    cluster.wait("a task that failed", || {
        let tasks = cluster.query_json(&["service", "ps", "sum", "--format", "json"]).ok()?;
        tasks.as_array().into_iter().flatten().any(|task| task["exit_code"] == 3).then_some(())
    })?;
    std::fs::write(&go.0, "")?;
    cluster.wait("both slots to complete", || {
        let row = listed(&cluster, "sum").ok()?;
        (row["completed"] == 2 && row["replicas"] == 2).then_some(())
    })?;
    // Nothing runs before its time, unless a user asks for it.
    let flags = ["--mode", "replicated-job", "--schedule", "CRON_TZ=Europe/Paris 0 0 1 1 *"];
    create(manager, "tidy", &flags, "echo tidied")?;
    let first = inspected(&cluster, "tidy")?;
    assert!(first["next_run"].as_i64() > Some(0), "{first}");
    assert_eq!(first["run"]["iteration"], 0);
    manager.weft_ok(&["service", "update", "--force", "tidy"])?;
    assert_eq!(inspected(&cluster, "tidy")?["run"]["iteration"], 1);
    run_on_request(&cluster)?;
    let refused = manager.weft(&["service", "update", "--restart-condition", "any", "tidy"])?;
    assert!(refused.stderr.contains("exited successfully is done"), "{}", refused.stderr);
    cluster.down()
}

/// Gives the scheduled job `tidy`, which has succeeded once, runs with each kind of result.
fn run_on_request(cluster: &Cluster) -> anyhow::Result<()> {
    let manager = cluster.first_manager();
    let run = |option: &str, script: &str| {
        manager.weft_ok(&["service", "update", "-d", option, "tidy", "--", "sh", "-c", script])?;
        anyhow::Ok(manager.weft(&["job", "run", "tidy"])?)
    };
    // Its six attempts take the place of the first run's task in the task history.
    manager.weft_ok(&["service", "update", "-d", "--restart-delay=10ms", "tidy"])?;
    let failed = run("--restart-max-attempts=5", "echo broken; exit 3")?;
    assert!(!failed.status.success() && failed.stderr.contains("exit code 3"), "{}", failed.stderr);
    let slow = run("--run-timeout=1s", "exec sleep 1000")?;
    assert!(!slow.status.success() && slow.stderr.contains("time limit"), "{}", slow.stderr);
    let good = run("--run-timeout=0", "echo mended")?;
    assert!(good.status.success(), "{}", good.stderr);

    let listed = manager.weft_ok(&["job", "ls", "tidy", "--format", "{{.Result}}"])?;
    let results: Vec<&str> = listed.lines().collect();
    assert_eq!(results, ["next", "succeeded", "timed-out", "failed", "succeeded"]);
    assert_eq!(manager.weft_ok(&["job", "logs", "--raw", "tidy"])?.trim(), "mended");
    assert_eq!(manager.weft_ok(&["job", "logs", "--raw", "tidy", "1"])?.trim(), "tidied");
    Ok(())
}

#[test]
fn a_failed_update_rolls_back_automatically_and_reports_why() -> anyhow::Result<()> {
    let cluster = SUITE.start("back", 1, 1)?;
    let manager = cluster.first_manager();
    let flags = [
        "--replicas",
        "3",
        "--update-failure-action",
        "rollback",
        "--update-monitor",
        "1s",
        "--rollback-monitor",
        "500ms",
    ];
    create(manager, "web", &flags, "exec sleep 1000")?;
    let output = manager.weft(&["service", "update", "web", "--", "sh", "-c", "exit 7"])?;
    assert!(!output.status.success());
    assert!(output.stderr.contains("the update was rolled back"), "{}", output.stderr);
    assert!(output.stderr.contains("exit code 7"), "{}", output.stderr);
    let web = inspected(&cluster, "web")?;
    assert_eq!(web["update"]["state"], "rollback-completed", "{web}");
    assert_eq!(web["spec"]["task"]["command"][2], "exec sleep 1000");
    assert_eq!(cluster.running("web")?.len(), 3);
    let refused = manager.weft(&["service", "rollback", "web"])?;
    assert!(refused.stderr.contains("rolled back already"), "{}", refused.stderr);

    // A manual rollback, after a successful update.
    manager.weft_ok(&["service", "update", "--env-add", "COLOUR=blue", "web"])?;
    manager.weft_ok(&["service", "update", "--rollback", "web"])?;
    let web = inspected(&cluster, "web")?;
    assert_eq!(web["spec"]["task"]["env"], serde_json::json!([]));
    cluster.down()
}

#[test]
fn starting_a_service_does_not_wait_for_its_paused_update() -> anyhow::Result<()> {
    let cluster = SUITE.start("paused", 1, 0)?;
    let weft = |line: &str| cluster.first_manager().weft(&Vec::from_iter(line.split(' ')));
    assert!(weft("service create --name web --update-order start-first -- sleep 999")?.success());
    assert!(!weft("service update --user nosuchuser --update-failure-action pause web")?.success());
    let started = weft("service start --wait-timeout 30s web")?;
    assert!(started.success() && started.stderr.contains("paused"), "{}", started.combined());
    cluster.down()
}
