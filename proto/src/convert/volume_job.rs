//! Converts volume jobs.

use crate::convert::data::{read_replicas, wire_replicas};
use crate::convert::mount::read_volume_name;
use crate::convert::{ConvertError, field, try_from_wire};
use crate::object::{JobProgress, JobVolume, VolumeJob};
use crate::time::Timestamp;
use crate::wire;
use std::time::Duration;

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

impl From<&VolumeJob> for wire::VolumeJob {
    fn from(job: &VolumeJob) -> Self {
        let volume = |volume: &JobVolume| wire::JobVolume {
            name: volume.name.clone(),
            origin: volume.origin.clone(),
            at_ms: volume.at.map_or(0, Timestamp::as_millis),
            replicas: wire_replicas(&volume.replicas),
        };
        wire::VolumeJob {
            meta: Some(job.meta.into()),
            id: job.id.to_string(),
            kind: job.kind.to_string(),
            volumes: job.volumes.iter().map(volume).collect(),
            stack: job.stack.clone().unwrap_or_default(),
            from_node_id: field::shown_or_empty(job.from.as_ref()),
            to_node_id: field::shown_or_empty(job.to.as_ref()),
            via_node_id: field::shown_or_empty(job.via.as_ref()),
            target_id: field::shown_or_empty(job.target.as_ref()),
            phase: job.phase.to_string(),
            since_ms: job.since.as_millis(),
            copy_mode: job.mode.to_string(),
            limit_ms: job.limit.map_or(0, millis),
            dry_run: job.dry_run,
            force: job.force,
            required: job.required,
            newest: job.newest,
            opened: job.opened,
            choice: job.choice,
            token: job.token,
            progress: Some((&job.progress).into()),
            error: job.error.clone(),
            cleanup_node_ids: job.cleanup.iter().map(ToString::to_string).collect(),
        }
    }
}

pub(super) fn read(wire: wire::VolumeJob) -> Result<VolumeJob, ConvertError> {
    let volumes = field::list("volumes", wire.volumes, |volume| {
        Ok(JobVolume {
            name: read_volume_name("name", &volume.name)?,
            origin: read_volume_name("origin", &volume.origin)?,
            at: (volume.at_ms != 0).then(|| Timestamp::from_millis(volume.at_ms)),
            replicas: read_replicas(volume.replicas),
        })
    })?;
    let cleanup = field::list("cleanup", wire.cleanup_node_ids, |id| field::parse("", &id))?;
    Ok(VolumeJob {
        meta: wire.meta.unwrap_or_default().into(),
        id: field::parse("id", &wire.id)?,
        kind: field::parse("kind", &wire.kind)?,
        volumes,
        stack: field::optional("stack", &wire.stack, field::parse)?,
        from: field::optional("from_node_id", &wire.from_node_id, field::parse)?,
        to: field::optional("to_node_id", &wire.to_node_id, field::parse)?,
        via: field::optional("via_node_id", &wire.via_node_id, field::parse)?,
        target: field::optional("target_id", &wire.target_id, field::parse)?,
        phase: field::parse("phase", &wire.phase)?,
        since: Timestamp::from_millis(wire.since_ms),
        mode: field::parse("copy_mode", &wire.copy_mode)?,
        limit: (wire.limit_ms != 0).then(|| Duration::from_millis(wire.limit_ms)),
        dry_run: wire.dry_run,
        force: wire.force,
        required: wire.required,
        newest: wire.newest,
        opened: wire.opened,
        choice: wire.choice,
        token: wire.token,
        progress: wire.progress.unwrap_or_default().into(),
        error: wire.error,
        cleanup: cleanup.into_iter().collect(),
    })
}

try_from_wire!(VolumeJob => VolumeJob, read, "volume_job");

impl From<&JobProgress> for wire::JobProgress {
    fn from(progress: &JobProgress) -> Self {
        wire::JobProgress {
            step: progress.step.clone(),
            total_bytes: progress.total_bytes,
            done_bytes: progress.done_bytes,
            files: progress.files,
            downtime_ms: millis(progress.downtime),
        }
    }
}

impl From<wire::JobProgress> for JobProgress {
    fn from(wire: wire::JobProgress) -> Self {
        JobProgress {
            step: wire.step,
            total_bytes: wire.total_bytes,
            done_bytes: wire.done_bytes,
            files: wire.files,
            downtime: Duration::from_millis(wire.downtime_ms),
        }
    }
}
