//! `weft stack rm` finishes although the daemon that it talks to is killed.

use anyhow::{Context, ensure};
use serde_json::{Map, json};
use std::fs;
use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Stdio};
use weft_rig::{Host, contract};
use weft_tests::{Cluster, TIMEOUT, Workstation, weft_binary};

const SERVICES: usize = 60;
const REMOVE: [&str; 3] = ["stack", "rm", "many"];

/// A kill meets either a read or a write, so there are many: one after so many lines of output.
const LINES_PER_KILL: usize = 5;

#[test]
fn a_stack_is_removed_although_the_only_manager_is_killed_again_and_again() -> anyhow::Result<()> {
    let cluster = with_stack("rmalone", 1)?;
    let manager = cluster.first_manager();
    let mut command = Command::new(weft_binary()?);
    command.args(contract::socket_option(&manager.socket())).args(REMOVE);
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());

    let removal = manager.spawn(&mut command)??;
    interrupt(removal, usize::MAX, || cluster.restart(manager))?;

    check_nothing_is_left(&cluster)?;
    cluster.down()
}

#[test]
fn a_stack_is_removed_through_another_manager_if_the_first_stays_down() -> anyhow::Result<()> {
    let cluster = with_stack("rmcontext", 3)?;
    let laptop = Workstation::new(&cluster.client)?;
    laptop.add_user(&cluster, "ada", &["--role", "admin"])?;

    let removal = laptop.spawn(laptop.command("ada", &REMOVE)?)?;
    interrupt(removal, 1, || Ok(manager_in_use(&cluster)?.kill_daemon()?))?;

    check_nothing_is_left(&cluster)?;
    cluster.down()
}

/// Starts a cluster, and deploys services without tasks, which need no engine.
fn with_stack(name: &str, managers: usize) -> anyhow::Result<Cluster> {
    let cluster = Cluster::start(name, managers, 0)?.with_short_releases()?;
    let service = json!({"image": "box:1", "pull_policy": "never", "deploy": {"replicas": 0}});
    let services: Map<_, _> =
        (0..SERVICES).map(|number| (format!("idle-{number}"), service.clone())).collect();
    let file = cluster.client.dir().join("compose.yaml");
    fs::write(&file, json!({"services": services}).to_string())?;
    let deploy = ["stack", "deploy", "-c", &file.display().to_string(), "many"];
    cluster.first_manager().weft_ok_within(TIMEOUT, &deploy)?;
    ensure!(cluster.command("service ls --quiet", "")?.lines().count() == SERVICES);
    Ok(cluster)
}

/// Calls `kill` up to so many times while a command runs, which must still succeed.
fn interrupt(
    mut command: Child,
    max_kills: usize,
    kill: impl Fn() -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let stdout = command.stdout.take().context("the command has no output")?;
    let mut kills = 0;
    for line in BufReader::new(stdout).lines().step_by(LINES_PER_KILL) {
        line?;
        if kills < max_kills && command.try_wait()?.is_none() {
            kill()?;
            kills += 1;
        }
    }
    let output = command.wait_with_output()?;
    let errors = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{} after {kills} kills: {errors}", output.status);
    ensure!(kills > 0, "the command has ended before the first kill");
    Ok(())
}

/// Finds the manager that the client's machine is connected to.
fn manager_in_use(cluster: &Cluster) -> anyhow::Result<&Host> {
    let connections = cluster.client.sh_ok(&["ss", "-Htn", "state", "established"])?;
    let is_in_use = |manager: &&Host| {
        connections.contains(&format!("{}:{}", manager.addr(), contract::CONTROL_PORT))
    };
    let found = cluster.managers.iter().find(is_in_use);
    found.with_context(|| format!("no connection to a manager: {connections}"))
}

fn check_nothing_is_left(cluster: &Cluster) -> anyhow::Result<()> {
    for kind in ["service", "network"] {
        let list = || cluster.query_json(&[kind, "ls", "--format", "json"]).ok();
        let listed = cluster.wait("a manager to respond", list)?.to_string();
        ensure!(!listed.contains("many_"), "a {kind} is left: {listed}");
    }
    Ok(())
}
