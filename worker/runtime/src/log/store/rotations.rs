//! Reports whose log was rotated, with one inotify instance for all tasks.

use crate::async_fd;
use parking_lot::Mutex;
use rustix::fs::inotify;
use std::collections::BTreeMap;
use std::io;
use std::mem::MaybeUninit;
use std::os::fd::OwnedFd;
use std::path::Path;
use tokio::io::unix::AsyncFd;
use weft_proto::TaskId;

pub(super) struct Rotations {
    events: AsyncFd<OwnedFd>,
    tasks: Mutex<BTreeMap<i32, TaskId>>,
}

impl Rotations {
    pub(super) fn new() -> io::Result<Self> {
        let fd = inotify::init(inotify::CreateFlags::CLOEXEC | inotify::CreateFlags::NONBLOCK)?;
        Ok(Rotations { events: async_fd::register(fd)?, tasks: Mutex::default() })
    }

    /// Watches a directory until it is deleted.
    pub(super) fn watch(&self, task: TaskId, dir: &Path) -> io::Result<()> {
        let watch = inotify::add_watch(self.events.get_ref(), dir, inotify::WatchFlags::CREATE)?;
        self.tasks.lock().insert(watch, task);
        Ok(())
    }

    /// Waits for tasks that may have a new log file. Cancel-safe.
    pub(super) async fn next(&self) -> Option<Vec<TaskId>> {
        self.events.readable().await.ok()?.clear_ready();
        let mut buffer = [MaybeUninit::uninit(); 4096];
        let mut events = inotify::Reader::new(self.events.get_ref(), &mut buffer);
        let (mut tasks, mut rotated) = (self.tasks.lock(), Vec::new());
        while let Ok(event) = events.next() {
            let name = event.file_name().and_then(|name| name.to_str().ok()).unwrap_or_default();
            if event.events().contains(inotify::ReadFlags::IGNORED) {
                tasks.remove(&event.wd());
            } else if name.starts_with("log.") || name.ends_with(".log") {
                rotated.extend(tasks.get(&event.wd()).copied());
            }
        }
        Some(rotated)
    }
}
