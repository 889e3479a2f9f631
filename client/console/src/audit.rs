//! Serves the audit log to users who may read it.

use crate::error::Result;
use crate::json::Json;
use crate::state::{Console, User};
use axum::Router;
use axum::extract::Query;
use axum::routing::get;
use serde::{Deserialize, Serialize};
use weft_proto::wire;

/// Maximum number of records: about one page.
const MAX_RECORDS: u32 = 500;

pub(crate) fn routes() -> Router<Console> {
    Router::new().route("/api/audit", get(audit))
}

#[derive(Debug, Deserialize)]
#[serde(default)]
#[derive(Default)]
struct AuditQuery {
    /// Substring of the actor's identity.
    actor: String,
}

/// An audit record.
#[derive(Debug, Serialize)]
struct Record {
    revision: u64,
    at: i64,
    actor: String,
    origin: String,
    summary: String,
}

async fn audit(user: User, Query(query): Query<AuditQuery>) -> Result<Json<Vec<Record>>> {
    let request = wire::ListAuditRequest {
        actor: query.actor,
        limit: MAX_RECORDS,
        stale: true,
        ..wire::ListAuditRequest::default()
    };
    let response = user.cluster.control().await?.list_audit(request).await?;
    let records = response.into_inner().records.into_iter().rev().map(|record| {
        let actor = record.actor.unwrap_or_default();
        Record {
            revision: record.revision,
            at: record.at_ms,
            summary: match actor.summary.as_str() {
                "" => actor.call,
                _ => actor.summary,
            },
            actor: actor.identity,
            origin: actor.origin,
        }
    });
    Ok(Json(records.collect()))
}
