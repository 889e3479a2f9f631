//! Defines the paths and names of a rig. All files are below two directories, so that removing both
//! removes the rig.

use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

/// Parent directory of all rigs that tests create.
pub const RIGS: &str = "/run/weft-rig";

/// The directories of one rig.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Layout {
    /// Distinguishes this rig from all others on the machine; part of the name of everything that
    /// it creates.
    pub tag: String,
    /// Sockets, namespaces, logs, the rig's own state. On tmpfs, gone after a reboot, as the
    /// namespaces are.
    pub run: PathBuf,
    /// State of the daemons.
    pub state: PathBuf,
}

impl Layout {
    /// A rig of a test: all its files below [`RIGS`].
    pub fn test(tag: &str) -> Self {
        let run = Path::new(RIGS).join(tag);
        Self { tag: tag.to_owned(), state: run.clone(), run }
    }

    /// Process of the test that the rig belongs to, which is part of the tag; `None` for the demo.
    pub fn test_process(&self) -> Option<i32> {
        self.tag.rsplit('-').nth(1)?.parse().ok()
    }

    /// The demo, of which there is one per machine. Its daemons' state is on disk, as in
    /// production.
    pub fn demo() -> Self {
        Self {
            tag: "demo".to_owned(),
            run: PathBuf::from("/run/weft-demo"),
            state: PathBuf::from("/var/lib/weft-demo"),
        }
    }

    /// File with the rig's state, written before anything is created.
    pub fn state_file(&self) -> PathBuf {
        self.run.join("rig.json")
    }

    /// Directory of the bind-mounted namespaces.
    pub fn netns_dir(&self) -> PathBuf {
        self.run.join("ns")
    }

    /// A host's network namespace (`wire` is the switch in the middle).
    pub fn netns(&self, host: &str) -> PathBuf {
        self.netns_dir().join(host)
    }

    /// The same namespace under the name `ip netns exec` looks for.
    pub fn netns_alias(&self, host: &str) -> PathBuf {
        Path::new("/run/netns").join(format!("weft-{}-{host}", self.tag))
    }

    /// A host's own files in the run directory.
    pub fn host_dir(&self, host: &str) -> PathBuf {
        self.run.join(host)
    }

    /// The daemon's `--run-dir`.
    pub fn host_run(&self, host: &str) -> PathBuf {
        self.host_dir(host).join("run")
    }

    /// The daemon's `--state-dir`.
    pub fn host_state(&self, host: &str) -> PathBuf {
        self.state.join(host).join("state")
    }

    /// Log of the daemon (its standard error).
    pub fn log(&self, host: &str) -> PathBuf {
        self.host_dir(host).join("daemon.log")
    }

    /// PID file of the daemon, for other processes.
    pub fn pid_file(&self, host: &str) -> PathBuf {
        self.host_dir(host).join("daemon.pid")
    }

    /// Parent cgroup of a host's tasks.
    pub fn cgroup(&self, host: &str) -> String {
        format!("weft-{}-{host}", self.tag)
    }

    /// Environment variable that marks every process started on a host. Children inherit it, so a
    /// process is recognized even after it has left the host's namespaces.
    pub fn marker(&self, host: &str) -> String {
        format!("{MARKER}={}/{host}", self.tag)
    }

    /// Link in the machine's own namespace to the rig's network, if it has one. Link names are
    /// limited to 15 bytes, so the end of a long tag is used, which is unique.
    pub fn uplink(&self) -> String {
        let name = format!("weft-{}0", self.tag);
        let start = name.len().saturating_sub(15);
        name.get(start..).unwrap_or(&name).to_owned()
    }
}

/// Name of the environment variable of [`Layout::marker`].
pub const MARKER: &str = "WEFT_RIG";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_uplink_name_fits_a_link() {
        assert_eq!(Layout::demo().uplink(), "weft-demo0");
        assert_eq!(Layout::test("rig-demo-4194304-12").uplink(), "emo-4194304-120");
    }

    #[test]
    fn a_socket_path_fits_its_address() {
        let run = Layout::test("rig-twelve-chars-4194304-999").host_run("twelve-chars");
        // `sun_path` of `struct sockaddr_un` holds 108 bytes, including the terminating NUL.
        assert!(run.join("weft.sock").as_os_str().len() < 108);
    }
}
