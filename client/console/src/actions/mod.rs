//! Handles the changes that the page offers. Each sends the request of the command that its dialog
//! shows. Managers enforce permissions and guards.

mod jobs;
mod service;
mod storage;

use crate::error::{ApiError, Result};
use crate::json::Json;
use crate::state::{Console, User};
use axum::Router;
use axum::extract::{FromRequestParts, Path};
use axum::http::request::Parts;
use axum::routing::post;
use serde::Deserialize;
use weft_client::{Client, Control, drain};
use weft_proto::wire;

pub(crate) fn routes() -> Router<Console> {
    Router::new()
        .merge(jobs::routes())
        .merge(service::routes())
        .merge(storage::routes())
        .route("/api/nodes/{id}/availability", post(set_availability))
        .route("/api/problems/mute", post(mute))
}

/// The response to a change: the warnings and notes that its command prints.
type Notes = Json<Vec<String>>;

/// The signed-in user who requests a change.
struct Caller {
    client: Client,
    console: Console,
}

impl Caller {
    fn request_id(&self) -> String {
        self.console.request_id()
    }
}

impl FromRequestParts<Console> for Caller {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, console: &Console) -> Result<Self> {
        let user = User::from_request_parts(parts, console).await?;
        Ok(Caller { client: user.cluster.client().await?, console: console.clone() })
    }
}

#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Availability {
    Active,
    Pause,
    Drain,
}

#[derive(Debug, Deserialize)]
struct NodeChange {
    availability: Availability,
}

async fn set_availability(
    caller: Caller,
    Path(target): Path<String>,
    Json(change): Json<NodeChange>,
) -> Result<Notes> {
    let availability = match change.availability {
        Availability::Active => wire::Availability::Active,
        Availability::Pause => wire::Availability::Pause,
        Availability::Drain => wire::Availability::Drain,
    };
    let set = drain::set_availability(&caller.client, &target, availability, caller.request_id());
    // Notes about tasks that a drain leaves on the node.
    Ok(Json(set.await?.notes))
}

#[derive(Debug, Deserialize)]
struct Mute {
    key: String,
    /// 0 unmutes.
    duration_ms: u64,
    #[serde(default)]
    reason: String,
}

async fn mute(
    caller: Caller,
    Json(Mute { key, duration_ms, reason }): Json<Mute>,
) -> Result<Notes> {
    let request =
        wire::MuteProblemRequest { key, duration_ms, reason, request_id: caller.request_id() };
    let sent = caller.client.send(&request, Control::mute_problem);
    sent.await?;
    Ok(Json(Vec::new()))
}
