//! Starts, finds and stops the router process.

use super::RouterError;
use futures::future::join_all;
use rustix::process::Signal;
use std::fs::DirBuilder;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, symlink};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;
use std::{fs, io, path};
use tokio::net::UnixStream;
use tokio::process::Child;
use tokio::time::{sleep, timeout};
use weft_runtime::companion::{CompanionConfig, NAME};
use weft_runtime::pidfd::Process;

/// Name of the subcommand.
const COMMAND: &str = "http-router";
/// Allocator settings of the router: each thread caches up to 200 freed objects per size class
/// instead of 20. Every request frees many, and with 64 concurrent requests 5% of the router's
/// instructions went into flushing and refilling that cache.
pub const ENVIRONMENT: [(&str, &str); 1] = [("_RJEM_MALLOC_CONF", "tcache_nslots_small_min:200")];
/// The control socket, in the directory of the process.
const SOCKET: &str = "control.sock";
/// The file in which the process lists the ports of other programs. In its directory, this is a link
/// into the state directory: after a reboot, the router may start before those programs.
const PORTS_IN_USE: &str = "http-ports-in-use";

/// Interval and maximum number of checks whether a new process is ready.
const READY_POLL_INTERVAL: Duration = Duration::from_millis(5);
const READY_ATTEMPTS: u32 = 2000;
/// Timeout for a process to exit after SIGTERM, and again after SIGKILL.
const EXIT_TIMEOUT: Duration = Duration::from_secs(3);
/// Timeout for the exit status of a process that has closed its connection.
const STATUS_TIMEOUT: Duration = Duration::from_secs(1);

/// The router process. Holds the child handle if this daemon started it.
#[derive(Debug)]
pub(super) struct RouterProcess {
    config: CompanionConfig,
    ports_in_use: PathBuf,
    child: Option<Child>,
}

/// A running process, and a connection to it.
#[derive(Debug)]
pub(super) struct Link {
    pub(super) stream: UnixStream,
    pub(super) process: Process,
    pid: u32,
}

impl RouterProcess {
    pub(super) fn new(config: CompanionConfig, state_dir: &Path) -> Self {
        Self { config, ports_in_use: state_dir.join(PORTS_IN_USE), child: None }
    }

    /// Returns the directory of the process.
    pub(super) fn dir(&self) -> &Path {
        &self.config.dir
    }

    /// Connects to the running process, if any.
    pub(super) async fn connect(&self) -> Option<Link> {
        let stream = UnixStream::connect(self.config.dir.join(SOCKET)).await.ok()?;
        let pid = stream.peer_cred().ok()?.pid()?;
        let pid = u32::try_from(pid).ok()?;
        let process = Process::open(pid).ok()??;
        Some(Link { stream, process, pid })
    }

    /// Returns true if a process runs the same binary as this daemon.
    pub(super) fn is_current(&self, link: &Link) -> bool {
        let file = |path: &Path| {
            let meta = fs::metadata(path).ok()?;
            Some((meta.dev(), meta.ino()))
        };
        let theirs = file(Path::new(&format!("/proc/{}/exe", link.pid)));
        theirs.is_some() && theirs == file(&self.config.program)
    }

    /// Starts a process. If another one is running, the new one inherits its sockets.
    pub(super) async fn start(&mut self) -> Result<Link, RouterError> {
        let pid = self
            .spawn()
            .map_err(|source| RouterError::Start { dir: self.config.dir.clone(), source })?;
        for _ in 0..READY_ATTEMPTS {
            if let Some(link) = self.connect().await.filter(|link| link.pid == pid) {
                return Ok(link);
            }
            let ended = self.child.as_mut().map(Child::try_wait);
            if matches!(ended, Some(Ok(Some(_)) | Err(_))) {
                return Err(self.ended().await);
            }
            sleep(READY_POLL_INTERVAL).await;
        }
        if let Some(mut child) = self.child.take() {
            // An error means that it has just exited.
            let _ = child.start_kill();
        }
        Err(RouterError::Stuck("did not become ready"))
    }

    fn spawn(&mut self) -> io::Result<u32> {
        DirBuilder::new().recursive(true).mode(0o700).create(&self.config.dir)?;
        match symlink(path::absolute(&self.ports_in_use)?, self.config.dir.join(PORTS_IN_USE)) {
            Err(error) if error.kind() != io::ErrorKind::AlreadyExists => return Err(error),
            Ok(()) | Err(_) => {}
        }
        let child = self.config.spawn(COMMAND, &ENVIRONMENT, Stdio::null())?;
        let pid = child.id().ok_or(io::ErrorKind::NotFound)?;
        self.child = Some(child);
        Ok(pid)
    }

    /// Returns why the process exited.
    pub(super) async fn ended(&mut self) -> RouterError {
        let status = match self.child.take() {
            Some(mut child) => {
                timeout(STATUS_TIMEOUT, child.wait()).await.ok().and_then(Result::ok)
            }
            None => None,
        };
        let stderr = self.config.stderr_tail();
        RouterError::Ended(match (status, stderr.as_str()) {
            (Some(status), "") => status.to_string(),
            (Some(status), stderr) => format!("{status}: {stderr}"),
            (None, "") => "no error output".to_owned(),
            (None, stderr) => stderr.to_owned(),
        })
    }
}

/// Stops a process and waits for it to exit.
pub(super) async fn end(process: &Process) -> io::Result<()> {
    for signal in [Signal::TERM, Signal::KILL] {
        let ended = process.try_clone()?.ended();
        if !process.signal(signal)? || timeout(EXIT_TIMEOUT, ended).await.is_ok() {
            break;
        }
    }
    Ok(())
}

/// Stops the process and any predecessors that are still draining requests, and removes its files.
/// Used when the node leaves its cluster. Returns the errors.
pub async fn clear(config: CompanionConfig) -> Vec<String> {
    let dir = config.dir;
    let ended = match all(&dir) {
        Ok(processes) => join_all(processes.iter().map(end)).await,
        Err(error) => vec![Err(error)],
    };
    let mut problems: Vec<_> = ended
        .into_iter()
        .filter_map(Result::err)
        .map(|e| format!("the HTTP router: {e}"))
        .collect();
    match fs::remove_dir_all(&dir) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            problems.push(format!("{}: {error}", dir.display()));
        }
        Ok(()) | Err(_) => {}
    }
    problems
}

/// Finds all router processes of a directory. Its sockets only reach the newest one.
fn all(dir: &Path) -> io::Result<Vec<Process>> {
    let dir = dir.as_os_str().as_bytes();
    // Each argument is NUL-terminated.
    let command = [NAME.as_bytes(), COMMAND.as_bytes(), dir, b""].join(&0);
    let is_router = |pid: u32| {
        let found = fs::read(format!("/proc/{pid}/cmdline"));
        found.is_ok_and(|found| found == command)
    };
    let mut processes = Vec::new();
    for entry in fs::read_dir("/proc")? {
        let pid = entry?.file_name().to_str().and_then(|name| name.parse().ok());
        let Some(pid) = pid.filter(|pid| is_router(*pid)) else {
            continue;
        };
        // Check again: the PID may have been reused in between.
        processes.extend(Process::open(pid)?.filter(|_| is_router(pid)));
    }
    Ok(processes)
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::process::Command;
    use weft_kernel::netns::Netns;

    #[tokio::test]
    async fn clear_stops_all_routers_of_this_node_and_no_others() {
        let temporary = tempfile::tempdir().unwrap();
        let [ours, others] = ["ours", "others"].map(|name| temporary.path().join(name));
        fs::create_dir(&ours).unwrap();
        // A shell runs this file as a script, until it is killed or its input is closed.
        fs::write(temporary.path().join(COMMAND), "read line").unwrap();
        let start = |dir: &Path| {
            let mut command = Command::new("sh");
            let command = command
                .arg0(NAME)
                .arg(COMMAND)
                .arg(dir)
                .current_dir(temporary.path())
                .stdin(Stdio::piped());
            command.spawn().unwrap()
        };
        let routers = [start(&ours), start(&ours)];
        let mut other = start(&others);
        let config = CompanionConfig {
            program: "/proc/self/exe".into(),
            dir: ours.clone(),
            host: Netns::current().unwrap(),
            cgroup_base: None,
        };
        assert_eq!(clear(config).await, [] as [&str; 0]);
        let exists =
            |router: &Child| Path::new(&format!("/proc/{}", router.id().unwrap())).exists();
        assert!(!routers.iter().any(exists));
        assert!(other.try_wait().unwrap().is_none() && !ours.exists());
    }
}
