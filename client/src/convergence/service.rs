//! Waits until a service has converged.

use crate::convergence::down_nodes::UnreachedTasks;
use crate::convergence::{
    Intent, Observer, last_output, poll_interval, services, tasks_and_nodes, tolerate,
};
use crate::{Client, Control, RequestError, release};
use anyhow::bail;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::time::{Instant, sleep};
use weft_deploy::plan::is_paused;
use weft_deploy::progress::{self, Goal, Progress};
use weft_deploy::replica::is_working;
use weft_proto::object::{Node, NodeState, ReleaseState, Service, Task};
use weft_proto::spec::stack_of;
use weft_proto::task_state::TaskState;
use weft_proto::time::Timestamp;
use weft_proto::{NodeId, TaskId, wire};

/// How long a new task must keep running if nothing else shows that it works: most broken commands
/// fail within their first second.
const STABLE_FOR: Duration = Duration::from_secs(1);

/// Waits until a service has reached its `goal`. `last` keeps the latest progress with its warnings, and
/// `progressed` is set for a [timeout](super::timeout).
///
/// # Errors
/// The service cannot converge, a later change has undone the `intent`, or tasks that were to stop may
/// still run.
pub async fn watch(
    client: &Client,
    service: &Service,
    intent: &Intent,
    mut goal: Goal,
    observer: &mut impl Observer,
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
                    last.warnings.extend_from_slice(&now.nodes.warnings);
                }
                if last.is_complete() && !last.is_job {
                    last.unprogrammed.clone_from(&now.nodes.behind_hostnames);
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
                if progress::slots(&now.service) == Some(0) {
                    observer.show(&now.unreached.as_stopping(last));
                } else {
                    observer.show(last);
                }
                if let Some(reason) = &last.failure {
                    let advice = progress::advice(&now.service, &now.tasks, &goal);
                    let output = last_output(client, &last_ended(&now.tasks, goal.since)).await;
                    bail!("service {name} cannot converge: {reason}; {advice}{output}");
                }
                let all_run = last.surplus == 0 && last.done.len() + last.outdated == last.total;
                // Starting or scaling a service does not resume its update.
                if all_run && last.outdated > 0 && is_paused(&now.service) {
                    last.warnings.push(format!(
                        "{name} runs, but its update is paused: \"weft service inspect {name}\" shows why"
                    ));
                    return conclude(service, intent, &now, last);
                }
                if is_held && all_run && !last.done.is_empty() {
                    last.warnings.push(format!(
                        "{name} has a canary: its other tasks wait for \"weft stack promote\""
                    ));
                    return conclude(service, intent, &now, last);
                }
                watched.retain(|task, _| last.unproven.contains_key(task));
                for (task, started) in &last.unproven {
                    let after = started.since(goal.since);
                    let started = || (begun + after).min(Instant::now());
                    watched.entry(*task).or_insert_with(started);
                }
                let stays = watched.values().all(|at| at.elapsed() >= STABLE_FOR);
                if stays && last.is_converged() {
                    return conclude(service, intent, &now, last);
                }
            }
            // This manager's replica lags behind the one that created the service.
            Err(error) if !seen && is_not_found(&error) => {}
            Err(error) if is_not_found(&error) => bail!("service {name} was removed meanwhile"),
            Err(error) => tolerate(error, observer)?,
        }
        sleep(poll_interval(begun)).await;
    }
}

fn is_not_found(error: &anyhow::Error) -> bool {
    error.downcast_ref().is_some_and(RequestError::is_not_found)
}

/// Decides whether a service with nothing left to wait for does what was asked. `changed` is how the
/// command has left it.
fn conclude(
    changed: &Service,
    intent: &Intent,
    now: &ServiceState,
    last: &mut Progress,
) -> anyhow::Result<()> {
    let (name, unreached) = (&changed.spec.name, &now.unreached);
    if let Some(later) = intent.superseded_by(changed, &now.service) {
        bail!("this change of service {name} was superseded by a later one: {later}");
    }
    if unreached.is_empty() {
        return Ok(());
    }
    if intent.ends_tasks(changed) {
        bail!(
            "service {name} starts no more tasks, but those on nodes that are down may still run \
             until the nodes are back: {unreached}; if a machine is off for good, remove it with \
             \"weft node rm\""
        );
    }
    last.warnings.push(format!(
        "old tasks on nodes that are down may still run until the nodes are back: {unreached}"
    ));
    Ok(())
}

/// Finds the tasks on nodes that are down which would otherwise be stopped or replaced.
fn unreached_tasks(service: &Service, tasks: &[Task], nodes: &[Node]) -> UnreachedTasks {
    let wants_none = progress::slots(service) == Some(0);
    let has_to_stop = |task: &&Task| wants_none || !service.spec.task.keeps_tasks_of(&task.spec);
    let mut unreached = UnreachedTasks::default();
    for node in nodes.iter().filter(|node| node.status.state == NodeState::Down) {
        let on_node = tasks.iter().filter(|task| task.node == Some(node.id));
        unreached.add_alive(node, on_node.filter(has_to_stop));
    }
    unreached
}

/// Returns the ID of the newest task that has ended by itself; empty if there is none.
fn last_ended(tasks: &[Task], since: Timestamp) -> String {
    let ended = tasks.iter().filter(|it| {
        (it.has_failed() || it.status.state == TaskState::Complete) && it.meta.created_at >= since
    });
    let newest = ended.max_by_key(|task| task.meta.created_at);
    newest.map(|task| task.id.to_string()).unwrap_or_default()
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

/// State of a service as a manager reports it.
struct ServiceState {
    /// Never older than the last known version.
    service: Service,
    /// Without those on nodes that are not waited for.
    tasks: Vec<Task>,
    unreached: UnreachedTasks,
    /// Number of tasks needed.
    wanted: u32,
    /// How far the nodes are with the current tasks.
    nodes: wire::GetProgrammedResponse,
}

async fn state(client: &Client, known: &Service) -> anyhow::Result<ServiceState> {
    let id = known.id.as_str();
    let listing = services(client, id).await?.pop().unwrap_or_default();
    let listed = Service::try_from(listing.service.unwrap_or_default())?;
    let client = &client.continued();
    let (mut tasks, nodes) = tasks_and_nodes(client, id).await?;
    let service = if listed.meta.version < known.meta.version { known.clone() } else { listed };
    let unreached = unreached_tasks(&service, &tasks, &nodes);
    let is_left_out =
        |node: &&Node| node.status.state == NodeState::Down || progress::leaves_out(&service, node);
    let left_out: BTreeSet<NodeId> = nodes.iter().filter(is_left_out).map(|node| node.id).collect();
    tasks.retain(|task| task.node.is_none_or(|node| !left_out.contains(&node)));
    // Fetched last, so that it refers to these tasks or newer ones.
    let nodes = programmed(client, id).await?;
    let on_nodes = listing.wanted.saturating_sub(nodes.absent_tasks);
    Ok(ServiceState {
        tasks,
        unreached,
        wanted: progress::slots(&service).unwrap_or(on_nodes),
        nodes,
        service,
    })
}

/// Fetches how far the data planes of the nodes are with the service's current tasks.
async fn programmed(client: &Client, target: &str) -> anyhow::Result<wire::GetProgrammedResponse> {
    let request =
        wire::GetProgrammedRequest { service: target.to_owned(), read: client.read_options() };
    Ok(client.read(&request, Control::get_programmed).await?)
}

#[cfg(test)]
#[path = "service_tests.rs"]
mod tests;
