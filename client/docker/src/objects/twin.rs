//! Two clients that deploy a stack at once both find an object missing, and create it. For the second one, what
//! the first has made is its own.

use crate::error::ApiError;
use crate::objects::amount::labels;
use axum::http::StatusCode;
use weft_proto::spec::{DOCKER_STACK_LABEL, Labels};
use weft_proto::wire;

/// Checks whether an object with these labels may have been refused for that reason.
pub(super) fn is_possible(refused: &ApiError, own: &Labels) -> bool {
    refused.status == StatusCode::CONFLICT && own.contains_key(DOCKER_STACK_LABEL)
}

/// Checks whether an object belongs to the same stack as one with these labels.
pub(super) fn is_of_same_stack(own: &Labels, other: &[wire::Label]) -> bool {
    own.get(DOCKER_STACK_LABEL) == labels(other).get(DOCKER_STACK_LABEL)
}
