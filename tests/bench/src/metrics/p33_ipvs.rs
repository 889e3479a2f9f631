//! P33: repeats P9, P10 and P27 with IPVS beside nftables, on a kernel that also has WireGuard.
//!
//! IPVS works in threads of the kernel, so CPU time is that of the whole guest, and only one cluster
//! runs at a time.

use super::p10_vip_updates::updates;
use super::p27_many_tasks::Side;
use crate::data_plane::{Server, TempNetns, VipClient, connections};
use crate::guest;
use crate::options::Options;
use crate::peers::cpu_with_children;
use crate::report::{Better, Measurement, Report};
use crate::stats::{interleaved, median};
use anyhow::Context;
use std::fs;
use std::thread::sleep;
use std::time::Duration;
use tokio::task::block_in_place;
use weft_proto::object::VipBackend;
use weft_worker_network::dataplane::CHECK_EVERY;

const PORT: u16 = 8000;
const BASELINE: &str = "nftables";

/// Measures in a guest, or directly if this process already runs in one.
pub(crate) async fn run(options: &Options, report: &mut Report) -> anyhow::Result<()> {
    if !options.inside {
        let sizes = u32::try_from(options.services.len() + options.tasks_on_node.len())?;
        let each = Duration::from_secs(options.ceiling) * sizes
            + options.rest_or(CHECK_EVERY).unwrap_or_default();
        return guest::run("p33", options, each * 2, report);
    }
    let ours = block_in_place(|| many_tasks(options, "ipvs"))?;
    let theirs = block_in_place(|| many_tasks(options, BASELINE))?;
    for (ours, theirs) in ours.into_iter().zip(theirs) {
        report.add(ours.compared_with(BASELINE, theirs.values));
    }
    // Last, since the kernel is slow to free thousands of services.
    for services in &options.services {
        many_services(options, *services, report).await?;
    }
    Ok(())
}

async fn many_services(
    options: &Options,
    services: u32,
    report: &mut Report,
) -> anyhow::Result<()> {
    let dir = tempfile::tempdir()?;
    let space = TempNetns::new(dir.path().join("server"))?;
    let _server = Server::closing(space.netns(), PORT)?;
    let mut callers = [
        VipClient::new(dir.path(), &space, 1, services, VipBackend::Nftables).await?,
        VipClient::new(dir.path(), &space, 2, services, VipBackend::Ipvs).await?,
    ];
    let (mut rates, mut times) = ([Vec::new(), Vec::new()], [Vec::new(), Vec::new()]);
    for side in interleaved(options.rounds).map(usize::from) {
        times[side].push(median(&updates(&mut callers[side]).await?));
    }
    for side in interleaved(options.rounds).map(usize::from) {
        let (from, to) = (callers[side].netns(), [(callers[side].middle(), PORT).into()]);
        rates[side].push(block_in_place(|| connections(from, &to, options.time() / 5))?.rate);
    }
    for (what, unit, better, [theirs, ours]) in [
        ("new connections/s", "/s", Better::More, rates),
        ("endpoint update", "ms", Better::Less, times),
    ] {
        let measured =
            Measurement::new("P33", format!("{what}, {services} services"), unit, better, ours);
        report.add(measured.compared_with(BASELINE, theirs));
    }
    Ok(())
}

/// Measures a manager, and a worker with all tasks.
fn many_tasks(options: &Options, backend: &str) -> anyhow::Result<Vec<Measurement>> {
    let side = Side::start(String::new(), options, 1, &["--vip-backend", backend])?;
    let (mut rows, mut running) = (Vec::new(), 0);
    let mut add = |what: String, unit, values| {
        rows.push(Measurement::new("P33", what, unit, Better::Less, values))
    };
    for &tasks in &options.tasks_on_node {
        add(
            format!("CPU time for scaling from {running} to {tasks} tasks"),
            "s",
            vec![cpu_of(|| side.scale(tasks))?],
        );
        let changes = (0..options.rounds).map(|_| cpu_of(|| side.create_and_remove(tasks)));
        add(
            format!("CPU time for creating and removing a service among {tasks} tasks"),
            "s",
            changes.collect::<Result<_, _>>()?,
        );
        running = tasks;
    }
    if let Some(rest) = options.rest_or(CHECK_EVERY) {
        let (used, switches, seconds) = (machine_cpu()?, context_switches()?, rest.as_secs_f64());
        sleep(rest);
        let load = format!("at rest with {running} tasks, over {seconds} s");
        add(
            format!("CPU time {load}"),
            "% of a core",
            vec![100.0 * (machine_cpu()? - used) / seconds],
        );
        add(
            format!("context switches {load}"),
            "/s",
            vec![(context_switches()? - switches) / seconds],
        );
    }
    Ok(rows)
}

fn cpu_of(work: impl FnOnce() -> anyhow::Result<()>) -> anyhow::Result<f64> {
    let before = machine_cpu()?;
    work()?;
    Ok(machine_cpu()? - before)
}

/// Returns the seconds of all processes, and of the kernel's threads. This one, its commands and
/// init, which polls for commands, do not count.
fn machine_cpu() -> anyhow::Result<f64> {
    let skipped = [1, i32::try_from(std::process::id())?];
    let pids =
        fs::read_dir("/proc")?.filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok());
    Ok(pids
        .filter(|pid| !skipped.contains(pid))
        .flat_map(cpu_with_children)
        .sum::<Duration>()
        .as_secs_f64())
}

fn context_switches() -> anyhow::Result<f64> {
    let stat = fs::read_to_string("/proc/stat")?;
    Ok(stat
        .lines()
        .find_map(|line| line.strip_prefix("ctxt "))
        .context("/proc/stat has no ctxt")?
        .parse()?)
}
