//! Rewrites the `/etc/resolv.conf` in the root of a running process task.

use super::Shared;
use crate::{RuntimeError, TaskObservation, resolv_conf};
use rustix::fs::{Mode, OFlags, open, openat};
use rustix::io::Errno;
use std::fs::File;
use std::io;
use std::path::Path;
use weft_proto::TaskId;

impl Shared {
    pub(super) fn update_resolv_conf(
        &self,
        task: TaskId,
        text: String,
    ) -> Result<(), RuntimeError> {
        let TaskObservation::Running { pid, .. } = self.tasks.observation(task)? else {
            return Ok(());
        };
        let failed = |source| RuntimeError::ResolvConf { task, source };
        let dir = self.task_dir(task);
        let Some(mut record) = dir.launch().map_err(failed)? else { return Ok(()) };
        let launch = &mut record.launch;
        let path = Path::new("/etc/resolv.conf");
        let is_mounted = launch.mounts.iter().any(|mount| path.starts_with(&mount.target));
        if !is_mounted && let Some(file) = open_in_task(pid).map_err(failed)? {
            resolv_conf::replace(&file, &launch.resolv_conf, &text).map_err(failed)?;
        }
        launch.resolv_conf = text;
        dir.write_launch(&record, self.config.launch_records_dir.as_deref()).map_err(failed)?;
        self.tasks.set_launch(task, record.launch)
    }
}

/// Opens the file; `None` if it is read-only, or the task has put something else in its place.
fn open_in_task(pid: u32) -> io::Result<Option<File>> {
    // A link of the task would be resolved in the node's root.
    let flags = OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
    let opened = open(format!("/proc/{pid}/root/etc"), flags | OFlags::DIRECTORY, Mode::empty())
        .and_then(|etc| openat(etc, "resolv.conf", flags | OFlags::RDWR, Mode::empty()));
    match opened {
        Ok(file) => Ok(Some(File::from(file))),
        Err(Errno::ROFS | Errno::NOENT | Errno::LOOP | Errno::NOTDIR) => Ok(None),
        Err(error) => Err(error.into()),
    }
}
