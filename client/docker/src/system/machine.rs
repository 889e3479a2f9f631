//! Reads the host details that Docker's clients display: kernel, distribution, CPUs and memory.

use std::fs;

/// The machine that the daemon runs on.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Machine {
    /// Release of the kernel.
    pub(crate) kernel: String,
    /// Name of the distribution.
    pub(crate) distribution: String,
    /// Version of the distribution.
    pub(crate) distribution_version: String,
    /// Number of CPUs.
    pub(crate) cpus: usize,
    /// Memory in bytes.
    pub(crate) memory: u64,
}

impl Machine {
    /// Inspects this machine. Unreadable values stay empty, since they are only informational.
    pub(crate) fn read() -> Self {
        let read = |path| fs::read_to_string(path).unwrap_or_default();
        let release = read("/etc/os-release");
        Machine {
            kernel: read("/proc/sys/kernel/osrelease").trim().to_owned(),
            distribution: value(&release, "PRETTY_NAME").unwrap_or("Linux").to_owned(),
            distribution_version: value(&release, "VERSION_ID").unwrap_or_default().to_owned(),
            cpus: std::thread::available_parallelism().map_or(1, usize::from),
            memory: memory(&read("/proc/meminfo")),
        }
    }

    /// Returns the architecture under its Go name, which clients expect in some fields.
    pub(crate) fn go_arch(&self) -> &'static str {
        match std::env::consts::ARCH {
            "x86_64" => "amd64",
            "aarch64" => "arm64",
            other => other,
        }
    }
}

/// Finds a value in `/etc/os-release`.
fn value<'a>(release: &'a str, key: &str) -> Option<&'a str> {
    Some(
        release
            .lines()
            .find_map(|line| {
                let (name, value) = line.split_once('=')?;
                (name == key).then_some(value)
            })?
            .trim_matches(['"', '\'']),
    )
}

/// Parses the total memory, which the kernel reports in KiB.
fn memory(meminfo: &str) -> u64 {
    let total = meminfo.lines().find_map(|line| line.strip_prefix("MemTotal:"));
    total
        .and_then(|total| total.split_whitespace().next()?.parse::<u64>().ok())
        .unwrap_or_default()
        .saturating_mul(1024)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn os_release_and_meminfo_are_parsed() {
        let release =
            "NAME=Debian\nPRETTY_NAME=\"Debian GNU/Linux 12 (bookworm)\"\nVERSION_ID='12'\n";
        assert_eq!(value(release, "PRETTY_NAME"), Some("Debian GNU/Linux 12 (bookworm)"));
        assert_eq!(value(release, "VERSION_ID"), Some("12"));
        assert_eq!(value(release, "VERSION"), None);
        assert_eq!(memory("MemFree: 1 kB\nMemTotal:       16 kB\n"), 16384);
        assert_eq!(memory(""), 0);
    }

    #[test]
    fn this_machine_has_a_kernel_and_memory() {
        let machine = Machine::read();
        assert!(!machine.kernel.is_empty() && machine.memory > 0 && machine.cpus > 0);
    }
}
