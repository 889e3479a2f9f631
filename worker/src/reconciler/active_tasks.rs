//! Selects the tasks whose networks must exist. Pure.

use std::collections::{BTreeMap, BTreeSet};
use weft_desired::Desired;
use weft_proto::TaskId;
use weft_proto::task_state::{DesiredState, TaskState};
use weft_runtime::TaskObservation;

/// Returns the tasks that run, are about to, or are still stopping. A network is only removed when
/// no task uses it anymore.
pub(super) fn active_tasks(
    desired: &Desired,
    seen: &BTreeMap<TaskId, TaskObservation>,
    reported: impl Fn(TaskId) -> Option<TaskState>,
    busy: &BTreeSet<TaskId>,
) -> BTreeSet<TaskId> {
    // After a restart of the daemon, exits are not seen until the engine responds. By then other
    // tasks may have the addresses of those whose end this node has reported.
    let has_reported_end = |task: &TaskId| {
        let state = desired.tasks.get(task).map(|task| task.status.state);
        state.is_some_and(|state| state.is_terminal() && state != TaskState::Orphaned)
    };
    let ended = |task: &TaskId| {
        has_reported_end(task) || seen.get(task).is_some_and(|seen| seen.exit().is_some())
    };
    let wanted = desired.tasks.values().filter(|task| {
        task.desired == DesiredState::Running
            && !reported(task.id).is_some_and(TaskState::is_terminal)
    });
    let alive = seen.keys().copied();
    // A task that is just being removed is neither desired nor observed: it needs no network.
    let known = |task: &TaskId| desired.tasks.contains_key(task) || seen.contains_key(task);
    let busy = busy.iter().copied().filter(known);
    wanted.map(|task| task.id).chain(alive).chain(busy).filter(|task| !ended(task)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{desired, task, task_id};
    use std::time::UNIX_EPOCH;
    use weft_runtime::{Exit, ExitReason};

    #[test]
    fn desired_and_running_tasks_need_networks_and_terminated_ones_do_not() {
        let mut unwanted = task(2);
        unwanted.desired = DesiredState::Shutdown;
        let mut failed = task(3);
        failed.status.state = TaskState::Failed;
        let desired = desired(1, [task(1), unwanted, failed, task(4)]);
        let exit = Exit { reason: ExitReason::Code(0), oom_killed: false, at: UNIX_EPOCH };
        let seen = BTreeMap::from([
            (task_id(2), TaskObservation::Starting),
            (task_id(4), TaskObservation::Exited(exit)),
            (task_id(9), TaskObservation::Prepared),
        ]);
        let reported = |id| desired.tasks.get(&id).map(|task| task.status.state);
        let active = active_tasks(&desired, &seen, reported, &BTreeSet::new());
        assert_eq!(active, [1, 2, 9].map(task_id).into());
    }

    #[test]
    fn a_task_that_ended_before_the_daemon_started_gets_no_network_again() {
        let [stopped, orphaned] =
            [(1, TaskState::Shutdown), (2, TaskState::Orphaned)].map(|(n, state)| {
                let mut task = task(n);
                (task.desired, task.status.state) = (DesiredState::Shutdown, state);
                task
            });
        let running = TaskObservation::Running { pid: 7, started_at: UNIX_EPOCH };
        let seen = [1, 2].map(|n| (task_id(n), running.clone())).into();
        let busy = [task_id(1)].into();
        let active = active_tasks(&desired(1, [stopped, orphaned]), &seen, |_| None, &busy);
        assert_eq!(active, [task_id(2)].into());
    }

    #[test]
    fn a_task_that_is_just_being_removed_needs_no_network() {
        let busy = BTreeSet::from([task_id(1), task_id(2)]);
        let active = active_tasks(&desired(1, [task(1)]), &BTreeMap::new(), |_| None, &busy);
        assert_eq!(active, [1].map(task_id).into());
    }
}
