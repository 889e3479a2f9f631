//! Adopts running tasks when the daemon starts, from the records in their directories.

use super::Shared;
use super::task_entry::Entry;
use crate::cgroup::Group;
use crate::task_dir::TaskDir;
use crate::{Exit, ExitReason, Limits, RuntimeError, TaskLaunch, TaskObservation};
use std::error::Error;
use std::fs::TryLockError;
use std::os::unix::fs::DirBuilderExt;
use std::sync::Arc;
use std::{fs, io};
use tracing::{info, warn};
use weft_proto::TaskId;

/// The state of a task's directory.
#[derive(Clone, Debug, PartialEq, Eq)]
struct DirState {
    launched: LaunchRecordState,
    /// True if a supervisor was started.
    supervised: bool,
    /// True if the supervisor is running.
    supervisor_running: bool,
    exit: Option<Exit>,
}

/// The state of a task's launch record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum LaunchRecordState {
    Known,
    /// Lost in a reboot.
    LostInReboot,
    Never,
}

/// The decision about a task that was found.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Adoption {
    /// Its preparation or removal was interrupted: remove it.
    Discard,
    Prepared,
    Alive,
    Ended(Exit),
    Lost,
}

fn classify(found: DirState) -> Adoption {
    match found {
        DirState { launched: LaunchRecordState::Never, .. } => Adoption::Discard,
        DirState { exit: Some(exit), .. } => Adoption::Ended(exit),
        DirState { supervisor_running: true, .. } => Adoption::Alive,
        DirState { supervised: true, .. } => Adoption::Lost,
        DirState { launched: LaunchRecordState::Known, .. } => Adoption::Prepared,
        DirState { .. } => Adoption::Discard,
    }
}

/// Returns true if a supervisor holds the task's lock. The kernel knows this even before the
/// supervisor has written its record.
pub(super) fn supervisor_running(dir: &TaskDir) -> io::Result<bool> {
    let Some(lock) = dir.lock()? else {
        return Ok(false);
    };
    match lock.try_lock() {
        Ok(()) => Ok(false),
        Err(TryLockError::WouldBlock) => Ok(true),
        Err(TryLockError::Error(error)) => Err(error),
    }
}

impl Shared {
    pub(super) fn task_dir(&self, task: TaskId) -> TaskDir {
        TaskDir::at(self.config.tasks_dir.join(task.as_str()))
    }

    /// Adopts the tasks in all directories. Returns those that must be watched.
    pub(super) fn adopt_all(&self) -> Result<Vec<TaskId>, RuntimeError> {
        let path = &self.config.tasks_dir;
        let failed = |source| RuntimeError::Open { path: path.clone(), source };
        fs::DirBuilder::new().recursive(true).mode(0o700).create(path).map_err(failed)?;
        self.cgroups.create(Group::Supervisors, &Limits::default())?;
        let mut living = Vec::new();
        for entry in fs::read_dir(path).map_err(failed)? {
            let name = entry.map_err(failed)?.file_name();
            let Some(task) = name.to_str().and_then(|name| name.parse::<TaskId>().ok()) else {
                warn!(name = %name.display(), "not a task directory, ignoring it");
                continue;
            };
            if self.adopt(task).map_err(failed)? {
                living.push(task);
            }
        }
        Ok(living)
    }

    /// Adopts one task. Returns true if it must be watched.
    fn adopt(&self, task: TaskId) -> io::Result<bool> {
        let dir = self.task_dir(task);
        let record = tolerate_damage(task, dir.launch())?;
        // The lock is checked first: a supervisor that exits in between leaves its exit record.
        let supervisor_running = supervisor_running(&dir)?;
        let verdict = classify(DirState {
            launched: match record {
                Some(_) => LaunchRecordState::Known,
                None if dir.launch_record_is_lost() => LaunchRecordState::LostInReboot,
                None => LaunchRecordState::Never,
            },
            supervised: tolerate_damage(task, dir.shim())?.is_some(),
            supervisor_running,
            exit: tolerate_damage(task, dir.exit())?,
        });
        info!(%task, ?verdict, "task found");
        if verdict == Adoption::Discard {
            if let Err(error) = self.discard(task) {
                let error = &error as &(dyn Error + 'static);
                warn!(%task, error, "cannot clean up a task, retrying at the next start");
            }
            return Ok(false);
        }
        let predates_boot = record.is_none();
        // After a reboot only the exit of a task still matters.
        let launch = record.map_or_else(|| TaskLaunch::new(task, Vec::new()), |it| it.launch);
        let alive = || -> io::Result<TaskObservation> {
            Ok(match tolerate_damage(task, dir.running())? {
                Some(running) => TaskObservation::Running {
                    pid: running.process.pid,
                    started_at: running.started_at,
                },
                None => TaskObservation::Starting,
            })
        };
        let observation = match verdict {
            Adoption::Prepared | Adoption::Discard => TaskObservation::Prepared,
            Adoption::Alive => alive()?,
            Adoption::Ended(_) | Adoption::Lost => match self.end(&dir, task) {
                Ok(exit) => TaskObservation::Exited(exit),
                // One of its processes is stuck: the task is watched until that has exited.
                Err(_) => alive()?,
            },
        };
        let living =
            matches!(observation, TaskObservation::Starting | TaskObservation::Running { .. });
        let mut entry = Entry::new(dir, Arc::new(launch), observation);
        entry.predates_boot = predates_boot;
        self.tasks.insert(task, entry);
        Ok(living)
    }

    /// Kills the remaining processes of a task whose supervisor has exited, and returns the task's
    /// exit. Afterwards none of its processes is alive, regardless of its records.
    pub(super) fn end(&self, dir: &TaskDir, task: TaskId) -> Result<Exit, RuntimeError> {
        self.cgroups.kill_all(Group::Task(task))?;
        Ok(match dir.exit() {
            Ok(Some(exit)) => exit,
            Ok(None) | Err(_) => self.record_lost(dir, task),
        })
    }

    /// Records that a task's result is unknown.
    fn record_lost(&self, dir: &TaskDir, task: TaskId) -> Exit {
        let reason = if dir.launch_record_is_lost() {
            ExitReason::Rebooted
        } else {
            let stderr = fs::read_to_string(dir.shim_stderr()).unwrap_or_default();
            let mut message = "the task's supervisor vanished".to_owned();
            if let Some(last) = stderr.lines().last() {
                message.push_str(": ");
                message.push_str(last);
            }
            ExitReason::Lost(message)
        };
        let exit = Exit { reason, oom_killed: false, at: (self.config.now)() };
        record(dir, task, &exit);
        exit
    }

    /// Removes the cgroup and the directory of a task.
    pub(super) fn discard(&self, task: TaskId) -> Result<(), RuntimeError> {
        self.cgroups.remove(Group::Task(task))?;
        let dir = self.task_dir(task);
        let gone = |done: io::Result<()>| match done {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                Err(RuntimeError::Remove { task, path: dir.path().to_owned(), source: error })
            }
            Ok(()) | Err(_) => Ok(()),
        };
        // The launch record goes first: without it an interrupted removal is completed at the next
        // start.
        gone(dir.remove_launch())?;
        gone(fs::remove_dir_all(dir.path()))
    }
}

/// Treats a damaged record as missing: one task's broken file must not keep the daemon from
/// managing all others.
fn tolerate_damage<T>(task: TaskId, read: io::Result<Option<T>>) -> io::Result<Option<T>> {
    match read {
        Err(error)
            if error.kind() == io::ErrorKind::InvalidData
                || error.kind() == io::ErrorKind::UnexpectedEof =>
        {
            warn!(%task, %error, "damaged record, treated as missing");
            Ok(None)
        }
        read => read,
    }
}

/// Writes the exit record of a task. If that fails, as on a full disk, the next daemon determines
/// the exit again.
pub(super) fn record(dir: &TaskDir, task: TaskId, exit: &Exit) {
    if let Err(error) = dir.write_exit(exit) {
        warn!(%task, %exit, %error, "cannot record the task's exit");
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::UNIX_EPOCH;

    const RUNS: DirState = DirState {
        launched: LaunchRecordState::Known,
        supervised: true,
        supervisor_running: true,
        exit: None,
    };

    #[test]
    fn a_running_supervisor_means_a_running_task() {
        assert_eq!(classify(RUNS), Adoption::Alive);
        let early = DirState { supervised: false, ..RUNS };
        assert_eq!(classify(early), Adoption::Alive);
    }

    #[test]
    fn an_exit_record_takes_precedence() {
        let exit = Exit { reason: ExitReason::Code(3), oom_killed: false, at: UNIX_EPOCH };
        let found = DirState { exit: Some(exit.clone()), ..RUNS };
        assert_eq!(classify(found), Adoption::Ended(exit));
    }

    #[test]
    fn a_task_whose_supervisor_is_gone_without_a_record_is_lost() {
        assert_eq!(classify(DirState { supervisor_running: false, ..RUNS }), Adoption::Lost);
    }

    #[test]
    fn a_task_that_never_had_a_supervisor_is_prepared() {
        let found = DirState { supervisor_running: false, supervised: false, ..RUNS };
        assert_eq!(classify(found), Adoption::Prepared);
    }

    #[test]
    fn a_directory_without_a_launch_is_discarded() {
        let found =
            DirState { launched: LaunchRecordState::Never, supervisor_running: false, ..RUNS };
        assert_eq!(classify(found), Adoption::Discard);
    }

    #[test]
    fn the_exit_of_a_task_is_known_although_its_launch_record_was_lost_in_a_reboot() {
        let found = DirState {
            launched: LaunchRecordState::LostInReboot,
            supervisor_running: false,
            ..RUNS
        };
        assert_eq!(classify(found.clone()), Adoption::Lost);
        let never_ran = DirState { supervised: false, ..found };
        assert_eq!(classify(never_ran), Adoption::Discard);
    }
}
