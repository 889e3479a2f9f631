//! Serves the size and growth of volumes, and what fills the disks. They are apart from the list of
//! volumes, which waits for no node.

use crate::error::Result;
use crate::json::Json;
use crate::state::User;
use axum::extract::{Path, Query};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use weft_proto::wire;

/// Times are in milliseconds of Unix time.
#[derive(Debug, Serialize)]
pub(super) struct Sizes {
    /// By the name of the volume, or the path of the bind mount.
    copies: BTreeMap<String, Vec<CopyRow>>,
    disks: Vec<DiskRow>,
    /// Why the disks of a node are missing, by its ID.
    silent: BTreeMap<String, String>,
    step_seconds: u64,
    /// Time of the last point of a history.
    end: i64,
}

/// As [`wire::CopySize`].
#[derive(Debug, Serialize)]
struct CopyRow {
    node: String,
    bytes: Option<u64>,
    measured: i64,
    growth: Option<i64>,
    growth_seconds: u64,
    problem: String,
    disk: String,
    history: Vec<Option<u64>>,
}

/// As [`wire::DiskUse`].
#[derive(Debug, Serialize)]
struct DiskRow {
    node: String,
    path: String,
    used: u64,
    capacity: u64,
    measured: i64,
    volumes: u64,
    spares: u64,
    other: u64,
    unmeasured: u64,
}

#[derive(Debug, Deserialize)]
pub(super) struct Period {
    seconds: u64,
}

pub(super) async fn list(user: User) -> Result<Json<Sizes>> {
    fetch(&user, wire::GetVolumeSizesRequest::default()).await
}

pub(super) async fn history(
    user: User,
    Path(target): Path<String>,
    Query(period): Query<Period>,
) -> Result<Json<Sizes>> {
    fetch(&user, wire::GetVolumeSizesRequest { target, range_seconds: period.seconds }).await
}

async fn fetch(user: &User, request: wire::GetVolumeSizesRequest) -> Result<Json<Sizes>> {
    let mut control = user.cluster.control().await?;
    let sizes = control.get_volume_sizes(request).await?.into_inner();
    let mut copies: BTreeMap<String, Vec<CopyRow>> = BTreeMap::new();
    for copy in sizes.copies {
        copies.entry(copy.source.clone()).or_default().push(CopyRow::from(copy));
    }
    Ok(Json(Sizes {
        copies,
        disks: sizes.disks.into_iter().map(DiskRow::from).collect(),
        silent: sizes.silent.into_iter().map(|node| (node.node_id, node.reason)).collect(),
        step_seconds: sizes.step_seconds,
        end: sizes.end_ms,
    }))
}

impl From<wire::CopySize> for CopyRow {
    fn from(copy: wire::CopySize) -> Self {
        CopyRow {
            node: copy.node_id,
            bytes: copy.bytes,
            measured: copy.measured_ms,
            growth: copy.growth_bytes,
            growth_seconds: copy.growth_seconds,
            problem: copy.problem,
            disk: copy.disk,
            history: copy.history.into_iter().map(|point| u64::try_from(point).ok()).collect(),
        }
    }
}

impl From<wire::DiskUse> for DiskRow {
    fn from(disk: wire::DiskUse) -> Self {
        DiskRow {
            node: disk.node_id,
            path: disk.path,
            used: disk.used_bytes,
            capacity: disk.capacity_bytes,
            measured: disk.measured_ms,
            volumes: disk.volume_bytes,
            spares: disk.spare_bytes,
            other: disk.other_bytes,
            unmeasured: disk.unmeasured,
        }
    }
}
