//! Error responses: a status code, and a JSON message that the page displays.

use crate::json::Json;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use serde::Serialize;
use tonic::{Code, Status};
use weft_client::RequestError;
use weft_proto::convert::ConvertError;

/// Result of a handler.
pub(crate) type Result<T, E = ApiError> = std::result::Result<T, E>;

/// A failed request, with the message for the user.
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

    /// The object does not exist, or the user may not see it.
    pub(crate) fn not_found(kind: &str, target: &str) -> Self {
        ApiError::new(StatusCode::NOT_FOUND, format!("there is no {kind} {target:?}"))
    }

    /// The object is no longer as the dialog shows it. The page knows this case by its status.
    pub(crate) fn changed_meanwhile(subject: &str) -> Self {
        let message = format!(
            "{subject} was changed while this dialog was open, so nothing was done. Look at what it \
             is now, and confirm again."
        );
        ApiError::new(StatusCode::PRECONDITION_FAILED, message)
    }

    /// The object that a dialog shows is gone, though another one may have its name.
    pub(crate) fn removed_meanwhile() -> Self {
        let message = "it was removed while this dialog was open, so nothing was done. If it was \
                       created anew, open it from the list.";
        ApiError::new(StatusCode::NOT_FOUND, message)
    }

    /// The change was made, but has not had its effect.
    pub(crate) fn failed(reason: impl std::fmt::Display) -> Self {
        ApiError::new(StatusCode::INTERNAL_SERVER_ERROR, format!("{reason:#}"))
    }

    /// The request has no valid session.
    pub(crate) fn signed_out() -> Self {
        ApiError::new(StatusCode::UNAUTHORIZED, "you are not signed in")
    }

    /// The request has a foreign origin or host.
    pub(crate) fn foreign(message: impl Into<String>) -> Self {
        ApiError::new(StatusCode::FORBIDDEN, message)
    }

    /// No manager is reachable.
    pub(crate) fn unavailable(message: impl Into<String>) -> Self {
        ApiError::new(StatusCode::SERVICE_UNAVAILABLE, message)
    }

    pub(crate) fn new(status: StatusCode, message: impl Into<String>) -> Self {
        ApiError { status, message: message.into() }
    }
}

impl From<Status> for ApiError {
    fn from(status: Status) -> Self {
        let http = match status.code() {
            Code::InvalidArgument | Code::FailedPrecondition | Code::OutOfRange => {
                StatusCode::BAD_REQUEST
            }
            // Not 401, which the page treats as an expired session.
            Code::PermissionDenied | Code::Unauthenticated => StatusCode::FORBIDDEN,
            Code::NotFound => StatusCode::NOT_FOUND,
            Code::AlreadyExists | Code::Aborted => StatusCode::CONFLICT,
            Code::Unimplemented => StatusCode::NOT_IMPLEMENTED,
            Code::Unavailable | Code::DeadlineExceeded | Code::Cancelled => {
                StatusCode::SERVICE_UNAVAILABLE
            }
            Code::Ok
            | Code::Unknown
            | Code::ResourceExhausted
            | Code::Internal
            | Code::DataLoss => StatusCode::INTERNAL_SERVER_ERROR,
        };
        let message = match status.message() {
            "" => "the manager gave no reason",
            message => message,
        };
        ApiError::new(http, message)
    }
}

impl From<RequestError> for ApiError {
    fn from(error: RequestError) -> Self {
        ApiError::from(Status::new(error.code(), error.to_string()))
    }
}

impl From<ConvertError> for ApiError {
    fn from(error: ConvertError) -> Self {
        ApiError::new(StatusCode::BAD_GATEWAY, format!("invalid response of the manager: {error}"))
    }
}

/// Body of an error.
#[derive(Serialize)]
struct Message {
    error: String,
}

impl IntoResponse for ApiError {
    fn into_response(self) -> Response {
        let body = Message { error: self.message };
        (self.status, Json(body)).into_response()
    }
}
