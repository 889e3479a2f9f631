//! Starts companion processes: instances of this binary that run alongside the daemon and outlive
//! it.

use crate::cgroup::{Cgroups, Group};
use std::fs::{DirBuilder, OpenOptions};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::PathBuf;
use std::process::Stdio;
use std::{fs, io};
use tokio::process::{Child, Command};
use tokio::runtime::Handle;
use tracing::warn;
use weft_kernel::netns::Netns;

/// The `argv[0]` of a companion process.
pub const NAME: &str = "weft";
const STDERR: &str = "stderr";
/// Number of stderr lines to quote after the process has exited.
const STDERR_TAIL_LINES: usize = 3;

/// The configuration of a companion process.
#[derive(Clone, Debug)]
pub struct CompanionConfig {
    /// The binary that implements its subcommand.
    pub program: PathBuf,
    /// The directory for its socket and its stderr file.
    pub dir: PathBuf,
    /// The network namespace that it runs in: the node's own.
    pub host: Netns,
    /// Base cgroup of the process, which it shares with the supervisors of tasks; `None` leaves it
    /// in the daemon's cgroup.
    pub cgroup_base: Option<String>,
}

impl CompanionConfig {
    /// Starts `weft COMMAND DIRECTORY` with only the given `environment`. It inherits nothing from
    /// the daemon except `stdin`.
    ///
    /// # Errors
    /// The directory is unusable, or the binary cannot be started.
    pub fn spawn(
        &self,
        command: &str,
        environment: &[(&str, &str)],
        stdin: Stdio,
    ) -> io::Result<Child> {
        let builder = &mut DirBuilder::new();
        builder.recursive(true).mode(0o700).create(&self.dir)?;
        let stderr = self.dir.join(STDERR);
        // A process that is about to be replaced keeps its own file.
        match fs::remove_file(&stderr) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            Ok(()) | Err(_) => {}
        }
        let stderr = OpenOptions::new().create_new(true).append(true).mode(0o600).open(stderr)?;
        let mut process = Command::new(&self.program);
        process
            .arg0(NAME)
            .arg(command)
            .arg(&self.dir)
            .env_clear()
            .envs(environment.iter().copied())
            .current_dir("/")
            .stdin(stdin)
            .stdout(Stdio::null())
            .stderr(stderr);
        // The thread in the node's namespace is not one of tokio's.
        let runtime = Handle::current();
        let spawned = self.host.run_in(|| {
            let _runtime = runtime.enter();
            process.spawn()
        });
        let child = spawned.map_err(io::Error::other)??;
        if let (Some(base), Some(pid)) = (&self.cgroup_base, child.id())
            && let Err(error) =
                Cgroups::detect(base).and_then(|groups| groups.add(Group::Supervisors, pid))
        {
            warn!(%error, command, "cannot move a companion process out of the daemon's cgroup");
        }
        Ok(child)
    }

    /// Returns the last lines of the process's stderr.
    pub fn stderr_tail(&self) -> String {
        let stderr = fs::read(self.dir.join(STDERR)).unwrap_or_default();
        let stderr = String::from_utf8_lossy(&stderr);
        let lines: Vec<_> = stderr.lines().map(str::trim).collect();
        let last = lines.len().saturating_sub(STDERR_TAIL_LINES);
        lines.get(last..).unwrap_or_default().join("; ")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_process_does_not_inherit_the_environment() {
        let dir = tempfile::tempdir().unwrap();
        let script = dir.path().join("script");
        fs::write(&script, "/usr/bin/env > \"$1/seen\"").unwrap();
        let config = CompanionConfig {
            program: "/bin/sh".into(),
            dir: dir.path().join("process"),
            host: Netns::current().unwrap(),
            cgroup_base: None,
        };
        let spawned = config.spawn(script.to_str().unwrap(), &[("OWN", "1")], Stdio::null());
        assert!(spawned.unwrap().wait().await.unwrap().success());
        let seen = fs::read_to_string(config.dir.join("seen")).unwrap();
        assert!(seen.contains("OWN=1"), "{seen}");
        // Both are set wherever tests run.
        assert!(!seen.contains("PATH=") && !seen.contains("CARGO"), "{seen}");
    }
}
