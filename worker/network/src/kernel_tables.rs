//! Reads how full the kernel's tables are. A full one fails connections or tasks without a word.

use crate::kernel_settings::read;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

/// Where the kernel shows them.
pub const PROC: &str = "/proc";

/// The use of one table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TableUse {
    /// Its name in metrics.
    pub table: &'static str,
    /// Path below `/proc/sys` of the setting that limits it.
    pub key: &'static str,
    /// Number of its entries.
    pub entries: u64,
    /// The value of that setting.
    pub limit: u64,
}

fn table(
    proc: &Path,
    table: &'static str,
    key: &'static str,
    entries: Option<u64>,
) -> Option<TableUse> {
    let limit = read(&proc.join("sys"), key).filter(|limit| *limit > 0)?;
    Some(TableUse { table, key, entries: entries?, limit })
}

/// Reads the tables whose entries the kernel counts, as far as this namespace sees them.
pub fn counted(proc: &Path) -> Vec<TableUse> {
    let first = |file: &str, line, radix| {
        let text = fs::read_to_string(proc.join(file)).ok()?;
        u64::from_str_radix(text.lines().nth(line)?.split_whitespace().next()?, radix).ok()
    };
    let connections = first("sys/net/netfilter/nf_conntrack_count", 0, 10);
    let [arp, ndp] = ["net/stat/arp_cache", "net/stat/ndisc_cache"].map(|it| first(it, 1, 16));
    let tables = [
        table(proc, "conntrack", "net/netfilter/nf_conntrack_max", connections),
        table(proc, "arp", "net/ipv4/neigh/default/gc_thresh3", arp),
        table(proc, "ndp", "net/ipv6/neigh/default/gc_thresh3", ndp),
        table(proc, "files", "fs/file-max", first("sys/fs/file-nr", 0, 10)),
    ];
    tables.into_iter().flatten().collect()
}

/// Counts root's inotify instances. That reads every descriptor, which is too slow for metrics.
pub fn inotify(proc: &Path) -> Option<TableUse> {
    let processes = fs::read_dir(proc).ok()?.flatten().filter(|entry| {
        entry.metadata().is_ok_and(|metadata| metadata.is_dir() && metadata.uid() == 0)
    });
    let descriptors =
        processes.flat_map(|it| fs::read_dir(it.path().join("fd"))).flatten().flatten();
    let targets = descriptors.flat_map(|descriptor| fs::read_link(descriptor.path()));
    let count = targets.filter(|target| target.as_os_str() == "anon_inode:inotify").count();
    table(proc, "inotify", "fs/inotify/max_user_instances", count.try_into().ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_table_is_read_in_its_own_format() {
        let dir = tempfile::tempdir().unwrap();
        for (file, text) in [
            ("sys/net/netfilter/nf_conntrack_count", "8000\n"),
            ("sys/net/netfilter/nf_conntrack_max", "8192\n"),
            ("net/stat/arp_cache", "entries  allocs\n0000001a 00000005\n0000001a 00000002\n"),
            ("sys/net/ipv4/neigh/default/gc_thresh3", "1024\n"),
            ("sys/fs/file-nr", "640\t0\t9000\n"),
            ("sys/fs/file-max", "9000\n"),
        ] {
            let path = dir.path().join(file);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }
        let found = counted(dir.path()).into_iter().map(|it| (it.table, it.entries, it.limit));
        let expected = [("conntrack", 8000, 8192), ("arp", 26, 1024), ("files", 640, 9000)];
        assert_eq!(Vec::from_iter(found), expected);
    }

    #[test]
    fn open_inotify_instances_are_counted() {
        let dir = tempfile::tempdir().unwrap();
        for path in ["7/fd", "sys/fs/inotify"] {
            fs::create_dir_all(dir.path().join(path)).unwrap();
        }
        fs::write(dir.path().join("sys/fs/inotify/max_user_instances"), "128\n").unwrap();
        for (path, target) in
            [("7/fd/3", "anon_inode:inotify"), ("7/fd/4", "socket:[9]"), ("self", "7")]
        {
            std::os::unix::fs::symlink(target, dir.path().join(path)).unwrap();
        }
        assert_eq!(inotify(dir.path()).map(|it| (it.entries, it.limit)), Some((1, 128)));
    }
}
