//! Runs one call of restic.

use crate::error::{classify, last_words};
use crate::stall::{STALL_TIMEOUT, Stall, bytes_read};
use crate::{Repository, ResticError, lines};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io::{self, Read, Write};
use std::path::PathBuf;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// Interval at which its progress is looked at.
const STALL_INTERVAL: Duration = Duration::from_secs(10);
/// How long it has to remove its lock when it is interrupted.
const INTERRUPT_TIMEOUT: Duration = Duration::from_secs(10);
/// Bytes that are kept from the end of its standard error.
const TAIL_BYTES: usize = 16 << 10;
/// Failed attempts to delete one snapshot that count as a refusal. Before 0.17, restic retries a denial
/// like a passing error, and each backend has its own words for one. Later versions give up by
/// themselves at the denials that they know.
const DELETION_ATTEMPTS: u32 = 3;

/// How a call has ended.
enum Ending {
    Exited(ExitStatus),
    Cancelled,
    Timeout,
    Stalled,
    RefusedDeletion,
}

/// Writes restic's standard input.
type Feed<'a> = Box<dyn FnOnce(&mut dyn Write) -> io::Result<()> + Send + 'a>;

/// A call of restic that is being set up.
pub struct Call<'a> {
    repository: &'a Repository,
    args: Vec<OsString>,
    wrapper: Vec<OsString>,
    dir: Option<PathBuf>,
    timeout: Duration,
    feed: Option<Feed<'a>>,
}

impl std::fmt::Debug for Call<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Call").field("args", &self.args).finish_non_exhaustive()
    }
}

impl<'a> Call<'a> {
    pub(crate) fn new(repository: &'a Repository, args: &[&str]) -> Self {
        let (args, wrapper) = (args.iter().map(Into::into).collect(), repository.wrapper.clone());
        Call { repository, args, wrapper, dir: None, timeout: Duration::MAX, feed: None }
    }

    /// Runs it in a directory, through a further wrapper.
    #[must_use]
    pub fn within(mut self, dir: PathBuf, wrapper: &[&str]) -> Self {
        self.wrapper.extend(wrapper.iter().map(Into::into));
        Call { dir: Some(dir), ..self }
    }

    /// Gives it a standard input.
    #[must_use]
    pub fn feed(self, feed: impl FnOnce(&mut dyn Write) -> io::Result<()> + Send + 'a) -> Self {
        Call { feed: Some(Box::new(feed)), ..self }
    }

    pub(crate) fn timeout(self, timeout: Duration) -> Self {
        Call { timeout, ..self }
    }

    /// Runs it, and ignores its output.
    ///
    /// # Errors
    /// It has failed.
    pub fn run(self) -> Result<(), ResticError> {
        self.stream(|output| io::copy(output, &mut io::sink()).map(drop))
    }

    /// Runs it, and returns its output.
    ///
    /// # Errors
    /// It has failed.
    pub fn output(self) -> Result<Vec<u8>, ResticError> {
        let mut bytes = Vec::new();
        self.stream(|output| output.read_to_end(&mut bytes).map(drop))?;
        Ok(bytes)
    }

    /// Runs it, while `read` takes all of its output.
    ///
    /// # Errors
    /// It has failed, or `read` or its input has.
    pub fn stream(
        mut self,
        read: impl FnOnce(&mut dyn Read) -> io::Result<()> + Send,
    ) -> Result<(), ResticError> {
        let mut child = self.command().spawn().map_err(|error| {
            let is_missing = error.kind() == io::ErrorKind::NotFound && self.wrapper.is_empty();
            if is_missing { ResticError::NotInstalled } else { error.into() }
        })?;
        let input = child.stdin.take().zip(self.feed.take());
        let (output, errors) = (child.stdout.take(), child.stderr.take());
        let is_refused = AtomicBool::new(false);
        let (ending, fed, read, said) = thread::scope(|scope| {
            let fed = scope.spawn(|| input.map_or(Ok(()), |(mut input, feed)| feed(&mut input)));
            let read = scope.spawn(|| output.map_or(Ok(()), |mut output| read(&mut output)));
            let said = scope.spawn(|| errors.map(|it| tail(it, &is_refused)).unwrap_or_default());
            (
                self.wait(&mut child, &is_refused),
                fed.join(),
                read.join(),
                said.join().unwrap_or_default(),
            )
        });
        let status = match ending? {
            Ending::Exited(status) => status,
            Ending::Cancelled => {
                self.unlock();
                return Err(ResticError::Cancelled);
            }
            Ending::Timeout => return Err(ResticError::Timeout { after: self.timeout, said }),
            Ending::Stalled => return Err(ResticError::Stalled { after: STALL_TIMEOUT, said }),
            Ending::RefusedDeletion => return Err(ResticError::Failed(said)),
        };
        let is_backup = self.args.first().is_some_and(|command| command == "backup");
        let panicked = |_| Err(io::Error::other("internal error"));
        match fed.unwrap_or_else(panicked) {
            Err(error) if error.kind() != io::ErrorKind::BrokenPipe || status.success() => {
                Err(error.into())
            }
            Ok(()) | Err(_) if !status.success() => Err(classify(status, is_backup, said)),
            Ok(()) | Err(_) => Ok(read.unwrap_or_else(panicked)?),
        }
    }

    /// Removes the lock that it leaves if it is interrupted while taking that. Only this machine can
    /// tell that the lock is stale. If that fails, it expires.
    fn unlock(&self) {
        if self.args.iter().all(|arg| arg != "--no-lock") {
            let repository =
                Repository { is_cancelled: Arc::new(|| false), ..self.repository.clone() };
            drop(repository.call(&["unlock"]).timeout(INTERRUPT_TIMEOUT).run());
        }
    }

    /// Secrets go by the environment, which only root can read.
    fn command(&self) -> Command {
        let repository = self.repository;
        let restic = OsString::from("restic");
        let mut words = self.wrapper.iter().chain([&restic]).chain(&self.args);
        let mut command = Command::new(words.next().unwrap_or(&restic));
        command.args(words);
        for other in ["RESTIC_REPOSITORY_FILE", "RESTIC_PASSWORD_FILE", "RESTIC_PASSWORD_COMMAND"] {
            command.env_remove(other);
        }
        command.envs(repository.credentials.iter().map(|(key, value)| (key, value.expose())));
        command.env("RESTIC_REPOSITORY", repository.signed_in_location().expose());
        command.env("RESTIC_PASSWORD", repository.password.expose());
        command.env("RESTIC_PROGRESS_FPS", "1").env("TZ", "UTC");
        if let Some(dir) = &repository.work_dir {
            command.env("RESTIC_CACHE_DIR", dir.join("cache")).env("TMPDIR", dir);
        }
        if let Some(dir) = &self.dir {
            command.current_dir(dir);
        }
        let input = if self.feed.is_some() { Stdio::piped() } else { Stdio::null() };
        command.stdin(input).stdout(Stdio::piped()).stderr(Stdio::piped());
        command
    }

    fn wait(&self, child: &mut Child, is_refused: &AtomicBool) -> io::Result<Ending> {
        let (begun, mut stall, mut next_look) = (Instant::now(), Stall::default(), Duration::ZERO);
        let ending = loop {
            if let Some(status) = child.try_wait()? {
                return Ok(Ending::Exited(status));
            }
            let elapsed = begun.elapsed();
            if (self.repository.is_cancelled)() {
                break Ending::Cancelled;
            } else if elapsed > self.timeout {
                break Ending::Timeout;
            } else if is_refused.load(Ordering::Relaxed) {
                // Some versions retry for a minute, which an append-only target would cost every time.
                break Ending::RefusedDeletion;
            } else if elapsed >= next_look {
                next_look = elapsed + STALL_INTERVAL;
                if bytes_read(child.id()).is_some_and(|bytes| stall.has_stalled(bytes, elapsed)) {
                    break Ending::Stalled;
                }
            }
            thread::sleep(POLL_INTERVAL);
        };
        interrupt(child).map(|()| ending)
    }
}

/// Ends restic. If it were just killed, its lock would keep other nodes out for 30 minutes.
fn interrupt(child: &mut Child) -> io::Result<()> {
    let begun = Instant::now();
    if kill(Pid::from_raw(child.id().cast_signed()), Signal::SIGINT).is_ok() {
        while child.try_wait()?.is_none() && begun.elapsed() < INTERRUPT_TIMEOUT {
            thread::sleep(POLL_INTERVAL);
        }
    }
    child.kill()?;
    child.wait().map(drop)
}

/// Reads standard error to its end, and returns its last lines as one.
fn tail(mut stream: impl Read, is_refused: &AtomicBool) -> String {
    let mut kept: Vec<u8> = Vec::new();
    let mut failures: BTreeMap<String, u32> = BTreeMap::new();
    // After an error, what was read so far is all there is to show.
    let _ = lines(&mut stream, |line| {
        kept.extend_from_slice(line);
        kept.push(b'\n');
        kept.drain(..kept.len().saturating_sub(TAIL_BYTES));
        if let Some(snapshot) = retried_deletion(&String::from_utf8_lossy(line)) {
            let count = failures.entry(snapshot.to_owned()).or_default();
            *count += 1;
            if *count >= DELETION_ATTEMPTS {
                is_refused.store(true, Ordering::Relaxed);
            }
        }
    });
    last_words(&kept)
}

/// Returns the snapshot of which a line says that restic will try again to delete it.
fn retried_deletion(line: &str) -> Option<&str> {
    let (_, rest) = line.split_once("Remove(<snapshot/")?;
    let (snapshot, _) = rest.split_once(">) returned error, retrying")?;
    Some(snapshot)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks whether restic is stopped after it has failed to remove these snapshots, and said `more`.
    fn is_stopped(snapshots: &[&str], more: &str) -> bool {
        let complaints = snapshots.iter().map(|id| {
            format!("Remove(<snapshot/{id}>) returned error, retrying after 552ms: 503\n")
        });
        let errors: String = complaints.chain([more.to_owned()]).collect();
        let is_refused = AtomicBool::new(false);
        tail(errors.as_bytes(), &is_refused);
        is_refused.into_inner()
    }

    #[test]
    fn a_passing_error_does_not_stop_the_removal_of_snapshots() {
        assert!(!is_stopped(&["aa"], ""));
        assert!(!is_stopped(&["aa", "bb", "cc"], ""), "they are removed in parallel");
        let success = "Remove(<snapshot/aa>) operation successful after 2 retries\n";
        assert!(!is_stopped(&["aa", "aa"], success));
    }

    #[test]
    fn a_target_that_keeps_refusing_to_remove_a_snapshot_is_not_waited_for() {
        assert!(is_stopped(&["aa", "bb", "aa", "aa"], ""));
    }
}
