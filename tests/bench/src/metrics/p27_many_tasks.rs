//! P27: measures the CPU time of a node with many tasks on one network: for one small service that
//! is created and removed, for starting those tasks, and at rest.
//!
//! Each build runs a cluster of one node. Its CPU time is that of the daemon and of all its
//! descendants, whether they run or have ended. Last, a worker that is no manager is measured at
//! rest, with one HTTP route.

use crate::data_plane::TestCluster;
use crate::options::Options;
use crate::peers::cpu;
use crate::report::{Better, Measurement, Report};
use anyhow::{Context, bail};
use std::fs;
use std::thread::sleep;
use std::time::{Duration, Instant};
use weft_kernel::netns::Netns;
use weft_rig::{DaemonState, Host};
use weft_worker_network::NetnsPaths;
use weft_worker_network::dataplane::CHECK_EVERY;

const NETWORK: &str = "shared";
const MANY: &str = "many";
const SMALL: &str = "small";

/// Wait after a change for the work that follows it: the node checks its own deletions, and saves
/// the names for the standby resolver, each after a second.
const AFTERMATH: Duration = Duration::from_millis(1_500);

/// Unit of the times in /proc (`USER_HZ`).
const TICK: Duration = Duration::from_millis(10);

/// Goal and moonshot for an idle worker, in percent of a core.
const IDLE_WORKER_GOAL: (f64, f64) = (1.0, 0.3);

/// The node of one build.
pub(super) struct Side {
    name: String,
    cluster: TestCluster,
    node: Host,
    daemon: i32,
    timeout: Duration,
}

/// Measures each size with all builds in turns.
pub(crate) fn run(options: &Options, report: &mut Report) -> anyhow::Result<()> {
    let sides = start_sides(options, 0)?;
    // The node is also a manager, which has work at rest that does not depend on the tasks.
    at_rest(report, &sides, "with 0 tasks", options.time(), None)?;
    let mut running = 0;
    for &tasks in &options.tasks_on_node {
        let what = format!("CPU time for scaling from {running} to {tasks} tasks");
        let scaling = in_turns(&sides, 1, |side| side.scale(tasks))?;
        add(report, &sides, (&what, "ms"), &scaling, None);
        let what = format!("CPU time for creating and removing a service among {tasks} tasks");
        let changes = in_turns(&sides, options.rounds, |side| side.create_and_remove(tasks))?;
        let is_largest = options.tasks_on_node.last() == Some(&tasks);
        add(report, &sides, (&what, "ms"), &changes, is_largest.then_some((0.25, 0.14)));
        running = tasks;
    }
    // Long enough for exactly one periodic check.
    let Some(rest) = options.rest_or(CHECK_EVERY) else {
        return Ok(());
    };
    at_rest(report, &sides, &format!("with {running} tasks"), rest, None)?;
    drop(sides);
    for side in start_sides(options, 1)? {
        let web = "service create --name web --constraint node.role==worker \
                   --label weft.http.host=web.test --label weft.http.port=8000 -- weft whoami";
        side.scale(running)?;
        side.weft(&web.split_whitespace().collect::<Vec<_>>())?;
        side.settle(running + 1)?;
        let what = format!("with {running} tasks and a route on a worker {}", side.name);
        at_rest(report, &[side], what.trim_end(), rest, Some(IDLE_WORKER_GOAL))?;
    }
    Ok(())
}

/// Starts a cluster for each build. Its last node runs the tasks, and is measured.
fn start_sides(options: &Options, workers: usize) -> anyhow::Result<Vec<Side>> {
    let mut sides = vec![Side::start(String::new(), options, workers, &[])?];
    for (name, options) in options.other_builds() {
        sides.push(Side::start(name, &options, workers, &[])?);
    }
    Ok(sides)
}

/// Measures all sides at the same time, while nothing changes.
fn at_rest(
    report: &mut Report,
    sides: &[Side],
    load: &str,
    rest: Duration,
    goal: Option<(f64, f64)>,
) -> anyhow::Result<()> {
    let used = || sides.iter().map(Side::cpu).collect::<anyhow::Result<Vec<_>>>();
    let (before, start) = (used()?, Instant::now());
    sleep(rest);
    let percent = |(after, before): (Duration, Duration)| {
        vec![100.0 * after.saturating_sub(before).div_duration_f64(start.elapsed())]
    };
    let values: Vec<Vec<f64>> = used()?.into_iter().zip(before).map(percent).collect();
    let what = format!("CPU time at rest {load}, over {} s", rest.as_secs());
    let unit = "% of a core";
    match goal {
        Some((first, moonshot)) => report.add(
            Measurement::new("P27", what.as_str(), unit, Better::Less, values.concat())
                .goal(first, moonshot),
        ),
        None => add(report, sides, (&what, unit), &values, None),
    }
    Ok(())
}

/// Returns, for each side, the milliseconds of CPU time that `work` took it in each round.
fn in_turns(
    sides: &[Side],
    rounds: usize,
    work: impl Fn(&Side) -> anyhow::Result<()>,
) -> anyhow::Result<Vec<Vec<f64>>> {
    let mut values = vec![Vec::new(); sides.len()];
    for round in 0..rounds {
        let mut turns: Vec<_> = sides.iter().zip(&mut values).collect();
        if round % 2 == 1 {
            turns.reverse();
        }
        for (side, values) in turns {
            let before = side.cpu()?;
            work(side)?;
            values.push(side.cpu()?.saturating_sub(before).as_secs_f64() * 1e3);
        }
    }
    Ok(values)
}

/// Reports the values of the first side, compared with each of the others.
fn add(
    report: &mut Report,
    sides: &[Side],
    (what, unit): (&str, &'static str),
    values: &[Vec<f64>],
    goal: Option<(f64, f64)>,
) {
    let ours = values.first().cloned().unwrap_or_default();
    let ours = Measurement::new("P27", what, unit, Better::Less, ours);
    for (side, values) in sides.iter().zip(values).skip(1) {
        let compared = ours.clone().compared_with(&side.name, values.clone());
        report.add(match goal {
            Some((first, moonshot)) => compared.goal(first, moonshot),
            None => compared,
        });
    }
    if sides.len() == 1 {
        report.add(ours);
    }
}

impl Side {
    /// `flags` are those of the measured daemon.
    pub(super) fn start(
        name: String,
        options: &Options,
        workers: usize,
        flags: &[&str],
    ) -> anyhow::Result<Side> {
        let cluster = TestCluster::start(options, 1, workers)?;
        let node = cluster.inner.nodes().last().context("the cluster has no node")?.clone();
        if !flags.is_empty() {
            node.stop_daemon()?;
            node.start_daemon_with(flags)?;
            node.wait_ready(cluster.inner.timeout())?;
        }
        let DaemonState::Running(daemon) = node.daemon() else {
            bail!("the daemon does not run");
        };
        let timeout = Duration::from_secs(options.ceiling);
        let side = Side { name, cluster, node, daemon: daemon.pid, timeout };
        side.weft(&["network", "create", NETWORK])?;
        side.create(MANY, 0)?;
        Ok(side)
    }

    fn weft(&self, args: &[&str]) -> anyhow::Result<()> {
        self.cluster.first_manager().weft_ok_within(self.timeout, args)?;
        Ok(())
    }

    fn create(&self, name: &str, replicas: usize) -> anyhow::Result<()> {
        let create = format!("service create --name {name} --network {NETWORK}");
        let place = format!("--constraint node.hostname=={}", self.node.name());
        let line = format!("{create} {place} --replicas {replicas} -- sleep infinity");
        self.weft(&line.split(' ').collect::<Vec<_>>())
    }

    pub(super) fn scale(&self, tasks: usize) -> anyhow::Result<()> {
        self.weft(&["service", "scale", &format!("{MANY}={tasks}")])?;
        self.settle(tasks)
    }

    pub(super) fn create_and_remove(&self, others: usize) -> anyhow::Result<()> {
        self.create(SMALL, 1)?;
        self.settle(others + 1)?;
        self.weft(&["service", "rm", SMALL])?;
        self.settle(others)
    }

    /// Waits until the node has this many tasks and is done with them. Asking the daemon would cost
    /// it CPU time.
    fn settle(&self, tasks: usize) -> anyhow::Result<()> {
        let paths = NetnsPaths::below(&self.node.run_dir());
        self.cluster.inner.wait(&format!("the namespaces of {tasks} tasks"), || {
            let found = Netns::list(paths.dir()).ok()?;
            (found.iter().filter_map(|path| NetnsPaths::task_at(path)).count() == tasks)
                .then_some(())
        })?;
        sleep(AFTERMATH);
        Ok(())
    }

    fn cpu(&self) -> anyhow::Result<Duration> {
        tree_cpu(self.daemon)
    }
}

/// Reads the CPU time of a process, of the children that it has waited for, and of those that run.
fn tree_cpu(pid: i32) -> anyhow::Result<Duration> {
    let path = format!("/proc/{pid}/stat");
    let stat = fs::read_to_string(&path).with_context(|| format!("read {path}"))?;
    // `cutime` and `cstime` are the fields 16 and 17, and the second is a name that may have spaces.
    let fields = stat.rsplit_once(')').with_context(|| format!("{path} has no name"))?.1;
    let mut sum = cpu(pid)?;
    for ticks in fields.split_whitespace().skip(13).take(2) {
        sum += TICK * ticks.parse::<u32>()?;
    }
    for thread in fs::read_dir(format!("/proc/{pid}/task"))? {
        // A thread may end meanwhile.
        let children = fs::read_to_string(thread?.path().join("children")).unwrap_or_default();
        for child in children.split_whitespace() {
            sum += tree_cpu(child.parse()?)?;
        }
    }
    Ok(sum)
}
