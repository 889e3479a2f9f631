//! Makes tasks wait while the engine's disk is full, and resumes them when space is freed.

use crate::engine::Shared;
use crate::engine::client::{Engine, EngineError, EngineKind};
use nix::fcntl::OFlag;
use nix::sys::statvfs::statvfs;
use std::fs::OpenOptions;
use std::io::{ErrorKind, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::time::Duration;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;
use tracing::warn;
use weft_proto::TaskId;

/// Interval between checks for free space.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// Increase in free space, in bytes, that justifies a retry. Each attempt may download a whole
/// image again.
const RETRY_THRESHOLD: u64 = 1 << 20;
/// Time after which a task retries regardless, since a quota may have changed.
const RETRY_INTERVAL: Duration = Duration::from_secs(10 * 60);
/// A disk is nearly full when less than its size divided by this is free.
const RESERVE_DIVISOR: u64 = 10;
/// Free bytes that are enough for a disk of any size.
const MAX_RESERVE: u64 = 20 << 30;

/// The space on a file system, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DiskSpace {
    /// Space in use.
    pub used: u64,
    /// Space available to unprivileged users.
    pub free: u64,
}

impl DiskSpace {
    /// Reads the space on the file system that contains a directory.
    pub fn of(dir: &Path) -> Option<Self> {
        let found = statvfs(dir).ok()?;
        let used = found.blocks().saturating_sub(found.blocks_free());
        Some(Self {
            used: used.saturating_mul(found.fragment_size()),
            free: found.blocks_available().saturating_mul(found.fragment_size()),
        })
    }

    /// Tries to write a file, since free space says nothing of inodes, quotas or a read-only mount. The
    /// file has no name, so nothing is left behind.
    pub fn is_exhausted(dir: &Path) -> bool {
        let file = OpenOptions::new().write(true).custom_flags(OFlag::O_TMPFILE.bits()).open(dir);
        file.and_then(|mut file| file.write_all(&[0; 4096])).is_err_and(|error| {
            [ErrorKind::StorageFull, ErrorKind::QuotaExceeded, ErrorKind::ReadOnlyFilesystem]
                .contains(&error.kind())
        })
    }

    /// Returns the free space below which the disk is nearly full.
    pub fn reserve(self) -> u64 {
        (self.used.saturating_add(self.free) / RESERVE_DIVISOR).min(MAX_RESERVE)
    }

    /// Returns the usage in percent, rounded up, as `df` reports it.
    pub fn used_percent(self) -> u8 {
        let all = u128::from(self.used) + u128::from(self.free);
        let percent = (u128::from(self.used) * 100).div_ceil(all.max(1));
        u8::try_from(percent).unwrap_or(100)
    }
}

/// Returns true if an engine's error message means that its disk is full.
pub(super) fn is_full(message: &str) -> bool {
    let message = message.to_lowercase();
    let patterns = ["no space left", "disk quota exceeded"];
    patterns.iter().any(|patterns| message.contains(patterns))
}

impl Shared {
    /// Retries a step while the disk is full, unless the task is stopped meanwhile. Removes unused
    /// images first.
    pub(super) async fn retry_while_disk_full<T, F>(
        &self,
        task: TaskId,
        engine: &Engine,
        cancel: &CancellationToken,
        step: impl Fn() -> F,
    ) -> Result<T, EngineError>
    where
        F: Future<Output = Result<T, EngineError>>,
    {
        let work = async {
            loop {
                let before = self.free_bytes(engine);
                let why = match step().await {
                    Err(EngineError::DiskFull(why)) => why,
                    done => return done,
                };
                warn!(%task, %why, "a task is waiting for disk space");
                self.report_progress(task, cancel, waits(engine.kind, &why));
                if self.evict_unused_images(engine).await == 0 {
                    let _waiting = self.waiting_for_space.open();
                    self.wait_for_space(engine, before).await;
                }
            }
        };
        self.unless_stopped(task, cancel, work).await
    }

    /// Returns the space on the disk with the engine's images, if it can be determined.
    pub(super) fn disk_space(&self, engine: &Engine) -> Option<DiskSpace> {
        (self.config.disk_space)(engine.image_dir.as_deref()?)
    }

    /// Returns the free space for images and for volumes, which may be on different disks.
    fn free_bytes(&self, engine: &Engine) -> [Option<u64>; 2] {
        [&engine.image_dir, &engine.info.root]
            .map(|dir| Some((self.config.disk_space)(dir.as_deref()?)?.free))
    }

    /// Waits until there is more free space than before.
    async fn wait_for_space(&self, engine: &Engine, before: [Option<u64>; 2]) {
        let started = Instant::now();
        while started.elapsed() < RETRY_INTERVAL {
            sleep(POLL_INTERVAL).await;
            let mut disks = before.into_iter().zip(self.free_bytes(engine));
            if disks.any(|(before, now)| {
                before.is_some_and(|before| now >= Some(before.saturating_add(RETRY_THRESHOLD)))
            }) {
                return;
            }
        }
    }
}

/// Formats the status message of a waiting task, with advice.
fn waits(engine: EngineKind, why: &str) -> String {
    let program = match engine {
        EngineKind::Docker => "docker",
        EngineKind::Podman => "podman",
    };
    format!(
        "waiting for disk space on its node, and continues once there is enough: free some, e.g. \
         with \"{program} system prune\" ({why})"
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::EngineRuntime;
    use crate::engine::fake_engine::{FakeEngine, launch};
    use crate::fixture::task_id;
    use crate::{Runtime, RuntimeError, StopPolicy, TaskObservation};
    use serde_json::{Value, json};
    use std::sync::Arc;

    const CREATE: &str = "POST /containers/create";
    const START: &str = "POST /containers/c1/start";

    fn full() -> Value {
        json!({ "message": "write /var/lib/docker/x: no space left on device" })
    }

    /// Waits until the task reports that it is waiting for disk space.
    async fn waits(runtime: &EngineRuntime, task: TaskId) {
        let mut changes = runtime.changes();
        let says = |message: String| {
            message.contains("waiting for disk space") && message.contains("prune")
        };
        while !runtime.progress(task).is_some_and(says) {
            changes.changed().await.unwrap();
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_task_waits_while_the_disk_is_full_and_resumes_automatically() {
        let mut engine = FakeEngine::new();
        engine.set_free(0);
        engine.respond(CREATE, 500, full());
        engine.start();
        let runtime = Arc::new(engine.runtime());
        let task = task_id(1);
        let prepare = {
            let runtime = Arc::clone(&runtime);
            tokio::spawn(async move { runtime.prepare(launch(task)).await })
        };
        waits(&runtime, task).await;
        engine.respond(CREATE, 201, json!({ "Id": "c1", "Warnings": [] }));
        engine.respond(START, 500, full());
        engine.set_free(RETRY_THRESHOLD);
        prepare.await.unwrap().unwrap();

        let start = {
            let runtime = Arc::clone(&runtime);
            tokio::spawn(async move { runtime.start(task).await })
        };
        waits(&runtime, task).await;
        let running = json!({ "Status": "running", "Pid": 7, "StartedAt": "2026-12-22T00:00:00Z" });
        engine.respond("GET /containers/c1/json", 200, json!({ "State": running }));
        engine.respond(START, 204, Value::Null);
        engine.set_free(2 * RETRY_THRESHOLD);
        let seen = start.await.unwrap().unwrap();
        assert!(matches!(seen, TaskObservation::Running { pid: 7, .. }), "{seen:?}");
        assert_eq!(runtime.progress(task), None);
    }

    #[tokio::test(start_paused = true)]
    async fn a_task_that_waits_for_disk_space_can_be_stopped() {
        let mut engine = FakeEngine::new();
        engine.respond(CREATE, 500, full());
        engine.start();
        let runtime = Arc::new(engine.runtime());
        let task = task_id(1);
        let prepare = {
            let runtime = Arc::clone(&runtime);
            tokio::spawn(async move { runtime.prepare(launch(task)).await })
        };
        waits(&runtime, task).await;
        let policy = StopPolicy { signal: 15, grace: Duration::ZERO };
        runtime.stop(task, policy).await.unwrap();
        let error = prepare.await.unwrap().unwrap_err();
        assert!(matches!(error, RuntimeError::Engine { .. }), "{error}");
        assert_eq!(std::fs::read_dir(engine.files()).unwrap().count(), 0);
    }

    #[test]
    fn the_usage_matches_df() {
        let percent = |used, free| DiskSpace { used, free }.used_percent();
        assert_eq!((percent(0, 0), percent(1, 99), percent(801, 199)), (0, 1, 81));
        assert_eq!(percent(u64::MAX, 0), 100);
    }
}
