//! P20: measures the time from a join, with an existing token, to the first task that runs on the
//! new node, in comparison to Swarm mode.
//!
//! A global service already exists. The daemon on the new machine is running, and has the image if
//! one is needed. The task counts as running when its process appears in `/proc`.

use crate::comparison::rig;
use crate::data_plane::TestCluster;
use crate::options::Options;
use crate::peers::program::SWARM;
use crate::peers::{Machine, SwarmService};
use crate::report::{Better, Measurement, Report};
use anyhow::Context;
use std::fs;
use std::time::{Duration, Instant};
use tokio::task::block_in_place;
use weft_rig::contract;
use weft_tests::TIMEOUT;

/// Seconds that the tasks of each side sleep, which identify their processes.
const WEFT_SLEEP: &str = "7654321";
const SWARM_SLEEP: &str = SwarmService::SLEEP;
/// Polling interval of the process list.
const POLL_INTERVAL: Duration = Duration::from_millis(2);

/// Measures a swarm first, then a cluster of as many managers.
pub(crate) fn run(options: &Options, report: &mut Report) -> anyhow::Result<()> {
    let theirs = if options.no_peers {
        Vec::new()
    } else {
        block_in_place(|| swarm(options)).unwrap_or_else(|error| {
            report.note(format!("P20: not compared with Swarm mode: {error:#}"));
            Vec::new()
        })
    };
    let cluster = TestCluster::start(options, 3, 0)?;
    let ours = block_in_place(|| joins(options, &cluster))?;
    let what = "node join, to its first task";
    let measurement = Measurement::new("P20", what, "ms", Better::Less, ours);
    report.add(if theirs.is_empty() {
        measurement.goal(1000.0, 300.0)
    } else {
        measurement.compared_with(SWARM.label(), theirs).goal(0.3, 0.3)
    });
    Ok(())
}

fn joins(options: &Options, cluster: &TestCluster) -> anyhow::Result<Vec<f64>> {
    let first_manager = cluster.first_manager();
    let create = ["service", "create", "--name", "crew", "--mode", "global"];
    first_manager.weft_ok(&[&create[..], &["--", "sleep", WEFT_SLEEP]].concat())?;
    let token = first_manager.weft_ok(&contract::join_token("worker"))?;
    let manager = first_manager.addr().to_string();
    let mut latencies = Vec::new();
    for round in 0..options.rounds {
        let host = cluster.inner.rig.host(&format!("late{round}"))?;
        host.start_daemon()?;
        host.wait_ready(TIMEOUT)?;
        let join = contract::join(token.trim(), &manager, &host.addr().to_string());
        latencies.push(until_another_sleeps(WEFT_SLEEP, || Ok(host.weft_ok(&join).map(drop)?))?);
    }
    Ok(latencies)
}

fn swarm(options: &Options) -> anyhow::Result<Vec<f64>> {
    let rig = rig(options)?;
    let mut swarm = SwarmService::start(&rig)?.swarm;
    let token = swarm.token("worker")?;
    let mut latencies = Vec::new();
    for round in 0..options.rounds {
        let machine = Machine::start(&rig, &format!("late{round}"))?;
        latencies.push(until_another_sleeps(SWARM_SLEEP, || swarm.join(&machine, &token))?);
        swarm.machines.push(machine);
    }
    Ok(latencies)
}

/// Milliseconds from the start of `join` until one more process sleeps for this duration.
fn until_another_sleeps(
    seconds: &str,
    join: impl FnOnce() -> anyhow::Result<()>,
) -> anyhow::Result<f64> {
    // The tasks of the previous node may have just started.
    let before = sleepers(seconds)?;
    let start = Instant::now();
    join()?;
    while sleepers(seconds)? <= before {
        anyhow::ensure!(start.elapsed() < TIMEOUT, "no task runs on the new node");
        std::thread::sleep(POLL_INTERVAL);
    }
    Ok(start.elapsed().as_secs_f64() * 1e3)
}

/// Counts the processes of this machine that execute `sleep SECONDS`, in any container.
fn sleepers(seconds: &str) -> anyhow::Result<usize> {
    let wanted = format!("sleep\0{seconds}\0");
    let processes = fs::read_dir("/proc").context("list processes")?;
    Ok(processes
        .filter_map(|one| fs::read(one.ok()?.path().join("cmdline")).ok())
        .filter(|command| command.ends_with(wanted.as_bytes()))
        .count())
}
