//! P5: measures the rate at which tasks are created and scheduled, with increasing numbers of
//! tasks.
//!
//! Managers run in this process, with real logs on disk and real control loops; the nodes are
//! simulated. All services are created at once. A task counts as placed when it has a node in the
//! state, and as running when its node has reported so.

use crate::options::Options;
use crate::report::{Better, Measurement, Report};
use crate::simulated::{Managers, Mark, Nodes, Progress, service};
use crate::stats::{growth, to_f64};
use anyhow::Context;
use std::time::Duration;
use tokio::time::Instant;
use weft_proto::command::Change;

/// Tasks per second of Swarm mode with a thousand simulated nodes, by published and our own earlier
/// measurements. Not measured in this run.
const SWARM: f64 = 1_200.0;

/// Services in one transaction.
const SERVICES_AT_ONCE: usize = 50;

/// Result for one number of tasks.
#[derive(Clone, Copy, Debug)]
struct Run {
    last: Mark,
    created: f64,
    placed: f64,
    running: f64,
    /// Ratio of the scheduling rates of the second and the first half.
    flatness: f64,
    /// Time from creating one more task until it runs, with all others present.
    one_more: Option<Duration>,
    /// Number of elections meanwhile.
    elections: u64,
}

/// Measures all sizes.
pub(crate) async fn run(options: &Options, report: &mut Report) -> anyhow::Result<()> {
    let mut rates = Vec::new();
    for &tasks in &options.tasks {
        let run = one(options, tasks).await.with_context(|| format!("{tasks} tasks"))?;
        let (nodes, managers) = (options.nodes, options.managers);
        let what =
            format!("tasks created and placed, {tasks} tasks, {nodes} nodes, {managers} managers");
        let size = format!("{tasks} tasks");
        let measurement = Measurement::new("P5", what, "/s", Better::More, vec![run.placed]);
        report.add(measurement.goal(10.0 * SWARM, 50.0 * SWARM));
        let more = [
            ("created only", "/s", Better::More, run.created),
            ("until they run", "/s", Better::More, run.running),
            ("scheduling rate, second half to first half", "x", Better::More, run.flatness),
            (
                "one more task, from request to running",
                "ms",
                Better::Less,
                run.one_more.map_or(f64::NAN, |d| d.as_secs_f64() * 1e3),
            ),
        ];
        for (what, unit, better, value) in more {
            let what = format!("{size}: {what}");
            report.add(Measurement::new("P5", what, unit, better, vec![value]));
        }
        if run.last.running < tasks {
            report.note(format!(
                "P5 with {tasks} tasks was stopped after {} s with {} created, {} placed, {} \
                 running",
                run.last.at.as_secs(),
                run.last.created,
                run.last.placed,
                run.last.running
            ));
        }
        if run.elections > 0 {
            report.note(format!(
                "P5 with {tasks} tasks: the managers elected another leader {} times",
                run.elections
            ));
        }
        rates.push((to_f64(tasks), run.placed));
    }
    if let Some(slope) = growth(&rates) {
        report.note(format!(
            "P5: the scheduling rate changes with the number of tasks with a log-log slope of \
             {slope:.2} (0 is flat)"
        ));
    }
    Ok(())
}

async fn one(options: &Options, tasks: usize) -> anyhow::Result<Run> {
    let dir = tempfile::Builder::new().prefix("weft-bench-p5-").tempdir_in(&options.disk)?;
    let managers = Managers::start(dir.path(), options.managers).await?;
    let measured = measure(options, tasks, &managers).await;
    managers.stop().await;
    measured
}

async fn measure(options: &Options, tasks: usize, managers: &Managers) -> anyhow::Result<Run> {
    let mut nodes = Nodes::join(managers, options.nodes).await?;
    let terms = managers.terms();
    let timeout = Duration::from_secs(options.ceiling);
    let start = Instant::now();
    create_tasks(managers, tasks, options.replicas).await?;
    let mut progress = Progress::default();
    let all_run = nodes.live(&mut progress, start, timeout, |mark| mark.running >= tasks).await?;
    let last = progress.mark(start.elapsed());
    let one_more = if all_run {
        let start = Instant::now();
        create_tasks(managers, 1, 1).await?;
        let found = nodes.live(&mut progress, start, timeout, |mark| mark.running > tasks).await?;
        found.then(|| start.elapsed())
    } else {
        None
    };
    Ok(Run {
        last,
        created: rate(&progress, last, |mark| mark.created),
        placed: rate(&progress, last, |mark| mark.placed),
        running: rate(&progress, last, |mark| mark.running),
        flatness: flatness(&progress, last.placed),
        one_more,
        elections: managers.terms() - terms,
    })
}

/// Creates this many tasks, in services of at most `replicas`.
async fn create_tasks(managers: &Managers, tasks: usize, replicas: usize) -> anyhow::Result<()> {
    let mut services = Vec::new();
    let mut left = tasks;
    while left > 0 {
        let some = left.min(replicas.max(1));
        left -= some;
        services.push(Change::create(service(rand::random(), u32::try_from(some)?)?));
    }
    for chunk in services.chunks(SERVICES_AT_ONCE) {
        managers.propose(chunk.to_vec()).await?.context("services")?;
    }
    Ok(())
}

/// Rate per second at which tasks reached a stage.
fn rate(progress: &Progress, last: Mark, of: fn(&Mark) -> usize) -> f64 {
    let count = of(&last);
    let at = progress.reached(count, of);
    at.map_or(f64::NAN, |at| to_f64(count) / at.as_secs_f64())
}

/// Ratio of the scheduling rates of the second and the first half of `count` tasks.
fn flatness(progress: &Progress, count: usize) -> f64 {
    let placed = |mark: &Mark| mark.placed;
    let half = progress.reached(count / 2, placed);
    let (Some(half), Some(all)) = (half, progress.reached(count, placed)) else {
        return f64::NAN;
    };
    half.as_secs_f64() / (all - half).as_secs_f64()
}
