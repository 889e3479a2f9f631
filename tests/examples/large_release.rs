//! Measures what a change of all services of a stack costs the leader, for a small and a large stack:
//! `large_release WEFT`.
#![allow(clippy::print_stdout, reason = "the report is the program's output")]

use anyhow::{Context, bail, ensure};
use serde_json::{Map, json};
use std::path::Path;
use std::time::{Duration, Instant};
use std::{fs, thread};
use weft_rig::{DaemonState, Host, Rig};
use weft_tests::{Cluster, Machines, peak_kilobytes, service_variables};

const SMALL: usize = 200;
const LARGE: usize = 2000;
/// Ten times the services may cost so many times as much.
const MAX_RATIO: f64 = 15.0;

/// Generous for a version whose cost grows with the square.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(1800);

/// Unit of the times in /proc (`USER_HZ`).
const TICK: Duration = Duration::from_millis(10);
/// A smaller growth counts as this much: it only tells that the allocator had pages to spare.
const MIN_GROWTH_KB: u64 = 1000;

/// A daemon is at rest if it takes less than 5% of a processor for a second, within a minute.
const REST_PERIOD: Duration = Duration::from_secs(1);
const REST_TIME: Duration = Duration::from_millis(50);
const REST_ATTEMPTS: usize = 60;

/// What the change of one stack has cost.
struct Cost {
    processor: Duration,
    /// The daemon's resident memory before the change, and its peak during it.
    resident_kb: u64,
    peak_kb: u64,
    wall: Duration,
    /// Wall time of `weft stack config --check`.
    check: Duration,
}

impl Cost {
    fn growth_kb(&self) -> u64 {
        self.peak_kb.saturating_sub(self.resident_kb)
    }
}

fn main() -> anyhow::Result<()> {
    let weft = std::env::args().nth(1).context("usage: large_release WEFT")?;
    let weft = Path::new(&weft).canonicalize().with_context(|| format!("cannot find {weft}"))?;
    println!("services  processor  memory before  growth of peak  wall time  config --check");
    let (small, large) = (measure(&weft, SMALL)?, measure(&weft, LARGE)?);

    let processor = large.processor.div_duration_f64(small.processor.max(TICK));
    let memory = large.growth_kb() as f64 / small.growth_kb().max(MIN_GROWTH_KB) as f64;
    let wall = large.wall.div_duration_f64(small.wall);
    let check = large.check.div_duration_f64(small.check);
    println!("   ratio  {processor:>9.1}  {memory:>29.1}  {wall:>9.1}  {check:>14.1}");
    ensure!(processor <= MAX_RATIO, "the processor time grows more than {MAX_RATIO} times");
    ensure!(memory <= MAX_RATIO, "the memory grows more than {MAX_RATIO} times");
    Ok(())
}

/// Deploys a stack on a new daemon, changes all of its services, and prints what that has cost.
fn measure(weft: &Path, services: usize) -> anyhow::Result<Cost> {
    let rig = Rig::new("big-release", weft)?;
    let cluster = Cluster::start_on_rig(rig, &Machines::Namespaces, 1, 0, &[])?;
    let leader = cluster.first_manager();
    let DaemonState::Running(daemon) = leader.daemon() else { bail!("the daemon does not run") };
    let file = cluster.client.dir().join("compose.yaml").display().to_string();
    let deploy = ["stack", "deploy", "-c", &file, "big"];
    fs::write(&file, compose_file(services, 1))?;
    let check = time(leader, &["stack", "config", "-c", &file, "--check"])?;
    time(leader, &deploy)?;

    fs::write(&file, compose_file(services, 2))?;
    let before = processor_time_at_rest(daemon.pid)?;
    // Each call resets the peak, so the second one gives the present size.
    peak_kilobytes(daemon.pid)?;
    let resident_kb = peak_kilobytes(daemon.pid)?;
    let wall = time(leader, &deploy)?;
    let processor = processor_time_at_rest(daemon.pid)?.saturating_sub(before);
    let cost = Cost { processor, resident_kb, peak_kb: peak_kilobytes(daemon.pid)?, wall, check };
    println!(
        "{services:>8}  {processor:>9.2?}  {resident_kb:>10} kB  {:>11} kB  {wall:>9.2?}  {check:>14.2?}",
        cost.growth_kb()
    );

    let variables = service_variables(leader)?;
    let changed = variables.values().filter(|env| env.contains("VERSION=2")).count();
    ensure!(changed == services, "only {changed} of {services} services have the new value");
    cluster.down()?;
    Ok(cost)
}

/// Services without tasks need no engine, and leave only the work of the manager.
fn compose_file(services: usize, version: u32) -> String {
    let service = |number: usize| {
        let route =
            json!({"weft.http.host": format!("site-{number}.test"), "weft.http.port": "80"});
        let service = json!({
            "image": "box:1",
            "pull_policy": "never",
            "environment": {"VERSION": version.to_string()},
            "deploy": {"replicas": 0, "labels": route},
        });
        (format!("site-{number}"), service)
    };
    let services: Map<_, _> = (0..services).map(service).collect();
    format!("{:#}", json!({"services": services}))
}

/// Runs a command, which must succeed, and returns its wall time.
fn time(node: &Host, args: &[&str]) -> anyhow::Result<Duration> {
    let start = Instant::now();
    node.weft_ok_within(COMMAND_TIMEOUT, args)?;
    Ok(start.elapsed())
}

/// Waits for the work that outlasts a command, so that it counts towards that command.
fn processor_time_at_rest(pid: i32) -> anyhow::Result<Duration> {
    for _ in 0..REST_ATTEMPTS {
        let before = processor_time(pid)?;
        thread::sleep(REST_PERIOD);
        let after = processor_time(pid)?;
        if after < before + REST_TIME {
            return Ok(after);
        }
    }
    println!("The daemon is still busy a minute after the command.");
    processor_time(pid)
}

/// Adds `utime` and `stime`, the fields 14 and 15 in proc_pid_stat(5).
fn processor_time(pid: i32) -> anyhow::Result<Duration> {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat"))?;
    // The second field is the name, which may contain anything.
    let (_, rest) = stat.rsplit_once(')').context("a process without a name")?;
    let times = rest.split_whitespace().skip(11).take(2);
    Ok(TICK * times.map(str::parse::<u32>).sum::<Result<u32, _>>()?)
}
