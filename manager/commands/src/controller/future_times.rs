//! Restarts the waits that seem to begin in the future, because a clock was set back or the clocks
//! of managers differ. Otherwise they would last until the leader's clock has caught up. How long they
//! have already taken is unknown, so they start over. Pure.

use std::collections::BTreeSet;
use std::time::Duration;
use weft_core::store::{State, release_update, status_update};
use weft_proto::command::Change;
use weft_proto::object::{ObjectKey, Service, StackRelease, Task};
use weft_proto::task_state::DesiredState;
use weft_proto::time::Timestamp;

/// A smaller difference is waited out.
const TOLERANCE: Duration = Duration::from_secs(60);

fn is_future(at: Timestamp, now: Timestamp) -> bool {
    at.since(now) > TOLERANCE
}

/// Restarts the monitoring and the deadlines of an open release.
pub(super) fn of_release(state: &State, release: &StackRelease, now: Timestamp) -> Option<Change> {
    let mut times = release.steps().iter().map(|step| step.since).chain([release.meta.updated_at]);
    times.any(|at| is_future(at, now)).then(|| {
        let mut release = release.clone();
        release.steps_mut().update_all(|step| step.since = step.since.min(now));
        release_update(state, release)
    })
}

/// Checks whether one of these objects is a task that was reported by a clock which is ahead.
pub(super) fn concerns(state: &State, changed: &[ObjectKey], now: Timestamp) -> bool {
    changed.iter().any(|key| {
        let ObjectKey::Task(id) = key else { return false };
        state.task(*id).is_some_and(|task| is_future(task.status.at, now))
    })
}

/// Restarts the delays of restart policies, and the monitoring of updates. Tasks that nothing waits
/// for keep their times, since it may be the leader's clock that is wrong.
pub(super) fn of_services(state: &State, now: Timestamp) -> Vec<Change> {
    let open = state.releases().filter(|release| !release.state.has_ended());
    let released: BTreeSet<_> = open.flat_map(|it| it.steps()).map(|step| step.id).collect();
    let mut changes = Vec::new();
    for service in state.services() {
        let update = service.update.as_ref().filter(|update| !update.state.has_ended());
        if update.is_some_and(|update| is_future(update.started, now)) {
            let mut service = Service::clone(service);
            service.update.iter_mut().for_each(|update| update.started = now);
            changes.push(status_update(service));
        }
        let is_monitored = update.is_some() || released.contains(&service.id);
        for task in state.tasks_of_service(service.id) {
            if task.desired == DesiredState::Running
                && (is_monitored || task.status.state.is_terminal())
                && is_future(task.status.at, now)
            {
                let mut task = Task::clone(task);
                task.status.at = now;
                changes.push(Change::update(task));
            }
        }
    }
    changes
}
