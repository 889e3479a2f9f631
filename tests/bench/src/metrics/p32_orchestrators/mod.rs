//! P32: compares Weft, Nomad and Swarm mode with real containers.
//!
//! Each turn has a new cluster of three managers and a worker, which all run containers. Times come
//! from the engines' events, since each system means something else by "running".
//! `tests/bench/performance.md.in` says what differs between the sides, and which defaults decide.

mod events;
mod nomad;
mod swarm;
mod weft;

use crate::comparison::rig;
use crate::options::Options;
use crate::peers::program::{NOMAD, SWARM};
use crate::peers::{Machine, TIMEOUT, cpu_with_children, memory};
use crate::report::{Better, Measurement, Report};
use anyhow::{Context, ensure};
use events::Events;
use std::fs;
use std::thread::sleep;
use std::time::{Duration, Instant};
use tokio::task::{block_in_place, yield_now};
use weft_proto::time::{Clock, SystemClock};
use weft_rig::Rig;

const MANAGERS: usize = 3;
const NODES: usize = MANAGERS + 1;
const SERVICE: &str = "web";
/// How Weft and Swarm mode update the service. Nomad's job says the same.
const UPDATE: [&str; 6] =
    ["--update-parallelism", "10", "--update-monitor", "1ms", "--update-order", "stop-first"];
/// Default duration of the measurement at rest: idle Go programs collect garbage every two minutes.
const REST: Duration = Duration::from_secs(120);
/// Pause between two looks at the events. They carry their times, so it costs no precision.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// Timeout of a write during an election, before it is repeated.
const WRITE_TIMEOUT: Duration = Duration::from_secs(2);
/// A cluster is done with a step once it takes less than this percentage of a core for so long.
const QUIET_PERCENT: f64 = 50.0;
const QUIET_TIME: Duration = Duration::from_secs(2);
/// Longest wait for that: a system may take more even at rest.
const SETTLE_LIMIT: Duration = Duration::from_secs(30);

/// An orchestrator, driven by its command line. No command waits for containers.
trait System {
    /// The managers, then the worker.
    fn machines(&self) -> &[Machine];
    /// Creates the service.
    fn deploy(&self, replicas: usize) -> anyhow::Result<()>;
    /// Changes its environment.
    fn update(&self, replicas: usize) -> anyhow::Result<()>;
    /// Returns the index of the leader.
    fn find_leader(&self) -> anyhow::Result<usize>;
    /// Kills the daemon of a manager.
    fn kill_manager(&mut self, manager: usize) -> anyhow::Result<()>;
    /// Stores a file under a new name through a manager, within [`WRITE_TIMEOUT`].
    fn write(&self, manager: usize, name: &str, file: &str) -> anyhow::Result<()>;
}

type Start = fn(&Rig) -> anyhow::Result<Box<dyn System>>;

/// One system, and the rows of each of its turns.
struct Side {
    name: String,
    options: Options,
    start: Start,
    turns: Vec<Vec<Row>>,
}

struct Row {
    what: String,
    unit: &'static str,
    value: f64,
}

/// Measures the systems in turns, with another one first in each round.
pub(crate) async fn run(options: &Options, report: &mut Report) -> anyhow::Result<()> {
    ensure!(
        options.containers >= NODES,
        "--containers must be at least {NODES}, one for each node"
    );
    let side = |name: String, start: Start| Side {
        name,
        options: options.clone(),
        start,
        turns: Vec::new(),
    };
    let mut sides = vec![side("Weft".to_owned(), weft::start)];
    sides.extend(
        options.other_builds().map(|(name, options)| Side { options, ..side(name, weft::start) }),
    );
    if !options.no_peers {
        let name = NOMAD.installed().context("nomad is not in PATH: make bench fetches it")?;
        sides.extend([side(name, nomad::start), side(SWARM.label(), swarm::start)]);
    }
    let count = sides.len();
    for index in (0..options.rounds).flat_map(|round| round..round + count) {
        let side = &mut sides[index % count];
        let rows = block_in_place(|| turn(side)).with_context(|| side.name.clone())?;
        side.turns.push(rows);
        // Lets a signal end the run.
        yield_now().await;
    }
    let (ours, peers) = sides.split_first().context("no system")?;
    for (index, row) in ours.turns.first().context("no round")?.iter().enumerate() {
        let values = |side: &Side| side.turns.iter().map(|turn| turn[index].value).collect();
        let measured = Measurement::new("P32", &row.what, row.unit, Better::Less, values(ours));
        for peer in peers {
            report.add(measured.clone().compared_with(&peer.name, values(peer)));
        }
        if peers.is_empty() {
            report.add(measured);
        }
    }
    Ok(())
}

fn turn(side: &Side) -> anyhow::Result<Vec<Row>> {
    let options = &side.options;
    let mut rows = Vec::new();
    let mut add = |what: &str, unit: &'static str, value: f64| {
        eprintln!("P32: {}: {what}: {value:.2} {unit}", side.name);
        rows.push(Row { what: what.to_owned(), unit, value });
    };
    let (count, limit) = (options.containers, Duration::from_secs(options.ceiling));
    let rig = rig(options)?;
    let mut system = (side.start)(&rig)?;
    let machines = system.machines();
    let mut engines: Vec<Events> = machines.iter().map(Events::follow).collect::<Result<_, _>>()?;
    settle(machines)?;
    add("memory of the empty cluster", "MB", megabytes(machines)?);

    let took = until_started(&mut engines, count, limit, || system.deploy(count));
    add(&format!("start {count} containers"), "s", took.context("deploy")?);
    settle(machines)?;
    if let Some(rest) = options.rest_or(REST) {
        let used = cpu_percent(machines, rest)?;
        add(&format!("CPU time at rest with {count} containers"), "% of a core", used);
    }
    add(&format!("memory at rest with {count} containers"), "MB", megabytes(machines)?);

    let took = until_started(&mut engines, count, limit, || system.update(count));
    add(&format!("update {count} containers, ten at a time"), "s", took.context("update")?);
    settle(machines)?;

    let lost = engines.pop().context("no worker")?.running()?.len();
    ensure!(lost > 0, "the worker runs no container: raise --containers");
    let worker = &machines[MANAGERS].host;
    let cut_power = || Ok(worker.cut().and_then(|()| worker.kill_all())?);
    let took = until_started(&mut engines, lost, limit, cut_power);
    add("replace the containers of a dead node", "s", took.context("lose the worker")?);
    add("containers on that node", "", lost as f64);
    settle(machines)?;

    let took = lose_leader(&rig, system.as_mut()).context("lose the leader")?;
    add("leader killed, to the next write by the command line", "s", took);
    Ok(rows)
}

/// Returns the seconds from the start of `action` until `count` new containers run.
fn until_started(
    engines: &mut [Events],
    count: usize,
    limit: Duration,
    action: impl FnOnce() -> anyhow::Result<()>,
) -> anyhow::Result<f64> {
    let (start, start_ms) = (Instant::now(), SystemClock.timestamp().as_millis());
    action()?;
    loop {
        let mut times: Vec<i64> = Vec::new();
        for engine in engines.iter_mut() {
            times.extend(engine.running()?.into_iter().filter(|at| *at >= start_ms));
        }
        times.sort_unstable();
        if let Some(last) = times.get(count - 1) {
            return Ok((last - start_ms) as f64 / 1e3);
        }
        ensure!(start.elapsed() < limit, "{} of {count} new containers run", times.len());
        sleep(POLL_INTERVAL);
    }
}

/// Returns the seconds from killing the leader to the next write.
fn lose_leader(rig: &Rig, system: &mut dyn System) -> anyhow::Result<f64> {
    let file = rig.layout().state.join("value").display().to_string();
    fs::write(&file, "x")?;
    let leader = system.find_leader()?;
    let survivor = (leader + 1) % MANAGERS;
    let start = Instant::now();
    system.kill_manager(leader)?;
    // A write that timed out may have taken its name.
    while let Err(error) = system.write(survivor, &format!("c{}", rand::random::<u64>()), &file) {
        ensure!(start.elapsed() < TIMEOUT, "no write succeeds: {error:#}");
    }
    Ok(start.elapsed().as_secs_f64())
}

/// Waits for the work that a step leaves behind.
fn settle(machines: &[Machine]) -> anyhow::Result<()> {
    let start = Instant::now();
    while cpu_percent(machines, QUIET_TIME)? > QUIET_PERCENT && start.elapsed() < SETTLE_LIMIT {}
    Ok(())
}

/// Lists all processes: orchestrator, engines, their helpers, and containers.
fn pids(machines: &[Machine]) -> anyhow::Result<Vec<i32>> {
    let mut pids = Vec::new();
    for machine in machines {
        pids.extend(machine.host.processes()?.iter().map(|process| process.pid));
    }
    Ok(pids)
}

/// Returns the percentage of a core that they take during `time`.
fn cpu_percent(machines: &[Machine], time: Duration) -> anyhow::Result<f64> {
    let read = |pid: i32| Some((pid, cpu_with_children(pid).ok()?));
    let pids = pids(machines)?;
    let start = Instant::now();
    let before: Vec<(i32, Duration)> = pids.into_iter().filter_map(read).collect();
    sleep(time);
    let elapsed = start.elapsed();
    let used: Duration =
        before.into_iter().filter_map(|(pid, before)| read(pid)?.1.checked_sub(before)).sum();
    Ok(100.0 * used.div_duration_f64(elapsed))
}

/// Returns their memory. Shared pages count once.
fn megabytes(machines: &[Machine]) -> anyhow::Result<f64> {
    let sizes = pids(machines)?.into_iter().filter_map(|pid| memory(pid).ok());
    Ok(sizes.map(|size| size.proportional).sum::<u64>() as f64 / 1e6)
}
