//! Validates a service spec against its mode (replicated, global, or a job).

use crate::api::error::ApiError;
use std::mem::discriminant;
use weft_proto::object::Service;
use weft_proto::spec::{RestartCondition, ServiceSpec};
use weft_proto::{defaults, wire};

/// Defaults the restart condition of a job to on-failure: a task that exited successfully is done.
pub(in crate::api) fn set_defaults(spec: &mut wire::ServiceSpec) {
    let is_job = spec.replicated_job.is_some() || spec.global_job.is_some();
    if let (true, Some(task)) = (is_job, &mut spec.task) {
        let default = wire::RestartPolicy::from(&defaults::JOB_RESTART);
        let restart = task.restart.get_or_insert(default);
        if restart.condition == i32::from(wire::RestartCondition::Unspecified) {
            restart.condition = default.condition;
        }
    }
}

/// Rejects options that have no meaning in the spec's mode.
pub(in crate::api) fn check(spec: &ServiceSpec) -> Result<(), ApiError> {
    let mode = spec.mode;
    let meaningless = |what: &'static str, reason: &'static str| {
        let mode = mode.to_string();
        Err(ApiError::UnsupportedInMode { what, mode, why: reason })
    };
    if mode.is_job() && spec.task.restart.condition == RestartCondition::Any {
        return meaningless(
            "restart condition any",
            "a job that exited successfully is done; use on-failure or none",
        );
    }
    if mode.is_job() && !spec.ports.is_empty() {
        return meaningless(
            "a published port",
            "its tasks exit, and then nothing serves the port; use a service of mode replicated \
             or global",
        );
    }
    if mode.is_global() && !spec.task.preferences.is_empty() {
        return meaningless(
            "a placement preference",
            "it has one task on every node that may run it; use constraints",
        );
    }
    if mode.is_global() && spec.task.max_per_node.is_some() {
        return meaningless(
            "a limit of tasks per node",
            "it has one task on every node that may run it",
        );
    }
    Ok(())
}

/// Rejects a change of mode: tasks of one mode cannot become tasks of another.
pub(in crate::api) fn same_mode(old: &Service, spec: &ServiceSpec) -> Result<(), ApiError> {
    if discriminant(&old.spec.mode) == discriminant(&spec.mode) {
        return Ok(());
    }
    Err(ApiError::ModeChange {
        name: old.spec.name.clone(),
        from: old.spec.mode.to_string(),
        to: spec.mode.to_string(),
    })
}
