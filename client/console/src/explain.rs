//! Checks the network path from a task to a name, as `weft explain` does.

use crate::error::Result;
use crate::json::Json;
use crate::state::{Console, User};
use axum::Router;
use axum::routing::post;
use serde::{Deserialize, Serialize};
use weft_proto::wire;
use weft_proto::wire::finding::Grade;

pub(crate) fn routes() -> Router<Console> {
    Router::new().route("/api/explain", post(explain))
}

#[derive(Debug, Deserialize)]
struct ExplainRequest {
    task: String,
    name: String,
    /// 0 means any port.
    #[serde(default)]
    port: u32,
}

/// The findings, in path order.
#[derive(Debug, Serialize)]
struct Explanation {
    task: String,
    findings: Vec<Finding>,
    backends: Vec<Backend>,
}

#[derive(Debug, Serialize)]
struct Finding {
    grade: &'static str,
    says: String,
    remedy: String,
}

/// A task behind the name.
#[derive(Debug, Serialize)]
struct Backend {
    task: String,
    node: String,
    addr: String,
    /// It receives connections.
    takes: bool,
    why: String,
    way: String,
}

async fn explain(user: User, Json(way): Json<ExplainRequest>) -> Result<Json<Explanation>> {
    let request = wire::ExplainRequest { task: way.task, name: way.name, port: way.port };
    let response = user.cluster.control().await?.explain(request).await?.into_inner();
    let findings = response.findings.into_iter().map(|finding| Finding {
        grade: match finding.grade() {
            Grade::Ok => "good",
            Grade::Warning => "working",
            Grade::Problem | Grade::Unspecified => "bad",
        },
        says: finding.says,
        remedy: finding.remedy,
    });
    let backends = response.backends.into_iter().map(|backend| Backend {
        task: backend.task,
        node: backend.hostname,
        addr: backend.addr,
        takes: backend.takes,
        why: backend.why,
        way: backend.way,
    });
    Ok(Json(Explanation {
        task: response.task,
        findings: findings.collect(),
        backends: backends.collect(),
    }))
}
