//! Mutes problems.

use crate::actions::change::{Action, Change, Plan};
use crate::error::Result;
use crate::json::Json;
use crate::state::Console;
use axum::Router;
use axum::response::Response;
use axum::routing::post;
use serde::Deserialize;
use weft_client::Client;
use weft_proto::wire::check_change_request::Change as Request;
use weft_proto::wire::seen_version::Object;
use weft_proto::{seen, wire};

pub(super) fn routes() -> Router<Console> {
    Router::new().route("/api/problems/mute", post(mute))
}

#[derive(Clone, Debug, Deserialize)]
struct Mute {
    key: String,
    /// 0 unmutes.
    duration_ms: u64,
    #[serde(default)]
    reason: String,
}

impl Action for Mute {
    async fn plan(&self, client: &Client) -> Result<Plan> {
        let listed = client.control().list_problems(wire::ListProblemsRequest::default()).await?;
        let problem = listed.into_inner().problems.into_iter().find(|it| it.key == self.key);
        let until = problem.unwrap_or_default().muted_until_ms;
        let seen = seen::at(Object::MuteOfProblem(self.key.clone()), until);
        let Mute { key, duration_ms, reason } = self.clone();
        let request = wire::MuteProblemRequest { key, duration_ms, reason, ..Default::default() };
        let subject = "the mute of this problem".to_owned();
        Ok(Plan::new(subject, Some(seen), Ok(Request::MuteProblem(request))))
    }
}

async fn mute(change: Change, Json(mute): Json<Mute>) -> Result<Response> {
    change.answer(mute).await
}
