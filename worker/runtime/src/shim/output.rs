//! Copies a task's stdout and stderr to its log until the task has exited.

use super::Clock;
use super::stderr::log_error;
use crate::LogStream;
use crate::log::LogWriter;
use rustix::event::{PollFd, PollFlags};
use rustix::io::Errno;
use rustix::process::PidfdFlags;
use std::io;
use std::io::{PipeReader, Read};
use std::process::{Child, ExitStatus};

/// Maximum number of bytes read from a pipe at once: the size of a pipe.
const READ_BYTES: usize = 64 << 10;

/// Copies a task's output to its log.
#[derive(Debug)]
pub(super) struct Output {
    log: LogWriter,
    now: Clock,
    /// True if the last write failed, which was logged.
    lost: bool,
}

impl Output {
    pub(super) fn new(log: LogWriter, now: Clock) -> Self {
        Self { log, now, lost: false }
    }

    /// Copies output to the log until the task has exited. All processes in a PID namespace die
    /// with its init process, so no output can follow.
    pub(super) fn copy_until_exit(
        &mut self,
        child: &mut Child,
        [stdout, stderr]: [PipeReader; 2],
    ) -> io::Result<ExitStatus> {
        let pid = i32::try_from(child.id())
            .ok()
            .and_then(rustix::process::Pid::from_raw)
            .ok_or_else(|| io::Error::other("invalid PID"))?;
        let pidfd = rustix::process::pidfd_open(pid, PidfdFlags::empty())?;
        let mut open = vec![(LogStream::Stdout, stdout), (LogStream::Stderr, stderr)];
        for (_, pipe) in &open {
            rustix::io::ioctl_fionbio(pipe, true)?;
        }
        let mut ended = false;
        while !ended {
            let mut polled = vec![PollFd::new(&pidfd, PollFlags::IN)];
            polled.extend(open.iter().map(|(_, pipe)| PollFd::new(pipe, PollFlags::IN)));
            match rustix::event::poll(&mut polled, None) {
                Ok(_) | Err(Errno::INTR) => {}
                Err(error) => return Err(error.into()),
            }
            ended = !polled[0].revents().is_empty();
            drop(polled);
            open.retain_mut(|(stream, pipe)| self.copy(pipe, *stream, ended));
        }
        for stream in [LogStream::Stdout, LogStream::Stderr] {
            let written = self.log.finish(stream, (self.now)());
            self.log_failure(written);
        }
        child.wait()
    }

    /// Copies the available output: all of it at the end, otherwise a limited amount, so that the
    /// other stream is not starved. Returns false at the end of the stream.
    fn copy(&mut self, pipe: &mut PipeReader, stream: LogStream, all: bool) -> bool {
        let mut buffer = vec![0; READ_BYTES];
        loop {
            match pipe.read(&mut buffer) {
                Ok(0) => return false,
                Ok(length) => {
                    let written = self.log.write(stream, (self.now)(), &buffer[..length]);
                    self.log_failure(written);
                }
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return error.kind() == io::ErrorKind::WouldBlock,
            }
            if !all {
                return true;
            }
        }
    }

    /// Logs a failed write once. A full disk loses output, but must never block the task on its
    /// pipes. Repeated messages would fill the disk as soon as space is freed.
    fn log_failure(&mut self, written: io::Result<()>) {
        if let Err(error) = &written
            && !self.lost
        {
            log_error(format_args!("supervisor: output lost: {error}"));
        }
        self.lost = written.is_err();
    }
}
