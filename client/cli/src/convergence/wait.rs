//! Waits until a service has converged.

use crate::cli_context::CliContext;
use crate::convergence::progress_reporter::ProgressReporter;
use crate::error::{Interrupted, StillRunning};
use crate::fetch;
use anyhow::bail;
use clap::Args;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::time::{Instant, sleep, sleep_until};
use weft_client::{Client, RequestError, release};
use weft_deploy::plan::is_paused;
use weft_deploy::progress;
use weft_deploy::progress::{Goal, Progress};
use weft_deploy::replica::is_working;
use weft_proto::object::{Node, NodeState, ReleaseState, Service, Task};
use weft_proto::spec::stack_of;
use weft_proto::task_state::TaskState;
use weft_proto::time::Timestamp;
use weft_proto::{NodeId, TaskId, wire};

/// The polling interval is this fraction of the time waited so far, so that it adds little latency.
/// It is clamped to limit the load on the managers.
const POLL_DIVISOR: u32 = 10;
const POLL_MIN: Duration = Duration::from_millis(20);
const POLL_MAX: Duration = Duration::from_millis(200);

/// How long a new task must keep running if nothing else shows that it works: most broken commands
/// fail within their first second.
const STABLE_FOR: Duration = Duration::from_secs(1);

/// Interval at which progress extends the default timeout.
const PROGRESS_CHECK: Duration = Duration::from_secs(1);
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(5 * 60);

/// Options for waiting.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct WaitArgs {
    /// Exit immediately instead of waiting for the service to converge
    #[arg(short, long)]
    pub(super) detach: bool,
    /// Suppress progress output
    #[arg(short, long)]
    quiet: bool,
    /// Maximum time to wait, e.g. 30s or 10m [default: until there is no progress for 5m]
    #[arg(long, value_name = "DURATION", value_parser = weft_units::duration)]
    wait_timeout: Option<Duration>,
}

impl WaitArgs {
    /// Returns the timeout; zero if the user does not want to wait.
    pub(crate) fn limit(&self) -> Duration {
        if self.detach { Duration::ZERO } else { self.timeout() }
    }

    /// Returns the timeout, also with `--detach`.
    pub(crate) fn timeout(&self) -> Duration {
        self.wait_timeout.unwrap_or(DEFAULT_TIMEOUT)
    }

    /// Checks whether the timeout waits for a running job or a starting task. One that the user has
    /// stated does not.
    pub(super) fn waits_for_work(&self) -> bool {
        self.wait_timeout.is_none()
    }

    pub(super) fn progress_reporter(&self, context: &CliContext, name: &str) -> ProgressReporter {
        ProgressReporter::new(name, !self.quiet, context.terminal.as_ref())
    }

    /// Awaits `watch`; `None` on timeout. `watch` may set `progressed`, which extends the default timeout.
    ///
    /// # Errors
    /// The user interrupted the wait. The error describes what continues in the background.
    pub(super) async fn with_timeout<T>(
        &self,
        watch: impl Future<Output = T>,
        progressed: &AtomicBool,
        background_note: &str,
    ) -> anyhow::Result<Option<T>> {
        let timeout = async {
            let mut deadline = Instant::now() + self.timeout();
            while Instant::now() < deadline {
                sleep_until(deadline.min(Instant::now() + PROGRESS_CHECK)).await;
                if progressed.swap(false, Ordering::Relaxed) && self.waits_for_work() {
                    deadline = Instant::now() + self.timeout();
                }
            }
        };
        tokio::select! {
            ended = watch => Ok(Some(ended)),
            () = timeout => Ok(None),
            stopped = tokio::signal::ctrl_c() => {
                stopped?;
                Err(Interrupted(format!("\nNo longer waiting: {background_note}")).into())
            }
        }
    }
}

/// Waits until the service has converged.
///
/// # Errors
/// The service cannot converge, the wait timed out, or the user interrupted it. The service stays
/// as it is in all cases.
pub(crate) async fn converge(
    context: &CliContext,
    client: &Client,
    args: &WaitArgs,
    service: &Service,
) -> anyhow::Result<()> {
    if args.detach || service.awaits_first_run() {
        return Ok(());
    }
    reach(context, client, args, service, Goal::of(service)).await
}

/// The same after a forced update. That starts a run of a scheduled job, which is waited for even if
/// the leader has begun it before the `service` was read.
///
/// # Errors
/// As with [`converge`].
pub(crate) async fn converge_forced(
    context: &CliContext,
    client: &Client,
    args: &WaitArgs,
    service: &Service,
) -> anyhow::Result<()> {
    if args.detach {
        return Ok(());
    }
    reach(context, client, args, service, Goal { started_run: true, ..Goal::of(service) }).await
}

async fn reach(
    context: &CliContext,
    client: &Client,
    args: &WaitArgs,
    service: &Service,
    goal: Goal,
) -> anyhow::Result<()> {
    let name = &service.spec.name;
    let mut progress_reporter = args.progress_reporter(context, name.as_str());
    let mut last = Progress::default();
    let progressed = AtomicBool::new(false);
    let watch = watch(client, service, goal, &mut progress_reporter, &mut last, &progressed);
    let background_note = format!(
        "the cluster keeps working on service {name}; check it with \"weft service ps {name}\""
    );
    let ended = args.with_timeout(watch, &progressed, &background_note).await?;
    progress_reporter.finish();
    for warning in &last.warnings {
        eprintln!("weft: {warning}");
    }
    match ended {
        Some(ended) => ended,
        None => Err(StillRunning(format!(
            "service {name} did not converge within {}: {}; the cluster keeps trying: check it \
             with \"weft service ps {name}\"",
            crate::render::time::span(args.timeout()),
            last.line()
        ))
        .into()),
    }
}

async fn watch(
    client: &Client,
    service: &Service,
    mut goal: Goal,
    progress_reporter: &mut ProgressReporter,
    last: &mut Progress,
    progressed: &AtomicBool,
) -> anyhow::Result<()> {
    let name = &service.spec.name;
    let is_held = goal.update.is_some() && is_canary(client, service).await;
    let (mut seen, mut most_done) = (false, 0);
    let begun = Instant::now();
    // Local start times of the monitored tasks: the start of the wait, plus the time from the
    // change to the task's start as measured by the managers' clocks.
    let mut watched: BTreeMap<TaskId, Instant> = BTreeMap::new();
    loop {
        match state(client, service).await {
            Ok(now) => {
                seen = true;
                goal.wanted = now.wanted;
                *last = progress::evaluate(&now.service, &now.tasks, &goal);
                if last.is_complete() && !last.awaits_schedule {
                    last.warnings.extend(now.nodes.warnings);
                }
                if last.is_complete() && !last.is_job {
                    last.unprogrammed = now.nodes.behind_hostnames;
                    if !now.nodes.failure.is_empty() {
                        bail!("service {name} cannot converge: {}", now.nodes.failure);
                    }
                }
                // By the managers' clock, which may differ from this machine's.
                let time = goal.since.after(begun.elapsed());
                if last.done.len() > most_done || is_working(&now.tasks, goal.since, time) {
                    most_done = most_done.max(last.done.len());
                    progressed.store(true, Ordering::Relaxed);
                }
                progress_reporter.show(last);
                if let Some(reason) = &last.failure {
                    let advice = progress::advice(&now.service, &now.tasks, &goal);
                    let failed = now.tasks.iter().filter(|it| {
                        (it.has_failed() || it.status.state == TaskState::Complete)
                            && it.meta.created_at >= goal.since
                    });
                    let task = failed.max_by_key(|task| task.meta.created_at);
                    let output =
                        last_output(client, task.map_or("", |task| task.id.as_str())).await;
                    bail!("service {name} cannot converge: {reason}; {advice}{output}");
                }
                let all_run = last.surplus == 0 && last.done.len() + last.outdated == last.total;
                // Starting or scaling a service does not resume its update.
                if all_run && last.outdated > 0 && is_paused(&now.service) {
                    eprintln!(
                        "weft: {name} runs, but its update is paused: \"weft service inspect {name}\" shows why"
                    );
                    return Ok(());
                }
                if is_held && all_run && !last.done.is_empty() {
                    eprintln!(
                        "weft: {name} has a canary: its other tasks wait for \"weft stack promote\""
                    );
                    return Ok(());
                }
                watched.retain(|task, _| last.unproven.contains_key(task));
                for (task, started) in &last.unproven {
                    let after = started.since(goal.since);
                    let started = || (begun + after).min(Instant::now());
                    watched.entry(*task).or_insert_with(started);
                }
                let stays = watched.values().all(|at| at.elapsed() >= STABLE_FOR);
                if stays && last.is_converged() {
                    return Ok(());
                }
            }
            Err(error) => match error.downcast_ref::<RequestError>() {
                Some(refused) if refused.is_transient() => {
                    progress_reporter.show_error(&refused.to_string())
                }
                // This manager's replica lags behind the one that created the service.
                Some(refused) if refused.is_not_found() && !seen => {}
                _ => return Err(error),
            },
        }
        sleep(poll_interval(begun)).await;
    }
}

/// Checks whether the update of a service is held by a release, and so will not complete.
async fn is_canary(client: &Client, service: &Service) -> bool {
    let Some(stack) = stack_of(&service.spec.labels) else { return false };
    let history = release::history(client, stack).await.unwrap_or_default();
    // A change beyond scaling has begun an update of its own.
    let is_rolling = service.update.as_ref().is_some_and(|it| {
        it.started != Timestamp::default() && it.started < service.meta.updated_at
    });
    is_rolling
        && history.releases.iter().any(|it| {
            release::state(it) == Some(ReleaseState::Canary)
                && it.changes.iter().any(|change| change.service == service.spec.name.as_str())
        })
}

/// Returns the last lines of a task, indented, to follow the error about it.
pub(super) async fn last_output(client: &Client, task: &str) -> String {
    if task.is_empty() {
        return String::new();
    }
    let lines = release::last_lines(client, task).await;
    lines.iter().flat_map(|line| ["\n    | ", line]).collect()
}

/// Returns the time until the next poll, for a wait that started at `begun`.
pub(super) fn poll_interval(started: Instant) -> Duration {
    (started.elapsed() / POLL_DIVISOR).clamp(POLL_MIN, POLL_MAX)
}

/// State of a service as a manager reports it.
struct ServiceState {
    /// Never older than the last known version.
    service: Service,
    tasks: Vec<Task>,
    /// Number of tasks needed.
    wanted: u32,
    /// How far the nodes are with the current tasks.
    nodes: wire::GetProgrammedResponse,
}

async fn state(client: &Client, known: &Service) -> anyhow::Result<ServiceState> {
    let id = known.id.as_str();
    let (listed, counts) = fetch::service(client, id).await?;
    let client = &client.continued();
    let (mut tasks, nodes, _) = fetch::tasks_and_nodes(client, id).await?;
    let service = if listed.meta.version < known.meta.version { known.clone() } else { listed };
    let is_left_out =
        |node: &&Node| node.status.state == NodeState::Down || progress::leaves_out(&service, node);
    let left_out: BTreeSet<NodeId> = nodes.iter().filter(is_left_out).map(|node| node.id).collect();
    tasks.retain(|task| task.node.is_none_or(|node| !left_out.contains(&node)));
    // Fetched last, so that it refers to these tasks or newer ones.
    let nodes = fetch::programmed(client, id).await?;
    let on_nodes = counts.wanted.saturating_sub(nodes.absent_tasks);
    Ok(ServiceState {
        tasks,
        wanted: progress::slots(&service).unwrap_or(on_nodes),
        nodes,
        service,
    })
}

/// Waits until the tasks of a removed service have stopped on `nodes`. Nodes that are down are
/// reported instead of waited for; they stop their tasks when they return.
///
/// # Errors
/// As with [`converge`].
pub(crate) async fn removed_everywhere(
    context: &CliContext,
    client: &Client,
    args: &WaitArgs,
    service: &Service,
    nodes: &BTreeSet<NodeId>,
) -> anyhow::Result<()> {
    if args.detach {
        return Ok(());
    }
    let name = &service.spec.name;
    let mut progress_reporter = args.progress_reporter(context, name.as_str());
    let watch = watch_removal(client, service, nodes, &mut progress_reporter);
    let background_note = format!("service {name} was removed, and its tasks are stopping");
    let ended = args.with_timeout(watch, &AtomicBool::new(false), &background_note).await?;
    progress_reporter.finish();
    match ended {
        Some(lost) => {
            if let Some(note) = lost_note(&lost?) {
                eprintln!("{name}: {note}");
            }
            Ok(())
        }
        None => bail!(
            "service {name} was removed, but some of its tasks have not stopped after {}: list \
             them with \"weft node ps\" on their nodes",
            crate::render::time::span(args.timeout())
        ),
    }
}

/// Returns the tasks on nodes that are down, which will stop later.
async fn watch_removal(
    client: &Client,
    service: &Service,
    nodes: &BTreeSet<NodeId>,
    progress_reporter: &mut ProgressReporter,
) -> anyhow::Result<BTreeMap<String, Vec<String>>> {
    let started = Instant::now();
    loop {
        match remaining_tasks(client, service, nodes).await {
            Ok(RemainingTasks { surplus, lost }) => {
                let progress = Progress { surplus, ..Progress::default() };
                progress_reporter.show(&progress);
                if progress.is_complete() {
                    return Ok(lost);
                }
            }
            Err(error) => match error.downcast_ref::<RequestError>() {
                Some(refused) if refused.is_transient() => {
                    progress_reporter.show_error(&refused.to_string())
                }
                _ => return Err(error),
            },
        }
        sleep(poll_interval(started)).await;
    }
}

/// Tasks of a removed service that have not stopped.
#[derive(Debug, Default)]
struct RemainingTasks {
    /// Number on nodes that are up.
    surplus: usize,
    /// Names of the others, by node.
    lost: BTreeMap<String, Vec<String>>,
}

/// Fetches the tasks that have not stopped. Those of a removed service can only be listed by node.
async fn remaining_tasks(
    client: &Client,
    service: &Service,
    nodes: &BTreeSet<NodeId>,
) -> anyhow::Result<RemainingTasks> {
    let mut remaining = RemainingTasks::default();
    for id in nodes {
        let (slots, node) = fetch::stopping_slots(client, service.id, *id).await?;
        let responses = |node: &Node| node.status.state != NodeState::Down && !node.is_away();
        match node.filter(|node| !responses(node)) {
            Some(node) => {
                let name = |slot| format!("{}.{slot}", service.spec.name);
                let names: Vec<String> = slots.iter().map(name).collect();
                if !names.is_empty() {
                    remaining.lost.insert(node.description.hostname, names);
                }
            }
            None => remaining.surplus += slots.len(),
        }
    }
    Ok(remaining)
}

/// Formats the tasks that will stop when their nodes return.
fn lost_note(lost: &BTreeMap<String, Vec<String>>) -> Option<String> {
    let one = |(node, tasks): (&String, &Vec<String>)| format!("{} on {node}", tasks.join(", "));
    let tasks: Vec<String> = lost.iter().map(one).collect();
    (!tasks.is_empty()).then(|| {
        let tasks = tasks.join("; ");
        format!("tasks on nodes that are down will stop when the nodes are back: {tasks}")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tasks_on_down_nodes_are_listed_by_node() {
        let lost = |all: &[(&str, &[&str])]| {
            let one = |(node, tasks): &(&str, &[&str])| {
                let tasks = tasks.iter().map(|task| (*task).to_owned());
                ((*node).to_owned(), tasks.collect())
            };
            lost_note(&all.iter().map(one).collect())
        };
        assert_eq!(lost(&[]), None);
        let several = lost(&[("n4", &["web.1", "web.2"]), ("n5", &["web.3"])]).unwrap();
        assert!(several.ends_with("back: web.1, web.2 on n4; web.3 on n5"), "{several}");
    }

    #[tokio::test]
    async fn a_task_that_the_user_may_not_see_has_not_stopped() {
        let listed = wire::ListTasksResponse { stopping_slots: vec![2], ..Default::default() };
        let fake = weft_client::fake::FakeCluster::default().returns("ListTasks", &listed);
        let client = Client::new(fake.channel());
        let service = crate::test_objects::service(2);
        let remaining = remaining_tasks(&client, &service, &[NodeId::FIRST].into()).await;
        assert_eq!(remaining.unwrap().surplus, 1);
        let asked = fake.requests::<wire::ListTasksRequest>("ListTasks");
        assert_eq!(asked[0].removed_service_id, service.id.as_str());
    }
}
