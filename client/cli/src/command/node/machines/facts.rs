//! Reads what `facts.sh` found on a machine, and decides whether Weft can be installed there. Pure.

use anyhow::{Context, bail, ensure};
use serde::Deserialize;
use std::net::IpAddr;

pub(crate) const SCRIPT: &str = include_str!("facts.sh");

/// The oldest kernel that Weft is tested on.
const KERNEL_MIN: (u32, u32) = (5, 10);

/// Free space for Weft: the upload, the installed files and the first state.
pub(crate) const WEFT_MEGABYTES: u64 = 300;
/// Free space for Docker: Debian 12's packages and their installed files.
pub(crate) const DOCKER_MEGABYTES: u64 = 400;

/// Facts about a machine.
#[derive(Clone, Debug, Default)]
pub(crate) struct Facts {
    pub(crate) os: String,
    pub(crate) kernel: String,
    /// As `uname -m` prints it.
    pub(crate) processor: String,
    pub(crate) hostname: String,
    /// Equal for two destinations only if they are the same machine.
    pub(crate) identity: String,
    /// Free space in `/usr` or `/var/lib`, whichever is less.
    pub(crate) free_megabytes: Option<u64>,
    pub(crate) has_systemd: bool,
    pub(crate) has_apt: bool,
    /// Architecture of its Debian packages, if it uses them.
    pub(crate) dpkg: Option<String>,
    /// It has the state of a cluster member on its disk.
    pub(crate) has_node_file: bool,
    pub(crate) engine: Engine,
    /// Interfaces and their addresses.
    pub(crate) addresses: Vec<(String, IpAddr)>,
    /// `None` unless a daemon answers.
    pub(crate) daemon: Option<Daemon>,
}

/// State of Docker or Podman.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Engine {
    #[default]
    Missing,
    Stopped,
    Running,
}

/// The keys of `weft cluster info` that all releases print.
#[derive(Clone, Debug, Deserialize)]
pub(crate) struct Daemon {
    pub(crate) state: DaemonState,
    pub(crate) hostname: String,
    pub(crate) version: String,
    pub(crate) node_id: Option<String>,
    pub(crate) cluster_id: Option<String>,
}

/// A daemon's part in a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum DaemonState {
    None,
    Worker,
    Manager,
    Locked,
    #[serde(other)]
    Joining,
}

impl Facts {
    pub(crate) fn parse(text: &str) -> Facts {
        let all = |key: &'static str| {
            text.lines().filter_map(move |line| line.strip_prefix(key)?.strip_prefix('='))
        };
        let one = |key| all(key).next().unwrap_or_default().to_owned();
        let address = |value: &str| {
            let (interface, address) = value.split_once(' ')?;
            Some((interface.to_owned(), address.parse().ok()?))
        };
        let kilobytes = all("free_usr").chain(all("free_var")).flat_map(str::parse::<u64>).min();
        let daemon: Option<Daemon> = serde_json::from_str(&one("daemon")).ok();
        Facts {
            os: one("os"),
            kernel: one("kernel"),
            processor: one("processor"),
            hostname: daemon.as_ref().map_or_else(|| one("hostname"), |d| d.hostname.clone()),
            identity: one("identity"),
            free_megabytes: kilobytes.map(|kilobytes| kilobytes / 1024),
            has_systemd: one("systemd") == "yes",
            has_apt: one("apt") == "yes",
            dpkg: all("dpkg").next().map(str::to_owned),
            has_node_file: one("node_file") == "yes",
            engine: match one("engine").as_str() {
                "running" => Engine::Running,
                "stopped" => Engine::Stopped,
                _ => Engine::Missing,
            },
            addresses: all("address").filter_map(address).collect(),
            daemon,
        }
    }

    /// The state of its daemon; `None` also if there is no daemon.
    pub(crate) fn state(&self) -> DaemonState {
        self.daemon.as_ref().map_or(DaemonState::None, |daemon| daemon.state)
    }

    pub(crate) fn node_id(&self) -> Option<&str> {
        self.daemon.as_ref()?.node_id.as_deref()
    }

    pub(crate) fn cluster_id(&self) -> Option<&str> {
        self.daemon.as_ref()?.cluster_id.as_deref()
    }

    /// Returns the processor as the files of a release name it.
    pub(crate) fn architecture(&self) -> anyhow::Result<&'static str> {
        architecture(&self.processor).with_context(|| {
            format!("releases are for amd64 and arm64, and its processor is {}", self.processor)
        })
    }

    /// Checks that the daemon can be installed and run.
    pub(crate) fn check_system(&self) -> anyhow::Result<()> {
        ensure!(self.os == "Linux", "nodes need Linux, and it runs {}", self.os);
        ensure!(self.has_systemd, "the daemon needs systemd, which is not running there");
        let mut numbers = self.kernel.split(|c: char| !c.is_ascii_digit()).flat_map(str::parse);
        let (major, minor) = KERNEL_MIN;
        ensure!(
            numbers.next().zip(numbers.next()).is_none_or(|version| version >= KERNEL_MIN),
            "nodes need Linux {major}.{minor} or later, and it runs {}: install a newer kernel",
            self.kernel
        );
        self.architecture().map(drop)
    }

    pub(crate) fn check_space(&self, megabytes: u64) -> anyhow::Result<()> {
        if let Some(free) = self.free_megabytes.filter(|free| *free < megabytes) {
            bail!(
                "its disk has {free} MB free, and {megabytes} MB are needed in /usr and /var/lib: \
                 make room"
            );
        }
        Ok(())
    }
}

/// Translates the name of a processor from `uname -m` or Rust to Debian's.
pub(crate) fn architecture(processor: &str) -> Option<&'static str> {
    match processor {
        "x86_64" => Some("amd64"),
        "aarch64" | "arm64" => Some("arm64"),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use crate::command::node::machines::fixture::debian;

    #[test]
    fn a_machine_that_cannot_be_a_node_is_refused_with_the_reason() {
        debian("").check_system().unwrap();
        debian("kernel=5.10.0").check_system().unwrap();
        for (line, reason) in [
            ("os=FreeBSD", "runs FreeBSD"),
            ("systemd=", "needs systemd"),
            ("kernel=5.4.0-216-generic", "5.10 or later"),
            ("processor=armv7l", "its processor is armv7l"),
        ] {
            let error = debian(line).check_system().unwrap_err().to_string();
            assert!(error.contains(reason), "{error}");
        }
    }

    #[test]
    fn the_fullest_disk_counts() {
        debian("").check_space(300).unwrap();
        let error = debian("free_var=20480").check_space(300).unwrap_err().to_string();
        assert!(error.starts_with("its disk has 20 MB free, and 300 MB"), "{error}");
    }
}
