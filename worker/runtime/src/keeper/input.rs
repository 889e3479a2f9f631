//! Writes a command's input, and finds out how much of it the command has read.

use crate::pidfd::Process;
use bytes::{Buf, Bytes};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fs::Mode;
use std::collections::BTreeMap;
use std::fs;
use std::os::fd::AsFd;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::time::Duration;
use tokio::io::AsyncWriteExt;
use tokio::net::UnixStream;
use tokio::net::unix::pipe;
use tokio::sync::{mpsc, watch};
use tokio::time::{sleep, timeout};

/// The kernel does not tell a writer that its pipe is empty, so the pipe is polled: at first at the
/// resolution of the timer, and later at a rate that costs nothing.
const SHORTEST_PAUSE: Duration = Duration::from_millis(1);
const LONGEST_PAUSE: Duration = Duration::from_millis(50);
/// How long an exiting process may outlast its descriptors.
const EXIT_TIMEOUT: Duration = Duration::from_secs(1);

/// The input on its way to a command.
pub(super) struct Feed {
    /// Closed at the end of the input.
    pub(super) chunks: mpsc::Receiver<Bytes>,
    /// Bytes that the command has read. Closed once that is final.
    pub(super) read: watch::Sender<u64>,
}

impl Feed {
    /// Writes to the command's pipe. An engine keeps a reader on that, so then only `process` tells
    /// that the command is gone.
    pub(super) async fn fill_pipe(mut self, mut pipe: pipe::Sender, process: Option<Process>) {
        let (mut written, mut pending, mut ended) = (0_u64, Bytes::new(), false);
        let mut pause = SHORTEST_PAUSE;
        loop {
            let gone = is_hung_up(&pipe) || process.as_ref().is_some_and(Process::has_exited);
            let unread = rustix::io::ioctl_fionread(&pipe).unwrap_or(0);
            self.read.send_replace(written.saturating_sub(unread));
            if gone || ended && unread == 0 {
                return;
            }
            // Every arm is cancel-safe.
            tokio::select! {
                chunk = self.chunks.recv(), if !ended && pending.is_empty() => match chunk {
                    Some(chunk) => pending = chunk,
                    None => ended = true,
                },
                Ok(count) = pipe.write(&pending), if !pending.is_empty() => {
                    pending.advance(count);
                    written += count as u64;
                    pause = SHORTEST_PAUSE;
                }
                () = sleep(pause) => pause = LONGEST_PAUSE.min(pause * 2),
            }
        }
    }

    /// Writes to a container, past the buffers of its engine if possible. Returns false if input
    /// was counted as read without knowing.
    pub(super) async fn fill_container(mut self, mut engine: UnixStream, pid: Option<u32>) -> bool {
        let Some((pid, process)) = pid.and_then(|pid| Some((pid, Process::open(pid).ok()??)))
        else {
            // It has exited. If that is wrong, an end of the input would pass for all of it.
            return true;
        };
        let mut exact = true;
        if let Some(pipe) = input_pipe(pid) {
            self.fill_pipe(pipe, Some(process)).await;
        } else {
            let mut exit = Box::pin(process.ended());
            let copy = async {
                while let Some(chunk) = self.chunks.recv().await
                    && engine.write_all(&chunk).await.is_ok()
                {
                    exact = false;
                    self.read.send_modify(|read| *read += chunk.len() as u64);
                }
            };
            if timeout(EXIT_TIMEOUT, &mut exit).await.is_err() {
                tokio::select! {
                    _ = exit => {}
                    () = copy => {}
                }
            }
        }
        // The engine then closes its own end of the pipe. The container may have exited.
        let _ = engine.shutdown().await;
        exact
    }
}

/// Opens the pipe that a container reads and its parent, the engine's shim, writes. It is opened
/// through the parent, because the container decides where its own descriptors lead.
fn input_pipe(pid: u32) -> Option<pipe::Sender> {
    let pid = i32::try_from(pid).ok()?;
    let parent = procfs::process::Process::new(pid).ok()?.stat().ok()?.ppid;
    let written = pipes(parent, Mode::WUSR);
    let first = fs::read_link(format!("/proc/{pid}/fd/0"));
    // A shell moves its input aside while it runs a command with another.
    let mut read = first.into_iter().chain(pipes(pid, Mode::RUSR).into_keys());
    pipe::OpenOptions::new().open_sender(read.find_map(|name| written.get(&name))?).ok()
}

/// Returns the unnamed pipes that a process has open in a mode, with a path to each.
fn pipes(pid: i32, mode: Mode) -> BTreeMap<PathBuf, PathBuf> {
    fs::read_dir(format!("/proc/{pid}/fd"))
        .into_iter()
        .flatten()
        .flatten()
        .filter(|fd| fd.metadata().is_ok_and(|link| link.mode() & mode.bits() != 0))
        .filter_map(|fd| Some((fs::read_link(fd.path()).ok()?, fd.path())))
        .filter(|(name, _)| name.to_string_lossy().starts_with("pipe:"))
        .collect()
}

/// Checks whether the other end is closed. That of a socket is not if it has only stopped sending.
pub(super) fn is_hung_up(end: &impl AsFd) -> bool {
    let mut fds = [PollFd::new(end, PollFlags::empty())];
    poll(&mut fds, Some(&Timespec::default())).is_ok_and(|ready| ready > 0)
}
