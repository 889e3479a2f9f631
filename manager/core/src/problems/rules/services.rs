//! Finds the problems of a service's tasks and updates, and those of them that a node explains.

use crate::orchestrator;
use crate::orchestrator::Count;
use crate::problems::Problem;
use crate::problems::problem::Victim;
use crate::problems::rules::nodes::{is_down, is_recovering};
use crate::problems::rules::releases::ROLLED_BACK_FOR;
use crate::problems::rules::replicas::{PLACING, Replica, is_starting, may_quote_output, replicas};
use crate::store::State;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use weft_deploy::replica::is_within_start;
use weft_proto::NodeId;
use weft_proto::object::{Service, Task, UpdateState};
use weft_proto::problem::Severity;
use weft_proto::reason::TaskReason;
use weft_proto::task_state::TaskState;
use weft_proto::time::Timestamp;

pub(super) const UPDATE_ROLLED_BACK: &str = "update-rolled-back";
/// How long the registry of a followed tag may be away.
const TAG_GRACE: Duration = Duration::from_secs(60 * 60);

/// The services that lack tasks only because a node is down, sick or just back, by that node.
pub(super) type Stranded<'a> = BTreeMap<NodeId, Vec<Victim<'a>>>;

/// Returns the problems of a service, with `failing`, that of its requests.
pub(super) fn problems<'a>(
    state: &State,
    service: &'a Service,
    mut failing: Option<Problem>,
    now: Timestamp,
    stranded: &mut Stranded<'a>,
) -> Vec<Problem> {
    let count = orchestrator::count(state, service);
    if count.wanted == 0 {
        return Vec::new();
    }
    let replicas = replicas(state, service);
    let is_old = |task: &Task| !service.spec.task.keeps_tasks_of(&task.spec);
    let stable = replicas.values().filter(|replica| !replica.crashes_at_start(service, now));
    let working: Vec<_> = stable
        .flat_map(|replica| &replica.wanted)
        .filter(|task| serves(state, task) && !fails_to_listen(task))
        .collect();
    let urgent = failing.as_ref().is_some_and(|it| it.severity == Severity::Critical);
    let mut finding = diagnose(state, service, &replicas, count, urgent, now);
    let is_unfinished = service.update.as_ref().is_some_and(|update| {
        !matches!(update.state, UpdateState::Completed | UpdateState::RollbackCompleted)
    });
    // While old tasks serve, the trouble of new ones is that of the update: it ends, or says so by pausing.
    if is_unfinished && working.iter().any(|task| is_old(task)) {
        let (old, new): (Replicas<'_>, Replicas<'_>) =
            replicas.clone().into_iter().partition(|(_, it)| it.newest().is_some_and(is_old));
        let replaced =
            new.values().filter(|it| !it.wanted.iter().any(|task| serves(state, task))).count();
        let wanted = count.wanted.saturating_sub(u32::try_from(replaced).unwrap_or(u32::MAX));
        let hidden = finding.map(|(problem, nodes)| (problem.inhibited_if(true), nodes));
        finding = diagnose(state, service, &old, Count { wanted, ..count }, urgent, now).or(hidden);
    }
    let victim = Victim { service, is_down: working.is_empty() };
    let of_tasks = finding.map(|(problem, nodes)| {
        for node in &nodes {
            stranded.entry(*node).or_default().push(victim);
        }
        problem.inhibited_if(!nodes.is_empty()).affecting(service, victim.is_down)
    });
    let running = format!("{} of {} tasks are running.", count.running, count.wanted);
    let given_up = of_tasks.iter().flat_map(|_| orchestrator::pending_reasons(state, service.id));
    let given_up =
        given_up.filter(|(_, reason)| reason.until.is_none()).find_map(|(id, reason)| {
            let task = state.task(id).filter(|task| task.has_failed())?;
            Some(format!("{}: {}", task.name(), reason.why))
        });
    let requests = failing.iter().flat_map(|failing| &failing.evidence);
    let mut of_tasks =
        of_tasks.map(|it| it.because(given_up).because([&running]).because(requests));
    let is_explained = of_tasks.as_ref().is_some_and(|it| !it.inhibited);
    if let Some((cause, failing)) = of_tasks.as_mut().zip(failing.as_mut())
        && (is_explained || victim.is_down)
    {
        cause.hide(failing);
    }
    let of_update = of_update(service, &replicas, now)
        .map(|it| it.because([&running]).inhibited_if(is_explained));
    [of_tasks, failing, of_update].into_iter().flatten().collect()
}

type Replicas<'a> = BTreeMap<u32, Replica<'a>>;

/// Returns the problem of some replicas, and the nodes that explain it.
fn diagnose(
    state: &State,
    service: &Service,
    replicas: &Replicas<'_>,
    count: Count,
    urgent: bool,
    now: Timestamp,
) -> Option<(Problem, BTreeSet<NodeId>)> {
    let loops = replicas.values().filter_map(|replica| replica.crash_loop(service, now));
    let loops = loops.map(|crashes| (crashes.last().and_then(|it| sick_node(state, it)), crashes));
    // One on a healthy node comes first.
    if let Some((sick, crashes)) = loops.min_by_key(|(sick, _)| *sick) {
        let problem = crashing(service, &crashes).critical_if(!has_got_ready(replicas, &crashes));
        return Some((problem, sick.into_iter().collect()));
    }
    let own = still_starting(service, replicas, urgent, now)
        .or_else(|| not_listening(service, replicas))
        .or_else(|| exited(service, replicas, count))
        .or_else(|| unreplaced(service, replicas, count, now));
    if let Some(problem) = own {
        return Some((problem, BTreeSet::new()));
    }
    let problem = lacking(service, replicas, count, urgent, now)?;
    let mut lost = lost_slots(state, service, now);
    lost.retain(|slot, _| replicas.contains_key(slot));
    let is_stranded = lost.len() >= missing(count);
    Some((problem, lost.into_values().filter(|_| is_stranded).collect()))
}

fn missing(count: Count) -> usize {
    let missing = count.wanted.saturating_sub(count.running.saturating_add(count.completed));
    usize::try_from(missing).unwrap_or(usize::MAX)
}

/// All problems of tasks share one key, since one outage often goes through several of them.
fn of_tasks(service: &Service, what: &str, task: Option<&Task>) -> Problem {
    Problem::of_service("service", service, &format!("Service {} {what}", service.spec.name))
        .shown_by(task)
}

fn crashing(service: &Service, crashes: &[&Task]) -> Problem {
    let pace = crashes.last_chunk().map(|[before, last]| {
        let seconds = last.status.at.since(before.status.at).as_secs();
        format!("It keeps exiting; the last two times were {seconds} s apart.")
    });
    of_tasks(service, "is failing", crashes.last().copied())
        .because(pace)
        .with_task(crashes.first().map(|first| first.id))
        .remedy(
            "Its output may say why. If an update caused it, roll back.",
            &format!("weft service logs {}", service.spec.name),
        )
}

/// Checks whether the replica serves now, while none of the tasks that failed ever did.
fn has_got_ready(replicas: &Replicas<'_>, crashes: &[&Task]) -> bool {
    let replica = crashes.last().and_then(|task| replicas.get(&task.slot));
    crashes.iter().all(|task| task.status.startup.is_none())
        && replica.is_some_and(|it| it.wanted.iter().any(|task| task.status.startup.is_some()))
}

/// Finds a start that takes long, if no replica has other trouble. A deployment waits for it as long.
fn still_starting(
    service: &Service,
    replicas: &Replicas<'_>,
    urgent: bool,
    now: Timestamp,
) -> Option<Problem> {
    let mut slow = None;
    for replica in replicas.values() {
        let task = *replica.wanted.last()?;
        let runs = task.status.state == TaskState::Running;
        if runs && !fails_to_listen(task) {
            continue;
        }
        let is_late =
            runs || task.status.state == TaskState::Starting && !is_starting(task, urgent, now);
        if task.start_limit.is_none() || !is_within_start(task, now) {
            return None;
        }
        slow = slow.or(is_late.then_some(task));
    }
    let problem = of_tasks(service, "is still starting", Some(slow?)).critical_if(urgent);
    Some(problem.remedy(
        "Wait, if it is known to start slowly. Its output shows how far it has come.",
        &format!("weft service logs {}", service.spec.name),
    ))
}

/// A service that gets traffic is not done when its tasks are.
fn exited(service: &Service, replicas: &Replicas<'_>, count: Count) -> Option<Problem> {
    let mut last = replicas.values().filter_map(|replica| replica.exited.last());
    let task = last.find(|task| count.completed >= count.wanted && !task.ports.is_empty())?;
    Some(of_tasks(service, "has exited, and nothing serves its ports", Some(task)).remedy(
        "Have it restarted after any exit.",
        &format!("weft service update --force --restart-condition any {}", service.spec.name),
    ))
}

/// One closed port among open ones is usually a feature that is turned off.
fn fails_to_listen(task: &Task) -> bool {
    task.fails_to_listen_for_routes()
        || (task.status.reason == Some(TaskReason::NotListening)
            && task.status.listening.is_empty())
}

fn not_listening(service: &Service, replicas: &Replicas<'_>) -> Option<Problem> {
    let task =
        replicas.values().flat_map(|replica| &replica.wanted).find(|task| fails_to_listen(task))?;
    Some(of_tasks(service, "does not listen on its port", Some(task)).remedy(
        "Make it listen on 0.0.0.0, or correct the port of its route or published port.",
        &format!("weft service ps {}", service.spec.name),
    ))
}

/// Finds a task that has to leave its node, and serves on only for a while.
fn unreplaced(
    service: &Service,
    replicas: &Replicas<'_>,
    count: Count,
    now: Timestamp,
) -> Option<Problem> {
    let mut wanted = replicas.values().flat_map(|replica| &replica.wanted);
    let task = wanted.find(|task| {
        missing(count) == 0
            && task.status.state == TaskState::Pending
            && !is_starting(task, false, now)
    })?;
    let command = format!("weft service ps {}", service.spec.name);
    let problem = of_tasks(service, "cannot replace a task", Some(task)).warning();
    Some(problem.remedy("Provide what the new task waits for.", &command))
}

fn lacking(
    service: &Service,
    replicas: &Replicas<'_>,
    count: Count,
    urgent: bool,
    now: Timestamp,
) -> Option<Problem> {
    if missing(count) == 0 {
        return None;
    }
    let (coming, others): (Vec<_>, Vec<_>) =
        replicas.values().partition(|replica| replica.is_on_its_way(service, urgent, now));
    let obstacles = others.iter().filter_map(|replica| replica.obstacle(service, urgent, now));
    let obstacles =
        obstacles.filter(|task| task.status.state != TaskState::Running && !task.status.is_held());
    let obstacle = obstacles.max_by_key(|task| task.status.at);
    let held = replicas.values().flat_map(|it| &it.wanted).find(|task| task.status.is_held());
    if let Some(task) = held.filter(|_| obstacle.is_none()) {
        return Some(stopped(service, task).critical_if(count.running == 0));
    }
    let is_new = obstacle.is_none() && now.since(service.meta.updated_at) < PLACING;
    let problem = of_tasks(service, "lacks tasks", obstacle)
        .critical_if(count.running == 0 || obstacle.is_some_and(Task::has_failed))
        .remedy(
            "Fix what its tasks fail with, or provide what they wait for.",
            &format!("weft service ps {}", service.spec.name),
        );
    Some(problem.inhibited_if(is_new || coming.len() >= missing(count)))
}

/// Describes a task that its node holds after `docker stop`.
fn stopped(service: &Service, task: &Task) -> Problem {
    of_tasks(service, "has a stopped container", None)
        .because([format!("{} was {}.", task.name(), task.status.message)])
        .remedy(
            "If a backup has stopped it, wait. Otherwise start it with \"docker start\" on its node. \
             It counts as stopped until it is ready again.",
            &format!("weft service ps {}", service.spec.name),
        )
}

fn of_update(service: &Service, replicas: &Replicas<'_>, now: Timestamp) -> Option<Problem> {
    let update = service.update.as_ref()?;
    let name = &service.spec.name;
    let logs = format!("weft service logs {name}");
    let problem = |cause, title: String| Problem::of_service(cause, service, &title);
    let problem = match update.state {
        UpdateState::Paused => {
            let paused =
                problem("update-paused", format!("The update of service {name} is paused"));
            match orchestrator::rollback_target(service) {
                Ok(_) => paused.remedy(
                    "Fix the cause and update it again, or roll back.",
                    &format!("weft service rollback {name}"),
                ),
                Err(_) => paused.remedy("Fix the cause, and update it again.", &logs),
            }
        }
        UpdateState::RollbackPaused => {
            problem("update-paused", format!("The rollback of service {name} is paused"))
                .remedy("The earlier version fails too. Its output may say why.", &logs)
        }
        UpdateState::RollingBack | UpdateState::RollbackCompleted
            if update.automatic && now.since(update.started) < ROLLED_BACK_FOR =>
        {
            problem(UPDATE_ROLLED_BACK, format!("The update of service {name} was rolled back"))
                .remedy("Fix the cause, and update it again.", &logs)
        }
        UpdateState::Updating
        | UpdateState::Completed
        | UpdateState::RollingBack
        | UpdateState::RollbackCompleted => return None,
    };
    let failed = replicas.values().flat_map(|it| &it.exited).filter(|task| task.has_failed());
    let task = failed.clone().max_by_key(|task| task.status.at).map(|task| task.id);
    let has_output = task.is_none() || failed.copied().any(may_quote_output);
    Some(problem.warning().quoting([&update.message], has_output).with_task(task))
}

pub(super) fn unfollowed_tag(service: &Service, now: Timestamp) -> Option<Problem> {
    let followed = service.followed.as_ref()?;
    followed.failing_since.filter(|since| now.since(*since) >= TAG_GRACE)?;
    let title = format!("Service {} gets no new images of its tag", service.spec.name);
    let problem = Problem::of_service("follow-tag", service, &title)
        .warning()
        .because([&followed.error])
        .remedy("Check that the managers reach its registry, and may log in.", "weft registry ls");
    Some(problem)
}

fn serves(state: &State, task: &Task) -> bool {
    let node = task.node.and_then(|id| state.node(id));
    task.is_running() && !task.status.is_held() && !node.is_some_and(|n| is_down(n))
}

/// Returns the node of a task, if that is up but cannot run it.
fn sick_node(state: &State, task: &Task) -> Option<NodeId> {
    let node = state.node(task.node?).filter(|node| !is_down(node))?;
    node.blocking_condition(&task.spec).map(|_| node.id)
}

/// Returns the slots that would be served if the node of their last task had not failed, each with that
/// node.
fn lost_slots(state: &State, service: &Service, now: Timestamp) -> BTreeMap<u32, NodeId> {
    let mut tasks: Vec<_> = state.tasks_of_service(service.id).collect();
    tasks.sort_by_key(|task| (serves(state, task), task.meta.created_at));
    let mut lost = BTreeMap::new();
    for task in tasks {
        let Some(node) = task.node.and_then(|id| state.node(id)) else { continue };
        // A global service wants no task on a node that is down.
        let has_failed = (is_down(node) && !service.spec.mode.is_global())
            || sick_node(state, task).is_some()
            || (is_recovering(node, now) && task.meta.created_at < node.status.since);
        let would_fit = task.spec.reservations == service.spec.task.reservations
            && service.spec.task.constraints.iter().all(|constraint| node.meets(constraint));
        if has_failed && would_fit && !serves(state, task) {
            lost.insert(task.slot, node.id);
        } else if task.status.state >= TaskState::Running || !is_starting(task, false, now) {
            lost.remove(&task.slot);
        }
    }
    lost
}
