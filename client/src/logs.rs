//! Opens a stream of logs, unless the manager would ignore a part of the request.

use crate::Control;
use tonic::{Code, Status, Streaming};
use weft_proto::log_pattern::{LogPattern, SEARCH_HEADER};
use weft_proto::{Name, wire};

/// Requests logs.
///
/// # Errors
/// The manager refuses, or is too old for `grep` or `stack`.
pub async fn open(
    mut control: Control,
    request: wire::ServiceLogsRequest,
) -> Result<Streaming<wire::LogLine>, Status> {
    let pattern = LogPattern::new(&request.grep)
        .map_err(|error| Status::invalid_argument(format!("the pattern {error}")))?;
    let is_stack = request.target.is_empty() && request.stack.parse::<Name>().is_ok();
    let response = control.service_logs(request).await;
    let is_too_old = match &response {
        Ok(response) => pattern.is_some() && !response.metadata().contains_key(SEARCH_HEADER),
        // It misses the target.
        Err(status) => is_stack && status.code() == Code::InvalidArgument,
    };
    if is_too_old {
        return Err(Status::failed_precondition(
            "this manager cannot search logs or read those of a stack: upgrade the managers to 0.4.0",
        ));
    }
    Ok(response?.into_inner())
}
