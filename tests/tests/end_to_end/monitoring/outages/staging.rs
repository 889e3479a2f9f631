//! Takes the steps of a row.

use super::table::{Row, file};
use anyhow::{bail, ensure};
use std::process::Command;
use std::thread::sleep;
use std::time::{Duration, Instant};
use weft_rig::{Host, Output};
use weft_tests::{Cluster, Docker, weft_binary};

/// Timeout of a step: some wait for two runs of a job that is scheduled every minute.
const STEP_TIMEOUT: Duration = Duration::from_secs(180);

/// Pause between two attempts of a step. Dozens of rows wait at once.
const RETRY_INTERVAL: Duration = Duration::from_secs(2);

/// Returns the time at which the event was visible to users. An engine that the row installs
/// runs for as long as the caller keeps it.
pub(super) fn stage(
    cluster: &Cluster,
    row: &Row,
    engine: &mut Option<Docker>,
) -> anyhow::Result<Instant> {
    let node = cluster.node(&row.object).unwrap_or(cluster.first_manager());
    for (verb, argument) in &row.steps {
        let began = Instant::now();
        match verb.as_str() {
            "run" | "until" => loop {
                let output = shell(cluster, row, node, argument)?;
                if output.success() {
                    break;
                }
                let retry = verb == "until" && began.elapsed() < STEP_TIMEOUT;
                ensure!(retry, "{verb} {argument}: {}", output.combined());
                sleep(RETRY_INTERVAL);
            },
            "wait" => sleep(Duration::from_secs(argument.parse()?)),
            "disconnect" => node.cut()?,
            "connect" => node.heal()?,
            "power-off" => cluster.rig.cut_power(node)?,
            "stop-daemon" => node.stop_daemon()?,
            "start-daemon" => {
                node.start_daemon()?;
            }
            "install-docker" => {
                let engine = engine.insert(Docker::start(&cluster.rig, node)?);
                engine.import("box:1", &[], &[])?;
                let socket = engine.socket().display().to_string();
                node.stop_daemon()?;
                node.start_daemon_with(&["--container-engine", &socket])?;
            }
            _ => bail!("unknown step {verb}"),
        }
    }
    Ok(Instant::now())
}

fn shell(cluster: &Cluster, row: &Row, node: &Host, line: &str) -> anyhow::Result<Output> {
    let dir = cluster.client.dir().join(&row.object);
    std::fs::create_dir_all(&dir)?;
    let mut command = Command::new("sh");
    command
        .args(["-ec", &format!(". \"$0\"; {line}")])
        .arg(file("steps.sh"))
        .current_dir(&dir)
        .env("WEFT", weft_binary()?)
        .env("WEFT_CONFIG", dir.join("config"))
        .env("WEFT_SOCKET", cluster.first_manager().socket())
        .env("ROUTER", cluster.first_manager().addr().to_string())
        .env("IT", &row.object)
        .env("NODE_DIR", node.dir())
        .env("NODE_STATE", node.state_dir())
        .env("NODE_SOCKET", node.socket());
    Ok(cluster.client.run_within(STEP_TIMEOUT, command)?)
}
