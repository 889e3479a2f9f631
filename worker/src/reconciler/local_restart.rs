//! Decides which tasks a node restarts in place, because no manager replaces them. Pure.
//!
//! A node cannot ask whether the managers have a quorum. It sees that they do not record a task's end,
//! and that nothing else changes either. To the cluster, the restarted task has been running all along,
//! so it is nothing that the managers do not already allow for on a node that is cut off.

use super::task_record::TaskRecord;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;
use weft_desired::Desired;
use weft_proto::TaskId;
use weft_proto::object::Task;
use weft_proto::spec::RestartCondition;
use weft_proto::task_state::TaskState;
use weft_worker_network::dataplane::OwnTasks;

/// Time for the managers to withdraw a task that has ended, before its node tells the others itself.
const WITHDRAW_AFTER: Duration = Duration::from_millis(200);
/// Time without a change of the cluster before a restart: longer than an election.
const RESTART_AFTER: Duration = Duration::from_secs(5);
/// Interval at which a node that has rebooted looks for a session, and for the list of its volumes.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How long a restart after a reboot is still announced once a quorum is back, and with it the nodes
/// that were cut off.
const ANNOUNCED_FOR: Duration = Duration::from_secs(60);

/// Who has sent the assignments since the daemon started.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Contact {
    Nobody,
    /// A manager that may have no quorum.
    Manager,
    Quorum,
}

/// The tasks that run according to the cluster, and have ended at some time.
#[derive(Debug, Default)]
pub(super) struct LocalRestarts {
    revision: u64,
    tasks: BTreeMap<TaskId, History>,
}

#[derive(Debug, Default)]
struct History {
    /// Since when it does not serve.
    dead_since: Option<Instant>,
    /// Since when the managers could have replaced it, and have done nothing.
    ignored_since: Option<Instant>,
    /// Only for a policy that limits them.
    attempts: Vec<Instant>,
    /// It was restarted after a reboot, which has closed none of its connections.
    has_lost_connections: bool,
    /// Until when the other nodes are told so; `None` before a quorum is back.
    announced_until: Option<Instant>,
}

/// What to do now.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Plan {
    /// What to tell the other nodes.
    pub(super) announce: OwnTasks,
    pub(super) restart: Vec<TaskId>,
    /// When to plan again.
    pub(super) next: Option<Instant>,
}

impl Plan {
    fn is_due(&mut self, at: Instant, now: Instant) -> bool {
        if at > now {
            self.next = Some(self.next.map_or(at, |next| next.min(at)));
        }
        at <= now
    }
}

impl History {
    /// Checks whether the other nodes are told that a running task was restarted.
    fn is_announced(&mut self, contact: Contact, plan: &mut Plan, now: Instant) -> bool {
        self.has_lost_connections
            && (contact != Contact::Quorum
                || !plan.is_due(*self.announced_until.get_or_insert(now + ANNOUNCED_FOR), now))
    }
}

impl LocalRestarts {
    /// Compares the `assigned` tasks with this node's `records` of them.
    pub(super) fn plan(
        &mut self,
        assigned: &Desired,
        records: &BTreeMap<TaskId, TaskRecord>,
        contact: Contact,
        now: Instant,
    ) -> Plan {
        let has_changed =
            std::mem::replace(&mut self.revision, assigned.revision) != assigned.revision;
        self.tasks.retain(|id, _| assigned.tasks.get(id).is_some_and(is_running_replica));
        let mut plan = Plan::default();
        for task in assigned.tasks.values().filter(|task| is_running_replica(task)) {
            let Some(record) = records.get(&task.id).filter(|it| it.reported != TaskState::Running)
            else {
                if let Some(history) = self.tasks.get_mut(&task.id) {
                    history.dead_since = None;
                    if history.is_announced(contact, &mut plan, now) {
                        plan.announce.restarted.insert(task.id);
                    }
                }
                continue;
            };
            let (history, window) =
                (self.tasks.entry(task.id).or_default(), task.spec.restart.window);
            // The window ends with the task, so that the decision is stable.
            if history.dead_since.is_none() && !window.is_zero() {
                history.attempts.retain(|at| now - *at <= window);
            }
            let grace = if record.is_of_this_boot { WITHDRAW_AFTER } else { Duration::ZERO };
            if plan.is_due(*history.dead_since.get_or_insert(now) + grace, now) {
                plan.announce.dead.insert(task.id);
            }
            if !may_restart(task, record.reported, &history.attempts) {
                continue;
            }
            // The saved assignments may be weeks old, or those of a machine that was cloned.
            let needs_manager = !record.is_of_this_boot && !task.spec.starts_without_manager();
            if needs_manager && contact == Contact::Nobody || record.needs_quorum(task) {
                history.ignored_since = None;
                plan.is_due(now + POLL_INTERVAL, now);
                continue;
            }
            let since = history.ignored_since.filter(|_| !has_changed).unwrap_or(now);
            history.ignored_since = Some(since);
            let delay =
                if record.is_of_this_boot { task.spec.restart.delay } else { Duration::ZERO };
            if since.checked_add(delay.max(RESTART_AFTER)).is_some_and(|at| plan.is_due(at, now)) {
                plan.restart.push(task.id);
            }
        }
        plan
    }

    /// Records that a task is being restarted.
    pub(super) fn restarted(&mut self, task: &Task, record: &TaskRecord, now: Instant) {
        let (history, policy) = (self.tasks.entry(task.id).or_default(), &task.spec.restart);
        history.ignored_since = None;
        history.has_lost_connections |= !record.is_of_this_boot;
        history.attempts.extend((policy.max_attempts > 0).then_some(now));
    }
}

/// Only the managers count the runs of a job, and a `weft run` belongs to its client.
fn is_running_replica(task: &Task) -> bool {
    task.is_wanted()
        && task.status.state == TaskState::Running
        && task.iteration == 0
        && task.spec.options.attached.is_none()
}

fn may_restart(task: &Task, state: TaskState, attempts: &[Instant]) -> bool {
    let policy = &task.spec.restart;
    let by_policy = match policy.condition {
        RestartCondition::None => false,
        RestartCondition::OnFailure => state != TaskState::Complete,
        RestartCondition::Any => true,
    };
    state.is_terminal()
        && by_policy
        && (policy.max_attempts == 0 || attempts.len() < policy.max_attempts as usize)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{desired, task};
    use TaskState::{Complete, Failed, Orphaned, Running, Starting};

    /// Returns the seconds of the first half minute at which a task is restarted, if it always ends
    /// in `state` at once.
    fn restarts(
        change: fn(&mut Task),
        state: TaskState,
        is_of_this_boot: bool,
        has_met_manager: bool,
        revision: fn(u64) -> u64,
    ) -> Vec<u64> {
        let mut task = task(1);
        (task.status.state, task.spec.restart) = (Running, weft_proto::defaults::RESTART);
        change(&mut task);
        let mut record = TaskRecord::of(&task);
        (record.reported, record.is_of_this_boot) = (state, is_of_this_boot);
        let records = BTreeMap::from([(task.id, record)]);
        let (mut restarts, start, mut seconds) =
            (LocalRestarts::default(), Instant::now(), Vec::new());
        for second in 0..30 {
            let now = start + Duration::from_secs(second);
            let assigned = desired(revision(second), [task.clone()]);
            let contact = if has_met_manager { Contact::Manager } else { Contact::Nobody };
            if !restarts.plan(&assigned, &records, contact, now).restart.is_empty() {
                restarts.restarted(&task, &record, now);
                seconds.push(second);
            }
        }
        seconds
    }

    #[test]
    fn a_task_is_restarted_by_its_policy() {
        let of = |change: fn(&mut Task), state| restarts(change, state, true, false, |_| 1);
        assert_eq!(of(|_| {}, Complete), [5, 11, 17, 23, 29]);
        assert_eq!(of(|it| it.spec.restart.max_attempts = 2, Failed), [5, 11]);
        assert_eq!(of(|it| it.spec.restart.delay = Duration::from_secs(20), Failed), [20]);
        assert!(of(|it| it.spec.restart.condition = RestartCondition::None, Failed).is_empty());
        assert!(
            of(|it| it.spec.restart.condition = RestartCondition::OnFailure, Complete).is_empty()
        );
        assert!(of(|it| it.iteration = 1, Failed).is_empty());
        assert!(of(|_| {}, Starting).is_empty());
    }

    #[test]
    fn slow_managers_are_waited_for() {
        assert!(restarts(|_| {}, Failed, true, true, |second| 1 + second / 4).is_empty());
    }

    #[test]
    fn after_a_reboot_a_restart_needs_a_manager_however_the_task_ended() {
        for state in [Orphaned, Failed, Complete] {
            assert!(restarts(|_| {}, state, false, false, |_| 1).is_empty());
            assert_eq!(restarts(|_| {}, state, false, true, |_| 1)[0], 5);
        }
    }

    #[test]
    fn a_restart_after_a_reboot_is_announced_until_a_quorum_has_been_back_for_a_while() {
        let mut task = task(1);
        task.status.state = Running;
        let (record, start) = (TaskRecord::of(&task), Instant::now());
        let (assigned, records) = (desired(1, [task.clone()]), BTreeMap::from([(task.id, record)]));
        let mut restarts = LocalRestarts::default();
        restarts.restarted(&task, &record, start);
        let mut is_announced = |contact, second| {
            let plan =
                restarts.plan(&assigned, &records, contact, start + Duration::from_secs(second));
            plan.announce.restarted.contains(&task.id)
        };
        assert!(is_announced(Contact::Manager, 500));
        assert!(is_announced(Contact::Quorum, 1_000));
        assert!(is_announced(Contact::Quorum, 1_059));
        assert!(!is_announced(Contact::Quorum, 1_060));
    }
}
