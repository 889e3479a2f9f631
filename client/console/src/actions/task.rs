//! Checks whether a task would give the user a shell, which [`crate::shell`] then opens.

use crate::actions::change::{Action, Change, Plan};
use crate::error::Result;
use crate::shell;
use crate::state::Console;
use axum::Router;
use axum::extract::Path;
use axum::response::Response;
use axum::routing::post;
use weft_client::Client;
use weft_proto::wire;
use weft_proto::wire::check_change_request::Change as Request;

pub(super) fn routes() -> Router<Console> {
    Router::new().route("/api/tasks/{id}/access", post(check_shell))
}

/// A shell in the task with this ID.
struct Shell(String);

impl Action for Shell {
    async fn plan(&self, _: &Client) -> Result<Plan> {
        let kind = Some((&shell::operation(None)).into());
        let request = Request::Access(wire::AccessStart { target: self.0.clone(), kind });
        // A task is replaced, and never changed.
        Ok(Plan::new(format!("task {}", self.0), None, Ok(request)))
    }
}

async fn check_shell(change: Change, Path(task): Path<String>) -> Result<Response> {
    change.check(Shell(task)).await
}
