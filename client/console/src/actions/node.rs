//! Activates and drains nodes.

use crate::actions::change::{Action, Change, Plan};
use crate::actions::drain::find_node;
use crate::actions::send::Basis;
use crate::error::Result;
use crate::json::Json;
use crate::state::Console;
use axum::Router;
use axum::extract::Path;
use axum::response::Response;
use axum::routing::post;
use serde::Deserialize;
use serde_json::json;
use weft_client::Client;
use weft_client::drain::volumes_to_move;
use weft_proto::object::Node;
use weft_proto::wire::check_change_request::Change as Request;
use weft_proto::wire::seen_version::Object;
use weft_proto::{seen, wire};

pub(super) fn routes() -> Router<Console> {
    Router::new().route("/api/nodes/{id}/availability", post(set_availability))
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Availability {
    Active,
    Pause,
    Drain,
}

#[derive(Debug, Deserialize)]
struct Wanted {
    availability: Availability,
    /// Before a drain.
    #[serde(default)]
    move_volumes: bool,
}

struct SetAvailability {
    id: String,
    wanted: Wanted,
}

impl Action for SetAvailability {
    async fn plan(&self, client: &Client) -> Result<Plan> {
        let node = find_node(client, &self.id).await?;
        let drains = self.wanted.availability == Availability::Drain;
        let volumes = if drains { volumes_to_move(client, &self.id).await? } else { Vec::new() };
        let (availability, basis) = match self.wanted.availability {
            Availability::Active => (wire::Availability::Active, Basis::None),
            Availability::Pause => (wire::Availability::Pause, Basis::None),
            Availability::Drain if self.wanted.move_volumes => {
                let node = Box::new(Node::try_from(node.clone())?);
                (wire::Availability::Pause, Basis::NodeToEmpty(node))
            }
            Availability::Drain => (wire::Availability::Drain, Basis::None),
        };
        let request = wire::UpdateNodeRequest {
            target: node.id,
            availability: Some(availability.into()),
            version: node.meta.unwrap_or_default().version,
            ..Default::default()
        };
        let version = seen::spec_version(node.meta, node.spec_version);
        Ok(Plan {
            subject: format!("node {}", node.description.unwrap_or_default().hostname),
            seen: Some(seen::at(Object::Node(self.id.clone()), version)),
            shown: json!({ "volumes": volumes }),
            request: Ok(Request::UpdateNode(request)),
            basis,
        })
    }
}

async fn set_availability(
    change: Change,
    Path(id): Path<String>,
    Json(wanted): Json<Wanted>,
) -> Result<Response> {
    change.answer(SetAvailability { id, wanted }).await
}
