//! Serves the releases of a stack, and what a rollback to one of them would do.

use crate::error::Result;
use crate::json::Json;
use crate::state::User;
use axum::extract::Path;
use serde::Serialize;
use weft_client::release;
use weft_proto::wire;

#[derive(Debug, Serialize)]
pub(super) struct Release {
    number: u64,
    state: String,
    kind: String,
    restores: Option<u64>,
    created: i64,
    author: String,
    commit: String,
    message: String,
    changes: Vec<Change>,
    /// What its services are doing, while it runs.
    progress: Vec<String>,
    /// ID of the task that has made it fail.
    task: Option<String>,
    /// Why it waits, or has not succeeded.
    reasons: Vec<String>,
    can_return: bool,
}

#[derive(Debug, Serialize)]
struct Change {
    service: String,
    action: String,
    keys: Vec<String>,
}

fn changes(all: Vec<wire::ServiceDifference>) -> Vec<Change> {
    all.into_iter()
        .map(|it| Change { service: it.service, action: it.action, keys: it.keys })
        .collect()
}

#[derive(Debug, Serialize)]
pub(super) struct Rollback {
    /// The release that it returns to, which the managers choose if 0 was requested.
    to: u64,
    changes: Vec<Change>,
    warnings: Vec<String>,
}

/// Lists the releases, newest first.
pub(super) async fn list(user: User, Path(stack): Path<String>) -> Result<Json<Vec<Release>>> {
    let request = wire::ListReleasesRequest { stack, ..Default::default() };
    let releases =
        user.cluster.control().await?.list_releases(request).await?.into_inner().releases;
    let row = |listed: wire::ReleaseListing| Release {
        reasons: release::reasons(&listed),
        number: listed.number,
        state: listed.state,
        kind: listed.kind,
        restores: listed.restores,
        created: listed.at_ms,
        author: listed.author,
        commit: listed.commit,
        message: listed.message,
        changes: changes(listed.changes),
        progress: listed
            .steps
            .iter()
            .filter(|step| !step.progress.is_empty())
            .map(|step| format!("{}: {}", step.service, step.progress))
            .collect(),
        task: listed.steps.into_iter().map(|step| step.failed_task_id).find(|id| !id.is_empty()),
        can_return: listed.cannot_return.is_empty(),
    };
    Ok(Json(releases.into_iter().rev().map(row).collect()))
}

pub(super) async fn rollback(
    user: User,
    Path((stack, to)): Path<(String, u64)>,
) -> Result<Json<Rollback>> {
    let request = wire::RollbackStackRequest { stack, to, dry_run: true, ..Default::default() };
    let planned = user.cluster.control().await?.rollback_stack(request).await?.into_inner();
    Ok(Json(Rollback {
        to: planned.to,
        changes: changes(planned.changes),
        warnings: planned.warnings,
    }))
}
