//! Runs the commands for volumes and backups, and reads what they list.

use anyhow::{Context, ensure};
use chrono::{DateTime, SecondsFormat, Utc};
use serde_json::Value;
use std::path::PathBuf;
use std::time::Duration;
use weft_rig::{Host, contract};
use weft_tests::{Cluster, Machines};

/// Name of the backup target.
pub(super) const TARGET: &str = "vault";
/// Timeout of a command. On a busy machine restic is slow, because it yields to other programs.
pub(super) const JOB_TIMEOUT: Duration = Duration::from_secs(240);

/// Milliseconds since 1970.
pub(super) fn now() -> i64 {
    Utc::now().timestamp_millis()
}

/// Formats a time for `--at`.
pub(super) fn time(at: i64) -> anyhow::Result<String> {
    let time = DateTime::from_timestamp_millis(at).context("a time out of range")?;
    Ok(time.to_rfc3339_opts(SecondsFormat::Millis, true))
}

pub(super) fn words(line: &str) -> Vec<&str> {
    line.split_whitespace().collect()
}

/// Runs a command that must succeed.
pub(super) fn run(cluster: &Cluster, line: &str) -> anyhow::Result<String> {
    let output = cluster.first_manager().weft_ok_within(JOB_TIMEOUT, &words(line));
    output.with_context(|| cluster.rig.log_tails())
}

/// Runs a command that must succeed, with `text` on standard error.
pub(super) fn said(cluster: &Cluster, line: &str, text: &str) -> anyhow::Result<()> {
    let output = cluster.first_manager().weft(&words(line))?;
    ensure!(output.success() && output.stderr.contains(text), "{line}: {}", output.combined());
    Ok(())
}

/// Runs a command that must fail, with `text` on standard error.
pub(super) fn refused(cluster: &Cluster, line: &str, text: &str) -> anyhow::Result<()> {
    let output = cluster.first_manager().weft(&words(line))?;
    ensure!(!output.success() && output.stderr.contains(text), "{line}: {}", output.combined());
    Ok(())
}

/// Repeats a command until it succeeds, for a cluster that is recovering from a fault.
pub(super) fn retry(cluster: &Cluster, line: &str) -> anyhow::Result<()> {
    let mut last = String::new();
    let attempt = || match cluster.first_manager().weft_ok_within(JOB_TIMEOUT, &words(line)) {
        Ok(_) => Some(()),
        Err(error) => {
            last = error.to_string();
            None
        }
    };
    let result = cluster.wait(line, attempt);
    result.context(last)
}

/// Returns the rows of a list.
pub(super) fn list(cluster: &Cluster, line: &str) -> anyhow::Result<Vec<Value>> {
    let listed = cluster.query_json(&words(&format!("{line} --format json")))?;
    Ok(contract::rows(&listed).to_vec())
}

/// Returns the row of a volume.
pub(super) fn volume(cluster: &Cluster, name: &str) -> anyhow::Result<Value> {
    let found = list(cluster, "volume ls")?.into_iter().find(|row| row["name"] == name);
    found.with_context(|| format!("volume {name} is not listed"))
}

pub(super) fn is_finished(job: &Value) -> bool {
    matches!(job["phase"].as_str(), Some("done" | "failed" | "cancelled"))
}

/// Waits until a volume has no running job.
pub(super) fn wait_idle(cluster: &Cluster, name: &str) -> anyhow::Result<()> {
    cluster.wait(&format!("the jobs of volume {name} to end"), || {
        volume(cluster, name).ok()?["job"].is_null().then_some(())
    })
}

/// Waits until a node has a spare copy that is newer than `after`, and returns its time.
pub(super) fn wait_for_spare(
    cluster: &Cluster,
    name: &str,
    role: &str,
    node: &Host,
    after: i64,
) -> anyhow::Result<i64> {
    cluster.wait(&format!("a {role} copy of volume {name} on {}", node.name()), || {
        let row = volume(cluster, name).ok()?;
        let spares = row["spares"].as_array()?.iter();
        let own = spares.filter(|spare| spare["role"] == role && spare["hostname"] == node.name());
        own.filter_map(|spare| spare["at"].as_i64()).max().filter(|at| *at > after)
    })
}

/// Returns the times of a volume's backups, oldest first.
pub(super) fn backups(cluster: &Cluster, name: &str) -> anyhow::Result<Vec<i64>> {
    let rows = list(cluster, &format!("backup ls {name}"))?;
    Ok(weft_tests::distinct(rows.iter().filter_map(|row| row["at"].as_i64())))
}

pub(super) fn newest_backup(cluster: &Cluster, name: &str) -> anyhow::Result<i64> {
    backups(cluster, name)?.pop().with_context(|| format!("volume {name} has no backup"))
}

/// Adds a directory that all nodes see as the backup target, and returns it and the recovery key.
pub(super) fn add_directory_target(cluster: &Cluster) -> anyhow::Result<(PathBuf, String)> {
    ensure!(!on_guests(cluster), "guests share no directory: run this test on namespaces");
    let dir = cluster.client.dir().join("backups");
    std::fs::create_dir_all(&dir)?;
    let key = run(cluster, &format!("backup target add {TARGET} dir://{}", dir.display()))?;
    without_default(cluster, TARGET)?;
    Ok((dir, key.trim().to_owned()))
}

/// Leaves it to the test when volumes are backed up to the first target.
pub(super) fn without_default(cluster: &Cluster, target: &str) -> anyhow::Result<()> {
    run(cluster, &format!("backup target update {target} --default=false")).map(drop)
}

/// The files of a volume of process tasks.
pub(super) fn files(node: &Host, name: &str) -> PathBuf {
    node.state_dir().join("volumes").join(name).join("data")
}

pub(super) fn on_guests(cluster: &Cluster) -> bool {
    matches!(cluster.machines, Machines::Guests(_))
}

pub(super) fn power_off(cluster: &Cluster, node: &Host) -> anyhow::Result<()> {
    Ok(if on_guests(cluster) { node.power_off() } else { cluster.rig.cut_power(node) }?)
}

pub(super) fn power_on(cluster: &Cluster, node: &Host) -> anyhow::Result<()> {
    if on_guests(cluster) { node.power_on() } else { node.heal() }?;
    start_daemon(cluster, node)
}

pub(super) fn start_daemon(cluster: &Cluster, node: &Host) -> anyhow::Result<()> {
    node.start_daemon()?;
    Ok(node.wait_ready(cluster.timeout())?)
}

pub(super) fn wait_down(cluster: &Cluster, node: &Host) -> anyhow::Result<()> {
    cluster.wait(&format!("{} to be down", node.name()), || {
        let is_down = |row: &Value| row["hostname"] == node.name() && row["status"] == "down";
        list(cluster, "node ls").ok()?.iter().any(is_down).then_some(())
    })
}

/// Waits until the only task of a service runs on a node.
pub(super) fn wait_running_on(cluster: &Cluster, service: &str, node: &Host) -> anyhow::Result<()> {
    cluster.wait(&format!("{service} to run on {}", node.name()), || {
        let tasks = cluster.running(service).ok()?;
        (tasks.len() == 1 && tasks[0].1 == node.name()).then_some(())
    })
}
