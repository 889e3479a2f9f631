//! Maps internal errors to gRPC status codes.

use crate::consensus::propose::ProposeError;
use tonic::{Code, Status};
use weft_commands::enrollment::error::CaError;
use weft_commands::error::ApiError;
use weft_commands::error_kind::{Classify, ErrorKind};
use weft_commands::user::error::UserError;
use weft_commands::user::oidc::error::LoginError;

impl Classify for ProposeError {
    fn kind(&self) -> ErrorKind {
        match self {
            ProposeError::Conflict(conflict) => conflict.kind(),
            ProposeError::NoLeader(_)
            | ProposeError::Unseen
            | ProposeError::Behind
            | ProposeError::Stopping => ErrorKind::Unavailable,
            ProposeError::TooLarge(_) => ErrorKind::InvalidArgument,
        }
    }

    fn message(&self) -> String {
        if let ProposeError::Conflict(conflict) = self {
            conflict.message()
        } else {
            self.to_string()
        }
    }
}

impl From<ProposeError> for CaError {
    fn from(error: ProposeError) -> Self {
        CaError::Commit(Box::new(error))
    }
}

impl From<ProposeError> for Status {
    fn from(error: ProposeError) -> Self {
        status(error)
    }
}

/// Returns the status for an error.
pub(crate) fn status(error: impl Into<ApiError>) -> Status {
    let error = error.into();
    let code = match error.kind() {
        ErrorKind::InvalidArgument => Code::InvalidArgument,
        ErrorKind::NotFound => Code::NotFound,
        ErrorKind::AlreadyExists => Code::AlreadyExists,
        ErrorKind::PermissionDenied => Code::PermissionDenied,
        ErrorKind::Unauthenticated => Code::Unauthenticated,
        ErrorKind::ResourceExhausted => Code::ResourceExhausted,
        ErrorKind::FailedPrecondition => Code::FailedPrecondition,
        ErrorKind::Aborted => Code::Aborted,
        ErrorKind::Unavailable => Code::Unavailable,
        ErrorKind::Internal => Code::Internal,
        ErrorKind::NotAsSeen => return weft_proto::seen::refusal(error.message()),
        ErrorKind::InUse(by) => return by.status(error.message()),
    };
    Status::new(code, error.message())
}

/// The error of a handler. `?` cannot convert the errors of other crates to a [`Status`] directly.
#[derive(Debug)]
pub(crate) struct RpcError(Status);

impl From<Status> for RpcError {
    fn from(status: Status) -> Self {
        RpcError(status)
    }
}

impl From<RpcError> for Status {
    fn from(error: RpcError) -> Self {
        error.0
    }
}

impl From<ApiError> for RpcError {
    fn from(error: ApiError) -> Self {
        RpcError(status(error))
    }
}

impl From<UserError> for RpcError {
    fn from(error: UserError) -> Self {
        RpcError(status(error))
    }
}

impl From<LoginError> for RpcError {
    fn from(error: LoginError) -> Self {
        RpcError(status(error))
    }
}
