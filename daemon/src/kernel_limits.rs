//! Raises the kernel's limits that all namespaces of a machine share, and whose defaults are too
//! low for a node with many tasks.

use std::fs;
use std::path::Path;

/// Where the kernel shows its settings.
pub(crate) const SYSCTLS: &str = "/proc/sys";

/// Only the machine's first network namespace has this key.
const OF_MACHINE: &str = "net/ipv4/neigh/default/gc_thresh3";

/// Keys, and their least values. All are ceilings: nothing is allocated until it is used.
const LIMITS: [(&str, u64); 7] = [
    // One ARP or NDP entry for each pair of tasks that talk. Beyond gc_thresh2 the kernel evicts
    // entries after five seconds, and at gc_thresh3 it drops packets; the defaults are 512 and 1,024.
    ("net/ipv4/neigh/default/gc_thresh3", 262_144),
    ("net/ipv4/neigh/default/gc_thresh2", 131_072),
    ("net/ipv6/neigh/default/gc_thresh3", 262_144),
    ("net/ipv6/neigh/default/gc_thresh2", 131_072),
    // A bridge queues a copy of each ARP request for every task on it; the default is 1,000.
    ("net/core/netdev_max_backlog", 16_384),
    // The engine's shim has an instance for each container; the default is 128.
    ("fs/inotify/max_user_instances", 8_192),
    // Threads count, and that shim has about a dozen; the default without systemd is 32,768.
    ("kernel/pid_max", 262_144),
];

/// A limit below its least value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LowLimit {
    /// Path below [`SYSCTLS`].
    pub(crate) key: &'static str,
    pub(crate) found: u64,
    pub(crate) wanted: u64,
}

/// Lists the limits that are too low; `None` in a container, where they belong to someone else.
pub(crate) fn low(sysctls: &Path) -> Option<Vec<LowLimit>> {
    let read = |key| fs::read_to_string(sysctls.join(key)).ok()?.trim().parse().ok();
    read(OF_MACHINE)?;
    let check = |(key, wanted)| Some(LowLimit { key, found: read(key)?, wanted });
    Some(LIMITS.into_iter().filter_map(check).filter(|it| it.found < it.wanted).collect())
}

/// Raises the limits that are too low, and never lowers one.
pub(crate) fn raise(sysctls: &Path) {
    for LowLimit { key, found, wanted } in low(sysctls).unwrap_or_default() {
        match fs::write(sysctls.join(key), wanted.to_string()) {
            Ok(()) => tracing::info!(key, from = found, to = wanted, "raised a kernel limit"),
            Err(error) => tracing::warn!(key, found, wanted, %error, "cannot raise a kernel limit"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const INOTIFY: &str = "fs/inotify/max_user_instances";

    fn raised(sysctls: &[(&str, &str)]) -> Vec<String> {
        let dir = tempfile::tempdir().unwrap();
        for (key, value) in sysctls {
            let path = dir.path().join(key);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, value).unwrap();
        }
        raise(dir.path());
        sysctls.iter().map(|(key, _)| fs::read_to_string(dir.path().join(key)).unwrap()).collect()
    }

    #[test]
    fn low_limits_are_raised_and_higher_ones_stay() {
        let sysctls = [(OF_MACHINE, "1024\n"), (INOTIFY, "128\n"), ("kernel/pid_max", "4194304\n")];
        assert_eq!(raised(&sysctls), ["262144", "8192", "4194304\n"]);
    }

    #[test]
    fn a_daemon_in_a_container_leaves_the_machine_alone() {
        assert_eq!(raised(&[(INOTIFY, "128\n")]), ["128\n"]);
    }
}
