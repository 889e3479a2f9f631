//! Watches a directory for changes with inotify, and polls where no watch is available.

use crate::async_fd;
use rustix::fs::inotify;
use rustix::io::Errno;
use std::io;
use std::os::fd::OwnedFd;
use std::path::Path;
use std::time::Duration;
use tokio::io::unix::AsyncFd;
use tokio::time::{sleep, timeout};

/// Polling interval without a watch: short, since users wait for it.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Polling interval with a watch. Polling is still needed, because records go to another directory
/// when the disk is full.
const FALLBACK_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Watches a directory for written, created and renamed files. The kernel limits the watches of
/// each user, often to 128 (`fs.inotify.max_user_instances`), and tasks use some of them too: keep
/// a watch only while a caller waits. Without one the directory is polled.
#[derive(Debug)]
pub(crate) struct DirWatch(Option<AsyncFd<OwnedFd>>);

impl DirWatch {
    /// Starts watching: read the directory *after* this call.
    pub(crate) fn new(dir: &Path) -> Self {
        Self(start_watch(dir).ok())
    }

    /// Returns soon after any change since the last call, and periodically without one.
    pub(crate) async fn changed(&self) {
        let Some(watch) = &self.0 else {
            return sleep(POLL_INTERVAL).await;
        };
        match timeout(FALLBACK_POLL_INTERVAL, wait_for_event(watch)).await {
            Ok(Ok(())) | Err(_) => {}
            Ok(Err(_)) => sleep(POLL_INTERVAL).await,
        }
    }
}

fn start_watch(dir: &Path) -> io::Result<AsyncFd<OwnedFd>> {
    let fd = inotify::init(inotify::CreateFlags::CLOEXEC | inotify::CreateFlags::NONBLOCK)?;
    let events = inotify::WatchFlags::MODIFY
        | inotify::WatchFlags::CREATE
        | inotify::WatchFlags::MOVED_TO
        | inotify::WatchFlags::DELETE_SELF;
    inotify::add_watch(&fd, dir, events)?;
    async_fd::register(fd)
}

async fn wait_for_event(watch: &AsyncFd<OwnedFd>) -> io::Result<()> {
    let mut guard = watch.readable().await?;
    // The events themselves do not matter; the queue must be empty afterwards.
    let mut events = [0u8; 4096];
    loop {
        match rustix::io::read(guard.get_inner(), &mut events) {
            Ok(_) | Err(Errno::INTR) => {}
            Err(Errno::AGAIN) => {
                guard.clear_ready();
                return Ok(());
            }
            Err(error) => return Err(error.into()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;
    use tokio::time::Instant;

    #[tokio::test(start_paused = true)]
    async fn without_a_watch_the_directory_is_polled() {
        let dir = tempfile::tempdir().unwrap();
        // Like a failure to get a watch.
        let unwatched = DirWatch::new(&dir.path().join("absent"));
        let begun = Instant::now();
        unwatched.changed().await;
        assert!(begun.elapsed() <= 2 * POLL_INTERVAL);
    }

    #[tokio::test]
    async fn a_change_since_the_last_call_is_reported_immediately() {
        let dir = tempfile::tempdir().unwrap();
        let watch = DirWatch::new(dir.path());
        fs::write(dir.path().join("new"), "").unwrap();
        let watch = watch.0.as_ref().unwrap();
        wait_for_event(watch).await.unwrap();
    }
}
