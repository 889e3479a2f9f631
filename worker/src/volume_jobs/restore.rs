//! Restores backups into spares. The volumes stay as they are until all of those are complete.

use crate::volume_jobs::job::{Job, new_token};
use crate::volume_jobs::repository::{BYTES_TAG, DUMP_TAG, Open, PROCESS_TAG, open_all};
use crate::volume_jobs::verify::records;
use crate::volumes::{ID_ATTRIBUTE, Role};
use rustix::io::Errno;
use std::path::Path;
use std::{fs, io};
use weft_proto::object::{JobEvent, JobVolume};
use weft_proto::time::Timestamp;
use weft_restic::Snapshot;
use weft_snapshot::{check_room, sync};

pub(super) fn run(job: &Job) -> io::Result<()> {
    let order = job.order();
    let repositories = open_all(job, order.target()?)?;
    job.backups.lock().extend(repositories.iter().map(|it| records(&it.snapshots)));
    // The catalog of a restored cluster is behind, so its managers only set a limit.
    let limit = order.job.volumes.iter().filter_map(|it| it.at).min();
    let common = common_time(&repositories, limit);
    let choose = |(volume, repository): (&JobVolume, &'_ Open<'_>)| {
        let at = if order.job.required { common } else { volume.at };
        let is_in_time = |at| volume.at.is_none_or(|until| at <= until);
        let mut usable =
            repository.snapshots.iter().filter(|it| it.is_verified() && is_in_time(it.at));
        let name = &volume.origin;
        match usable.rfind(|it| at.is_none_or(|at| it.at == at)) {
            None => {
                Err(io::Error::other(format!("the target has no such backup of volume {name}")))
            }
            Some(found) if found.has(DUMP_TAG) && volume.name == *name => {
                Err(io::Error::other(format!(
                    "the backup of volume {name} is a dump, which only its program can load: get it with \
                 \"weft volume restore {name} --as NAME\""
                )))
            }
            Some(found) => Ok(found.clone()),
        }
    };
    let chosen = order.job.volumes.iter().zip(&repositories).map(choose);
    let chosen = chosen.collect::<io::Result<Vec<Snapshot>>>()?;
    let size = |snapshot: &Snapshot| snapshot.number(BYTES_TAG).unwrap_or(0);
    job.progress(|progress| progress.total_bytes = chosen.iter().map(size).sum());
    job.step("restoring");
    let (data, token) = (&job.setting.data, new_token());
    job.change(data.update_spares(|all| {
        let earlier =
            all.values_mut().filter(|it| it.role == Role::Incoming && order.job.has(&it.volume));
        earlier.for_each(|spare| spare.role = Role::Trash);
    }))?;
    for ((name, repository), snapshot) in order.job.names().zip(&repositories).zip(&chosen) {
        let (id, spare) =
            job.change(data.new_spare(name, Role::Incoming, snapshot.has(PROCESS_TAG)))?;
        check_room(&spare.dir, size(snapshot))?;
        let into = if snapshot.has(DUMP_TAG) { spare.data() } else { spare.dir.clone() };
        fs::create_dir_all(&into)?;
        repository.restic.restore(&snapshot.id, &into, None).map_err(|error| {
            io::Error::other(format!(
                "cannot restore volume {name}; --at chooses another backup: {error}"
            ))
        })?;
        if !fs::symlink_metadata(spare.data())?.is_dir() {
            return Err(io::Error::other(format!("the backup of volume {name} has no directory")));
        }
        // It is other data than the volume has now, so it must not overwrite the standby of that.
        remove_id(&spare.data()).map_err(|error| {
            io::Error::other(format!(
                "cannot remove the attribute {ID_ATTRIBUTE} from the restored copy of volume \
                 {name}: {error}"
            ))
        })?;
        sync(&spare.dir)?;
        job.update_spare(id, |it| {
            (it.token, it.at, it.bytes) = (token, snapshot.at, size(snapshot))
        })?;
        job.advance(size(snapshot))?;
    }
    job.step("waiting for the tasks to stop");
    job.report_with(JobEvent::Ready, token, String::new())
}

/// Removes the ID of the data in a directory. It may have none, as on a file system without
/// extended attributes.
fn remove_id(dir: &Path) -> Result<(), Errno> {
    match rustix::fs::lremovexattr(dir, ID_ATTRIBUTE) {
        Err(Errno::NODATA | Errno::NOTSUP) => Ok(()),
        result => result,
    }
}

/// Returns the newest instant up to `limit` of which all repositories have a backup.
fn common_time(repositories: &[Open<'_>], limit: Option<Timestamp>) -> Option<Timestamp> {
    let has = |one: &Open<'_>, at| one.snapshots.iter().any(|it| it.is_verified() && it.at == at);
    let mut times = repositories.first()?.snapshots.iter().map(|it| it.at);
    times.rfind(|at| {
        limit.is_none_or(|limit| *at <= limit) && repositories.iter().all(|one| has(one, *at))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use rustix::fs::{XattrFlags, getxattr, setxattr};

    #[test]
    fn restored_data_loses_its_id_and_need_not_have_one() {
        let dir = tempfile::tempdir().unwrap();
        setxattr(dir.path(), ID_ATTRIBUTE, b"1", XattrFlags::CREATE).unwrap();
        assert_eq!(remove_id(dir.path()), Ok(()));
        let mut text = [0_u8; 16];
        assert_eq!(getxattr(dir.path(), ID_ATTRIBUTE, &mut text), Err(Errno::NODATA));
        assert_eq!(remove_id(dir.path()), Ok(()));
    }

    #[test]
    fn another_failure_to_remove_the_id_is_an_error() {
        let dir = tempfile::tempdir().unwrap();
        assert_eq!(remove_id(&dir.path().join("gone")), Err(Errno::NOENT));
    }
}
