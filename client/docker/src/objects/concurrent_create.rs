//! Handles two clients that deploy the same stack concurrently. Both find an object missing and
//! create it, so the second one adopts the object that the first has created.

use crate::error::ApiError;
use crate::objects::units::labels;
use axum::http::StatusCode;
use weft_proto::spec::{DOCKER_STACK_LABEL, Labels};
use weft_proto::wire;

/// Reports whether creating an object with these labels may have failed for that reason.
pub(super) fn may_have_raced(error: &ApiError, own: &Labels) -> bool {
    error.status == StatusCode::CONFLICT && own.contains_key(DOCKER_STACK_LABEL)
}

/// Reports whether two sets of labels name the same stack.
pub(super) fn is_of_same_stack(own: &Labels, other: &[wire::Label]) -> bool {
    own.get(DOCKER_STACK_LABEL) == labels(other).get(DOCKER_STACK_LABEL)
}
