//! Plans stopped services: stops their tasks. Their records stay, so that `service ps` and `service
//! logs` still show what ran.

use crate::orchestrator::plan_builder::PlanBuilder;
use crate::orchestrator::run_history;
use weft_proto::object::{JobRun, Service};
use weft_proto::task_state::DesiredState;
use weft_proto::time::Timestamp;

pub(super) fn plan(builder: &mut PlanBuilder<'_>, service: &Service) {
    let runs = run_history::updated(builder.state, service, builder.now);
    if runs != service.runs {
        builder.service(Service { runs, ..service.clone() });
    }
    let is_job = service.spec.mode.is_job();
    for task in builder.state.tasks_of_service(service.id) {
        // A job keeps its completed tasks. Terminated tasks of other services must not delay the
        // next start.
        if !(is_job && task.status.state.is_terminal()) {
            builder.end(task, DesiredState::Shutdown, "the service was stopped");
        }
    }
}

/// Returns the service stopped.
pub fn stopped(old: &Service) -> Service {
    Service { stopped: true, ..old.clone() }
}

/// Returns the service started. A scheduled job waits for its next time: missed runs are skipped,
/// and the stopped run does not resume.
pub fn started(old: &Service) -> Service {
    let waits = old.stopped && old.spec.schedule.is_some();
    Service {
        stopped: false,
        run: old.run.map(|run| {
            if waits {
                JobRun { closed: true, scheduled: Some(Timestamp::default()), ..run }
            } else {
                run
            }
        }),
        ..old.clone()
    }
}

/// Returns a warning for users who update a stopped service.
pub fn stopped_warning(service: &Service) -> Option<String> {
    let name = &service.spec.name;
    service
        .stopped
        .then(|| format!("service {name} is stopped: start it with \"weft service start {name}\""))
}
