//! Keeps a service in its mode: replicated, global, or a job.

use crate::error::ApiError;
use std::mem::discriminant;
use weft_proto::object::Service;
use weft_proto::spec::ServiceSpec;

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
