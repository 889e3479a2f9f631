//! Error responses in Docker's format: a status code and a JSON message.

use crate::body::Json;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use serde::Serialize;
use tonic::{Code, Status};
use weft_client::terminal_text::one_line;

/// Result of a handler.
pub(crate) type Result<T, E = ApiError> = std::result::Result<T, E>;

/// Ansible matches on the last four words, and retries.
const OUT_OF_SEQUENCE: &str = "rpc error: code = Unknown desc = update out of sequence";

/// Metadata key that marks calls which this node cannot serve because it is not a manager, or is
/// locked.
pub const NOT_A_MANAGER: &str = "weft-not-a-manager";

/// A failed request, with the message for the client.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub(crate) struct ApiError {
    pub(crate) status: StatusCode,
    pub(crate) message: String,
}

impl ApiError {
    /// The request is invalid.
    pub(crate) fn invalid(message: impl Into<String>) -> Self {
        ApiError::new(StatusCode::BAD_REQUEST, message)
    }

    /// The object does not exist.
    pub(crate) fn not_found(message: impl Into<String>) -> Self {
        ApiError::new(StatusCode::NOT_FOUND, message)
    }

    /// Docker supports this, but Weft does not.
    pub(crate) fn unsupported(message: impl Into<String>) -> Self {
        ApiError::new(StatusCode::NOT_IMPLEMENTED, message)
    }

    /// The cluster or this node cannot serve the request right now.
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
            // Scripts match on Docker's message, and Ansible on its status code.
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

/// Body of an error. Docker's CLI prints the message as it is.
#[derive(Serialize)]
struct Message {
    message: String,
}

impl IntoResponse for ApiError {
    fn into_response(self) -> Response {
        let body = Message { message: one_line(&self.message) };
        (self.status, Json(body)).into_response()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_non_manager_responds_with_dockers_message_and_code() {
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
    fn a_version_conflict_has_the_message_that_ansible_matches() {
        let error = ApiError::from(Status::aborted("service web was changed meanwhile"));
        assert_eq!(error.status, StatusCode::INTERNAL_SERVER_ERROR);
        assert!(error.message.ends_with("update out of sequence"));
    }
}
