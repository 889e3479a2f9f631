//! Rolls stacks back.

use crate::actions::change::{Action, Change, Plan};
use crate::error::Result;
use crate::state::Console;
use axum::Router;
use axum::extract::Path;
use axum::response::Response;
use axum::routing::post;
use weft_client::{Client, release};
use weft_proto::wire::check_change_request::Change as Request;
use weft_proto::wire::seen_version::Object;
use weft_proto::{seen, wire};

pub(super) fn routes() -> Router<Console> {
    Router::new().route("/api/stacks/{name}/releases/{number}/rollback", post(roll_back))
}

struct Rollback {
    stack: String,
    /// 0: the last good release before the current content.
    to: u64,
}

impl Action for Rollback {
    async fn plan(&self, client: &Client) -> Result<Plan> {
        let Rollback { stack, to } = self;
        // A manual change of one of its services is a release too.
        let newest = release::newest(client, stack).await?.unwrap_or_default().number;
        let seen = seen::at(Object::Stack(stack.clone()), newest);
        let request =
            wire::RollbackStackRequest { stack: stack.clone(), to: *to, ..Default::default() };
        Ok(Plan::new(format!("stack {stack}"), Some(seen), Ok(Request::RollbackStack(request))))
    }
}

async fn roll_back(change: Change, Path((stack, to)): Path<(String, u64)>) -> Result<Response> {
    change.answer(Rollback { stack, to }).await
}
