//! Finds the problems of services, and those of them that a dead node explains.

use crate::notifications::problems::{Problem, is_down, is_recovering};
use crate::orchestrator;
use crate::store::State;
use std::collections::{BTreeMap, BTreeSet};
use weft_proto::NodeId;
use weft_proto::defaults::{CRASH_LOOP_EXITS, CRASH_LOOP_WINDOW};
use weft_proto::object::{Service, Task, UpdateState};
use weft_proto::spec::stack_of;
use weft_proto::task_state::TaskState;
use weft_proto::time::Timestamp;

/// The services that lack tasks only because a node is down or has just returned, by that node.
pub(super) type Stranded<'a> = BTreeMap<NodeId, Vec<&'a Service>>;

pub(super) fn problems(state: &State, now: Timestamp) -> (Vec<Problem>, Stranded<'_>) {
    let (mut found, mut stranded) = (Vec::new(), Stranded::new());
    for service in state.services().filter(|service| !service.stopped) {
        let service: &Service = service;
        let own = if service.spec.mode.is_job() {
            of_job(state, service).into_iter().collect()
        } else {
            of_service(state, service, now, &mut stranded)
        };
        found.extend(own.into_iter().map(|it| it.of_stacks(stack_of(&service.spec.labels))));
    }
    (found, stranded)
}

fn tasks<'a>(state: &'a State, service: &Service) -> Vec<&'a Task> {
    state.tasks_of_service(service.id).map(|task| &**task).collect()
}

fn has_failed(task: &Task) -> bool {
    matches!(task.status.state, TaskState::Failed | TaskState::Rejected)
}

/// Says why a task has ended, or what it waits for.
fn reason(task: &Task) -> String {
    let status = &task.status;
    let why = if status.error.is_empty() { &status.message } else { &status.error };
    let colon = if why.is_empty() { "" } else { ": " };
    format!("{} ({}){colon}{why}", task.name(), status.state)
}

fn of_job(state: &State, service: &Service) -> Option<Problem> {
    let (name, run) = (&service.spec.name, service.run?.iteration);
    let tasks = tasks(state, service).into_iter();
    let failed = tasks.filter(|task| task.iteration == run && has_failed(task));
    let last = failed.max_by_key(|task| task.status.at)?;
    let count = orchestrator::count(state, service);
    let lines = [reason(last), format!("Run: weft service ps {name}")];
    (count.completed < count.wanted).then(|| {
        Problem::new(format!("service/{}", service.id), &format!("Job {name} is failing"), &lines)
    })
}

fn of_service<'a>(
    state: &State,
    service: &'a Service,
    now: Timestamp,
    stranded: &mut Stranded<'a>,
) -> Vec<Problem> {
    let (id, name, tasks) = (service.id, &service.spec.name, tasks(state, service));
    let count = orchestrator::count(state, service);
    let missing = count.wanted.saturating_sub(count.running.saturating_add(count.completed));
    let is_current = |task: &Task| service.spec.task.keeps_tasks_of(&task.spec);
    let mut exits: BTreeMap<u32, usize> = BTreeMap::new();
    for task in &tasks {
        let has_exited = has_failed(task) || task.status.state == TaskState::Complete;
        if has_exited && now.since(task.status.at) < CRASH_LOOP_WINDOW && is_current(task) {
            *exits.entry(task.slot).or_default() += 1;
        }
    }
    let is_failing = exits.values().any(|exits| *exits >= CRASH_LOOP_EXITS);
    let is_troubled = is_failing || missing > 0;
    // While old tasks serve, the trouble is that of the update: it ends, or says so by pausing.
    let update = service.update.as_ref();
    let paused = update
        .filter(|update| matches!(update.state, UpdateState::Paused | UpdateState::RollbackPaused));
    let is_in_update = (paused.is_some() || update.is_some_and(|it| !it.state.has_ended()))
        && tasks.iter().any(|task| serves(state, task) && !is_current(task));

    let running = format!("{} of {} tasks are running.", count.running, count.wanted);
    let hint = format!("Run: weft service {} {name}", if is_failing { "logs" } else { "ps" });
    let mut found = Vec::new();
    if let Some(update) = paused {
        let what = if update.state.is_rollback() { "rollback" } else { "update" };
        let title = format!("The {what} of service {name} is paused");
        let lines = [update.message.clone(), running.clone(), hint.clone()];
        let problem = Problem::new(format!("update-paused/{id}"), &title, &lines);
        found.push(problem.inhibited_if(is_troubled && !is_in_update));
    }
    if is_troubled {
        let lost = lost_slots(state, service, &tasks, now);
        let is_stranded = !is_failing && u32::try_from(lost.len()).is_ok_and(|n| n >= missing);
        let nodes: BTreeSet<NodeId> = lost.into_values().filter(|_| is_stranded).collect();
        for node in nodes {
            stranded.entry(node).or_default().push(service);
        }
        let telling = tasks.iter().filter(|task| {
            has_failed(task) || (task.is_wanted() && task.status.state != TaskState::Running)
        });
        // A recent failure says more than the task that waits to replace it.
        let telling = telling.max_by_key(|task| {
            (has_failed(task) && now.since(task.status.at) < CRASH_LOOP_WINDOW, task.status.at)
        });
        let what = if is_failing { "is failing" } else { "lacks tasks" };
        let lines = [running, telling.map(|task| reason(task)).unwrap_or_default(), hint];
        let problem =
            Problem::new(format!("service/{id}"), &format!("Service {name} {what}"), &lines);
        found.push(problem.inhibited_if(is_stranded || is_in_update));
    }
    found
}

fn serves(state: &State, task: &Task) -> bool {
    let node = task.node.and_then(|id| state.node(id));
    task.is_wanted() && task.status.state == TaskState::Running && !node.is_some_and(|n| is_down(n))
}

/// Returns the slots that no task serves since their node went down, each with that node.
fn lost_slots(
    state: &State,
    service: &Service,
    tasks: &[&Task],
    now: Timestamp,
) -> BTreeMap<u32, NodeId> {
    let mut lost = BTreeMap::new();
    for task in tasks {
        let Some(node) = task.node.and_then(|id| state.node(id)) else {
            continue;
        };
        // A global service wants no task on a node that is down.
        let is_lost = (is_down(node) && !service.spec.mode.is_global())
            || (is_recovering(node, now) && task.meta.created_at < node.status.since);
        if is_lost {
            lost.insert(task.slot, node.id);
        }
    }
    // A slot that has been served elsewhere since has troubles of its own.
    for task in tasks {
        let lost_at = lost.get(&task.slot).and_then(|id| state.node(*id)).map(|n| n.status.since);
        let failed_since = has_failed(task) && lost_at.is_some_and(|at| task.meta.created_at > at);
        if serves(state, task) || failed_since {
            lost.remove(&task.slot);
        }
    }
    lost
}
