//! P20: measures the time from a join, with a token at hand, to the first task that runs on the new
//! node, beside Swarm mode.
//!
//! A global service is there already. The daemon of the new machine runs, and has the image where
//! there is one. The task runs when its process does, which both sides show in `/proc`.

use crate::comparison::{SWARM, rig};
use crate::data_plane::TestCluster;
use crate::options::Options;
use crate::peers::{Swarm, SwarmService};
use crate::report::{Better, Measurement, Report};
use anyhow::Context;
use std::fs;
use std::time::{Duration, Instant};
use tokio::task::block_in_place;
use weft_rig::contract;
use weft_tests::CEILING;

/// Seconds that the tasks of each side sleep: their processes are recognised by them.
const OURS: &str = "7654321";
const THEIRS: &str = SwarmService::SLEEP;
/// Interval between two looks at the processes.
const LOOK: Duration = Duration::from_millis(2);

/// Measures a swarm first, then a cluster of as many managers.
pub(crate) async fn run(options: &Options, report: &mut Report) -> anyhow::Result<()> {
    let theirs = match options.no_peers {
        true => Vec::new(),
        false => swarm(options).await.unwrap_or_else(|error| {
            report.note(format!("P20: not compared with Swarm mode: {error:#}"));
            Vec::new()
        }),
    };
    let cluster = TestCluster::start(options, 3, 0)?;
    let ours = block_in_place(|| joins(options, &cluster))?;
    let what = "a node joins, to its first task";
    let finding = Measurement::new("P20", what, "ms", Better::Less, ours);
    report.add(match theirs.is_empty() {
        true => finding.goal(1000.0, 300.0),
        false => finding.beside(SWARM, theirs).goal(0.3, 0.3),
    });
    Ok(())
}

fn joins(options: &Options, cluster: &TestCluster) -> anyhow::Result<Vec<f64>> {
    let founder = cluster.founder();
    let create = ["service", "create", "--name", "crew", "--mode", "global"];
    founder.weft_ok(&[&create[..], &["--", "sleep", OURS]].concat())?;
    let token = founder.weft_ok(&contract::join_token("worker"))?;
    let manager = founder.addr().to_string();
    let mut waits = Vec::new();
    for round in 0..options.rounds {
        let host = cluster.inner.rig.host(&format!("late{round}"))?;
        host.start_daemon()?;
        host.wait_ready(CEILING)?;
        let join = contract::join(token.trim(), &manager, &host.addr().to_string());
        waits.push(until_another_sleeps(OURS, || Ok(host.weft_ok(&join).map(drop)?))?);
    }
    Ok(waits)
}

async fn swarm(options: &Options) -> anyhow::Result<Vec<f64>> {
    let rig = block_in_place(|| rig(options))?;
    let dir = rig.layout().state;
    let swarm = Swarm::start(&rig, 3, 0).await?;
    let mut crew = block_in_place(|| SwarmService::start(swarm, &dir))?;
    let token = crew.swarm().token("Worker").await?;
    let mut waits = Vec::new();
    for round in 0..options.rounds {
        let host = crew.newcomer(&rig, &format!("late{round}"), &dir).await?;
        let runtime = tokio::runtime::Handle::current();
        let join = || runtime.block_on(crew.swarm().join(&host, &token));
        waits.push(block_in_place(|| until_another_sleeps(THEIRS, join))?);
    }
    Ok(waits)
}

/// Milliseconds from the beginning of `join` until one more process sleeps for so long.
fn until_another_sleeps(
    seconds: &str,
    join: impl FnOnce() -> anyhow::Result<()>,
) -> anyhow::Result<f64> {
    // Those of the last node may just have begun.
    let before = sleepers(seconds)?;
    let start = Instant::now();
    join()?;
    while sleepers(seconds)? <= before {
        anyhow::ensure!(start.elapsed() < CEILING, "no task runs on the new node");
        std::thread::sleep(LOOK);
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
