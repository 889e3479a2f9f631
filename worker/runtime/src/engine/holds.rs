//! Holds the containers that were stopped through Weft's Docker socket, until they are started again.
//!
//! The exit of such a container does not end its task. The task is prepared again: it keeps its files,
//! addresses and slot, and the usual start runs the same container once the hold is over.

use crate::engine::{EngineRuntime, Shared};
use crate::{Hold, TaskObservation};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::{Duration, SystemTime};
use std::{fs, io};
use tracing::{info, warn};
use weft_kernel::durable;
use weft_proto::TaskId;

/// How long a stop keeps a task down: time to archive some tens of gigabytes, while a tool that has
/// crashed does not leave a service down for a night.
const HOLD_LIMIT: Duration = Duration::from_secs(60 * 60);

/// A request to stop one run of a container.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Stop {
    /// When that run started. The exit of a later run is the task's own.
    run: SystemTime,
    /// `None` once its time is up.
    hold: Option<Hold>,
}

/// The last stop of each task. On disk, so that a stopped task does not count as completed after a
/// power failure either.
#[derive(Debug)]
pub(super) struct Holds {
    path: PathBuf,
    stops: Mutex<BTreeMap<TaskId, Stop>>,
    /// A lock of its own, so that readers never wait for the disk.
    writing: Mutex<()>,
}

impl Holds {
    /// Goes on without a file that cannot be read, since one file must not keep a node's tasks down.
    pub(super) fn open(path: PathBuf) -> Self {
        let read = fs::read(&path)
            .and_then(|text| serde_json::from_slice(&text).map_err(io::Error::other));
        let stops = read.unwrap_or_else(|error| {
            if error.kind() != io::ErrorKind::NotFound {
                warn!(
                    %error, path = %path.display(),
                    "cannot read which containers are stopped; their exit codes decide whether they run again"
                );
            }
            BTreeMap::new()
        });
        Self { path, stops: Mutex::new(stops), writing: Mutex::default() }
    }

    /// Returns when the run of a task started that was to be stopped.
    pub(super) fn stopped_run(&self, task: TaskId) -> Option<SystemTime> {
        self.stops.lock().get(&task).map(|stop| stop.run)
    }

    /// Makes the next exit of a task final. Returns true if it had been stopped before.
    pub(super) fn forget(&self, task: TaskId) -> bool {
        self.change(|stops| stops.remove(&task)).is_some()
    }

    /// Ends the holds whose time is up. Returns true if there were any.
    pub(super) fn expire(&self, now: SystemTime) -> bool {
        self.change(|stops| {
            let mut has_expired = false;
            for (task, stop) in stops {
                if stop.hold.and_then(Hold::until).is_some_and(|until| until <= now) {
                    warn!(%task, "nobody has started a stopped container in time; starting it");
                    (stop.hold, has_expired) = (None, true);
                }
            }
            has_expired
        })
    }

    /// Makes a change that also counts if it cannot be saved: no disk may keep a task down.
    fn change<T>(&self, edit: impl FnOnce(&mut BTreeMap<TaskId, Stop>) -> T) -> T {
        let (result, saved) = self.change_and_save(edit);
        if let Err(error) = saved {
            warn!(%error, "cannot record which containers are stopped");
        }
        result
    }

    fn change_and_save<T>(
        &self,
        edit: impl FnOnce(&mut BTreeMap<TaskId, Stop>) -> T,
    ) -> (T, io::Result<()>) {
        let _only_one = self.writing.lock();
        let before = self.stops.lock().clone();
        let mut stops = before.clone();
        let result = edit(&mut stops);
        if stops == before {
            return (result, Ok(()));
        }
        let text = serde_json::to_vec(&stops).map_err(io::Error::other);
        *self.stops.lock() = stops;
        (result, text.and_then(|text| durable::replace(&self.path, &text)))
    }
}

impl Shared {
    /// Returns the hold on a task, if that concerns its current or last run.
    pub(super) fn hold_of(&self, task: TaskId) -> Option<Hold> {
        let stop = *self.holds.stops.lock().get(&task)?;
        let applies = match self.tasks.observation(task).ok()? {
            TaskObservation::Prepared => true,
            TaskObservation::Running { started_at, .. } => started_at == stop.run,
            TaskObservation::Starting | TaskObservation::Exited(_) => false,
        };
        stop.hold.filter(|_| applies)
    }
}

impl EngineRuntime {
    /// Holds a task whose container is about to be stopped, or extends its hold. Does nothing for a task
    /// that has ended, or has never run.
    ///
    /// # Errors
    /// The hold cannot be saved, so the container must not be stopped.
    pub async fn begin_hold(&self, task: TaskId) -> io::Result<()> {
        let shared = &self.shared;
        let run = match shared.tasks.wait(task, |seen| *seen != TaskObservation::Starting).await {
            Ok(TaskObservation::Running { started_at, .. }) => Some(started_at),
            Ok(TaskObservation::Prepared) => shared.holds.stopped_run(task),
            Ok(TaskObservation::Starting | TaskObservation::Exited(_)) | Err(_) => None,
        };
        let Some(run) = run else {
            return Ok(());
        };
        let hold = Some(Hold::Until((shared.config.now)() + HOLD_LIMIT));
        let (_, saved) =
            shared.holds.change_and_save(|stops| stops.insert(task, Stop { run, hold }));
        match &saved {
            Ok(()) => {
                info!(%task, limit = ?HOLD_LIMIT, "holding a task whose container is stopped");
            }
            Err(_) => self.cancel_hold(task),
        }
        shared.tasks.notify();
        saved
    }

    /// Takes back the hold of a task whose container was not stopped after all. Otherwise its own exit
    /// would pass for that stop, and finished work would start again.
    pub fn cancel_hold(&self, task: TaskId) {
        if matches!(self.shared.tasks.observation(task), Ok(TaskObservation::Running { .. })) {
            self.shared.holds.forget(task);
        }
        self.release_hold(task);
    }

    /// Lets the container of a held task start again.
    pub fn release_hold(&self, task: TaskId) {
        self.shared.holds.change(|stops| {
            if let Some(stop) = stops.get_mut(&task) {
                stop.hold = Some(Hold::Released);
            }
        });
        self.shared.tasks.notify();
    }
}
