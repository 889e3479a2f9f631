//! Ends a run of a scheduled job that exceeds its time limit (Kubernetes' `activeDeadlineSeconds`).

use crate::orchestrator::job_slots::{has_ended, is_of};
use crate::orchestrator::plan_builder::PlanBuilder;
use crate::orchestrator::slot_tasks::Slot;
use std::time::Duration;
use weft_proto::convert::ConvertError;
use weft_proto::label::KnownLabel;
use weft_proto::object::{JobRun, RunRecord, RunResult, Service};
use weft_proto::spec::ServiceSpec;
use weft_proto::task_state::{DesiredState, TaskState};
use weft_units::format::span;

/// Reads the time limit that a job sets for each of its runs.
///
/// # Errors
/// Its label is no duration, or the service has no schedule.
pub fn timeout_of_runs(spec: &ServiceSpec) -> Result<Option<Duration>, ConvertError> {
    let key = KnownLabel::RunTimeout.key();
    let Some(text) = spec.labels.get(key) else {
        return Ok(None);
    };
    let limit = weft_units::duration(text).map_err(|_| {
        ConvertError::at(key, format!("invalid time limit {text:?}: expected e.g. 30m or 2h"))
    })?;
    if limit.is_zero() {
        return Ok(None);
    }
    if spec.schedule.is_none() {
        let problem = "only the runs of a scheduled job have a time limit: give it a schedule, or \
                       remove this label";
        return Err(ConvertError::at(key, problem));
    }
    Ok(Some(limit))
}

/// Closes the current run at its limit, and stops its tasks.
pub(super) fn enforce(
    builder: &mut PlanBuilder<'_>,
    job: &Service,
    slots: &[Slot],
    run: &mut JobRun,
    record: &mut RunRecord,
) {
    if let Ok(Some(limit)) = timeout_of_runs(&job.spec)
        && !run.closed
        && !slots.iter().all(|slot| has_ended(job, &slot.history, *run))
        && builder.is_due(run.started.after(limit))
    {
        run.closed = true;
        // An incomplete run keeps that result. It just stops waiting for its nodes.
        if record.result == RunResult::Running {
            record.result = RunResult::TimedOut;
            record.ended = Some(builder.now);
            record.reason = format!("it exceeded its time limit of {}", span(limit));
        }
    }
    // Also in later rounds: a plan may be committed only in part.
    if run.closed && record.result == RunResult::TimedOut {
        for task in slots.iter().flat_map(|slot| &slot.history.tasks) {
            if is_of(task, *run) && task.status.state != TaskState::Complete {
                builder.end(task, DesiredState::Shutdown, "its run exceeded its time limit");
            }
        }
    }
}
