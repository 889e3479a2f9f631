//! Applies the defaults of a mode (replicated, global, or a job), and keeps a service in its mode.

use crate::error::ApiError;
use std::mem::discriminant;
use weft_proto::object::Service;
use weft_proto::spec::ServiceSpec;
use weft_proto::{defaults, wire};

/// Defaults the restart condition of a job to on-failure: a task that exited successfully is done.
pub(crate) fn set_defaults(spec: &mut wire::ServiceSpec) {
    let is_job = spec.replicated_job.is_some() || spec.global_job.is_some();
    if let (true, Some(task)) = (is_job, &mut spec.task) {
        let default = wire::RestartPolicy::from(&defaults::JOB_RESTART);
        let restart = task.restart.get_or_insert(default);
        if restart.condition == i32::from(wire::RestartCondition::Unspecified) {
            restart.condition = default.condition;
        }
    }
}

/// Rejects a change of mode: tasks of one mode cannot become tasks of another.
pub(crate) fn same_mode(old: &Service, spec: &ServiceSpec) -> Result<(), ApiError> {
    if discriminant(&old.spec.mode) == discriminant(&spec.mode) {
        return Ok(());
    }
    Err(ApiError::ModeChange {
        name: old.spec.name.clone(),
        from: old.spec.mode.to_string(),
        to: spec.mode.to_string(),
    })
}
