//! Lists what a target has, so that the cluster's catalog is true again.

use crate::volume_jobs::job::Job;
use crate::volume_jobs::repository::{Open, open_all};
use std::io;
use weft_proto::backup::Backup;
use weft_proto::object::{JobEvent, Object, repository_password};
use weft_proto::wire;
use weft_restic::STATE_FILE;

pub(super) fn run(job: &Job) -> io::Result<()> {
    let order = job.order();
    let target = order.target()?;
    for repository in open_all(job, target)?.0.iter().filter(|_| target.read_catalog) {
        let catalog = catalog(repository)?;
        job.consult(wire::JobReport { catalog, ..wire::JobReport::default() })?;
    }
    job.report(JobEvent::Done)
}

/// Returns the repositories of volumes that the newest backup of the state knows in this target, each
/// with its last backup. restic cannot list the directories of a target.
fn catalog(repository: &Open<'_>) -> io::Result<Vec<wire::BackupRepository>> {
    let Some(newest) = repository.snapshots.iter().rfind(|it| it.is_verified()) else {
        return Ok(Vec::new());
    };
    let state = repository.restic.dump(&newest.id, &format!("/{STATE_FILE}"));
    let state = Backup::decode(&state.map_err(io::Error::other)?).map_err(io::Error::other)?;
    let objects = &state.snapshot.objects;
    let is_this = |id| {
        objects.iter().any(|object| {
            matches!(object, Object::BackupTarget(it) if it.id == id
                && repository_password(&it.recovery_key, &repository.order.path)
                    == repository.order.password)
        })
    };
    let listed = objects.iter().filter_map(|object| {
        let Object::BackupRepository(known) = object else { return None };
        (known.volume.is_some() && is_this(known.target)).then(|| wire::BackupRepository {
            backups: known.backups.last().into_iter().map(Into::into).collect(),
            missing: Vec::new(),
            ..known.into()
        })
    });
    Ok(listed.collect())
}
