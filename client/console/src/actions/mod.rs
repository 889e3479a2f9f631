//! Handles the changes that the page offers. Each sends the request of the command that its dialog
//! shows, and none is forced. Managers enforce permissions and guards.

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
use weft_client::Client;
use weft_proto::wire;

pub(crate) fn routes() -> Router<Console> {
    Router::new()
        .merge(service::routes())
        .merge(storage::routes())
        .route("/api/nodes/{id}/availability", post(set_availability))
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
    user: User,
    Path(target): Path<String>,
    Json(change): Json<NodeChange>,
) -> Result<Notes> {
    let availability = match change.availability {
        Availability::Active => wire::Availability::Active,
        Availability::Pause => wire::Availability::Pause,
        Availability::Drain => wire::Availability::Drain,
    };
    let request = wire::UpdateNodeRequest {
        target,
        availability: Some(availability.into()),
        ..wire::UpdateNodeRequest::default()
    };
    let response = user.cluster.control().await?.update_node(request).await?;
    // Notes about tasks that a drain leaves on the node.
    Ok(Json(response.into_inner().notes))
}
