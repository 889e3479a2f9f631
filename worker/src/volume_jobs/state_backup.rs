//! Backs the cluster's state up, with the images that were pushed to it. Runs on a manager.

use crate::agent::status_message;
use crate::volume_jobs::job::Job;
use crate::volume_jobs::managers::Client;
use crate::volume_jobs::remove_dir;
use crate::volume_jobs::repository::{Open, open_all, store};
use crate::volume_jobs::verify::{Stored, accept};
use std::fs::File;
use std::io::Write;
use std::path::Path;
use std::{fs, io};
use weft_proto::defaults::IMAGE_DIR;
use weft_proto::object::JobEvent;
use weft_proto::wire;
use weft_restic::STATE_FILE;

/// Lists the files of the snapshot.
const LIST: &str = "files";

pub(super) fn run(job: &Job) -> io::Result<()> {
    let order = job.order();
    let target = order.target()?;
    // The state has the cluster's keys, so it stays off the disk.
    let dir = job.setting.run_dir.join(format!("backup-{}", target.name));
    for repository in open_all(job, target)?.0 {
        remove_dir(&dir)?;
        fs::create_dir(&dir)?;
        let stored = store_state(job, &repository, &dir);
        remove_dir(&dir)?;
        accept(job, &repository, &stored?, None)?;
    }
    job.report(JobEvent::Done)
}

fn store_state(job: &Job, repository: &Open<'_>, dir: &Path) -> io::Result<Stored> {
    job.step("storing");
    let (at, job_id) = (job.now(), job.order().job.id.to_string());
    let read = |mut client: Client| {
        let request = wire::ReadStateRequest { job_id: job_id.clone() };
        async move { client.read_state(request).await }
    };
    let mut parts = job.wait(job.setting.managers.call(read))?.map_err(io::Error::other)?;
    let (mut state, mut files) = (File::create(dir.join(STATE_FILE))?, vec![STATE_FILE.to_owned()]);
    while let Some(part) =
        job.wait(parts.message())?.map_err(|it| io::Error::other(status_message(&it)))?
    {
        state.write_all(&part.data)?;
        files.extend(part.blobs.iter().map(|hex| format!("{IMAGE_DIR}/blobs/{hex}")));
    }
    std::os::unix::fs::symlink(job.setting.state_dir.join(IMAGE_DIR), dir.join(IMAGE_DIR))?;
    // An image that no manager has any more must not keep the state from being backed up.
    if let Some(warning) = leave_out_missing(dir, &mut files) {
        job.warn(warning);
    }
    let sizes = files.iter().map(|file| Ok(fs::metadata(dir.join(file))?.len()));
    let bytes = sizes.sum::<io::Result<u64>>()?;
    job.progress(|progress| progress.total_bytes = bytes);
    fs::write(dir.join(LIST), files.join("\n"))?;
    let parent = repository.parent();
    let snapshot = repository.locking(|| {
        let call = repository.backup(at, parent.as_deref(), &["--files-from-verbatim", LIST]);
        store(job, call.within(dir.to_owned(), &[]))
    });
    let directories = if files.len() > 1 { 2 } else { 0 };
    let entries = files.len() as u64 + directories;
    Ok(Stored {
        snapshot: snapshot.map_err(io::Error::other)?,
        at,
        entries,
        bytes,
        allocated: bytes,
    })
}

/// Drops the files that do not exist in `dir`, and says what the backup then lacks.
fn leave_out_missing(dir: &Path, files: &mut Vec<String>) -> Option<String> {
    let listed = files.len();
    files.retain(|file| dir.join(file).exists());
    let missing = listed - files.len();
    (missing > 0).then(|| {
        format!(
            "it lacks {missing} of the files of pushed images and deployed directories, which this \
             manager does not have: if that lasts, push or deploy them again, or remove the images \
             with \"weft image rm\""
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_backup_that_lacks_a_layer_says_so() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join(STATE_FILE), "state").unwrap();
        let mut files = vec![STATE_FILE.to_owned(), format!("{IMAGE_DIR}/blobs/ab")];
        let warning = leave_out_missing(dir.path(), &mut files).unwrap();
        assert!(warning.contains("lacks 1 of the files of pushed images"), "{warning}");
        assert_eq!(files, [STATE_FILE]);
        assert_eq!(leave_out_missing(dir.path(), &mut files), None);
    }
}
