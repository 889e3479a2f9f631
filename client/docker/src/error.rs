//! Answers failed requests as Docker does: a status code, and a message in JSON.

use crate::body::Json;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use serde::Serialize;
use tonic::{Code, Status};

/// Result of a handler.
pub(crate) type Result<T, E = ApiError> = std::result::Result<T, E>;

/// Ansible looks for the last four words and tries again.
const OUT_OF_SEQUENCE: &str = "rpc error: code = Unknown desc = update out of sequence";

/// Marks the status of calls that this node cannot serve because it is not a manager, or locked.
pub const NOT_A_MANAGER: &str = "weft-not-a-manager";

/// A request that failed, with what the client is told.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub(crate) struct ApiError {
    pub(crate) status: StatusCode,
    pub(crate) message: String,
}

impl ApiError {
    /// The request is wrong.
    pub(crate) fn invalid(message: impl Into<String>) -> Self {
        ApiError::new(StatusCode::BAD_REQUEST, message)
    }

    /// The object does not exist.
    pub(crate) fn not_found(message: impl Into<String>) -> Self {
        ApiError::new(StatusCode::NOT_FOUND, message)
    }

    /// Docker can do this, Weft cannot.
    pub(crate) fn unsupported(message: impl Into<String>) -> Self {
        ApiError::new(StatusCode::NOT_IMPLEMENTED, message)
    }

    /// The cluster, or this node's part in it, cannot serve the request now.
    pub(crate) fn unavailable(message: impl Into<String>) -> Self {
        ApiError::new(StatusCode::SERVICE_UNAVAILABLE, message)
    }

    /// The object has changed since the client read it.
    pub(crate) fn out_of_sequence() -> Self {
        ApiError::new(StatusCode::INTERNAL_SERVER_ERROR, OUT_OF_SEQUENCE)
    }

    pub(crate) fn new(status: StatusCode, message: impl Into<String>) -> Self {
        ApiError { status, message: message.into() }
    }
}

impl From<Status> for ApiError {
    fn from(status: Status) -> Self {
        if status.metadata().contains_key(NOT_A_MANAGER) {
            // Scripts look for Docker's sentence, and Ansible for its code.
            let why = status.message();
            return ApiError::unavailable(format!("This node is not a swarm manager: {why}"));
        }
        let http = match status.code() {
            Code::InvalidArgument | Code::FailedPrecondition | Code::OutOfRange => {
                StatusCode::BAD_REQUEST
            }
            Code::Unauthenticated => StatusCode::UNAUTHORIZED,
            Code::PermissionDenied => StatusCode::FORBIDDEN,
            Code::NotFound => StatusCode::NOT_FOUND,
            Code::AlreadyExists => StatusCode::CONFLICT,
            Code::Unimplemented => StatusCode::NOT_IMPLEMENTED,
            Code::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
            Code::Aborted => return ApiError::out_of_sequence(),
            Code::Ok
            | Code::Cancelled
            | Code::Unknown
            | Code::DeadlineExceeded
            | Code::ResourceExhausted
            | Code::Internal
            | Code::DataLoss => StatusCode::INTERNAL_SERVER_ERROR,
        };
        ApiError::new(http, status.message())
    }
}

/// Body of an error.
#[derive(Serialize)]
struct Message {
    message: String,
}

impl IntoResponse for ApiError {
    fn into_response(self) -> Response {
        let body = Message { message: self.message };
        (self.status, Json(body)).into_response()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_that_is_no_manager_is_told_by_dockers_sentence_and_code() {
        let mut status = Status::failed_precondition("this node is not part of a cluster");
        assert_eq!(ApiError::from(status.clone()).status, StatusCode::BAD_REQUEST);
        status
            .metadata_mut()
            .insert(NOT_A_MANAGER, tonic::metadata::MetadataValue::from_static("1"));
        let error = ApiError::from(status);
        assert_eq!(error.status, StatusCode::SERVICE_UNAVAILABLE);
        assert!(error.message.starts_with("This node is not a swarm manager"));
    }

    #[test]
    fn a_change_of_an_outdated_object_has_the_words_that_ansible_looks_for() {
        let error = ApiError::from(Status::aborted("service web was changed meanwhile"));
        assert_eq!(error.status, StatusCode::INTERNAL_SERVER_ERROR);
        assert!(error.message.ends_with("update out of sequence"));
    }
}
