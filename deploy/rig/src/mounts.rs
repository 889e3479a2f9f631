//! Reads the mount table, and removes the mounts of a rig.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::{fs, io};

use nix::mount::MntFlags;

/// One line of `/proc/self/mountinfo`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Mount {
    /// Mount point.
    pub point: PathBuf,
    /// Type of file system (`nsfs` for a bind-mounted namespace).
    pub kind: String,
    /// Device, or another name of what is mounted.
    pub source: String,
    /// Inode number of a bind-mounted namespace.
    pub netns: Option<u64>,
}

/// All mounts that this process sees, in the order of their creation.
///
/// # Errors
/// When /proc cannot be read.
pub fn all() -> io::Result<Vec<Mount>> {
    fs::read_to_string("/proc/self/mountinfo").map(|text| parse(&text))
}

/// Mounts at or below `dir`.
///
/// # Errors
/// When /proc cannot be read.
pub fn below(dir: &Path) -> io::Result<Vec<Mount>> {
    let mut mounts = all()?;
    mounts.retain(|mount| mount.point.starts_with(dir));
    Ok(mounts)
}

/// Thaws the file systems at or below `dir`. A process that writes to a frozen one cannot be killed.
///
/// # Errors
/// When /proc cannot be read, or `fsfreeze` is missing.
pub fn thaw_below(dir: &Path) -> io::Result<()> {
    for mount in below(dir)?.iter().filter(|mount| mount.source.starts_with("/dev/loop")) {
        // It fails for one that is not frozen.
        Command::new("fsfreeze").arg("--unfreeze").arg(&mount.point).output()?;
    }
    Ok(())
}

/// Unmounts everything at or below `dir`, newest first. Unmounts lazily, because an exiting task
/// may still hold a file open.
///
/// # Errors
/// The first mount that cannot be unmounted; the others are still tried.
pub fn unmount_below(dir: &Path) -> io::Result<()> {
    let mut result = Ok(());
    for mount in below(dir)?.iter().rev() {
        if let Err(errno) = nix::mount::umount2(&mount.point, MntFlags::MNT_DETACH) {
            result = result.and(Err(io::Error::from(errno)));
        }
    }
    // On a shared mount, one call also removes the copies that the table lists, and the next fails.
    if below(dir)?.is_empty() { Ok(()) } else { result }
}

/// Reads the kernel's table.
pub fn parse(text: &str) -> Vec<Mount> {
    let mount = |line: &str| {
        let (left, right) = line.split_once(" - ")?;
        let mut left = left.split(' ').skip(3);
        let root = left.next()?;
        let point = unescape(left.next()?);
        let mut right = right.split(' ').map(str::to_owned);
        let (kind, source) = (right.next()?, right.next()?);
        let netns = root.strip_prefix("net:[").and_then(|n| n.strip_suffix(']')?.parse().ok());
        Some(Mount { point: PathBuf::from(point), kind, source, netns })
    };
    text.lines().filter_map(mount).collect()
}

/// The kernel writes space, tab, newline and backslash as three octal digits.
fn unescape(text: &str) -> String {
    [("\\040", " "), ("\\011", "\t"), ("\\012", "\n"), ("\\134", "\\")]
        .iter()
        .fold(text.to_owned(), |text, (code, plain)| text.replace(code, plain))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bound_namespace_is_read_with_its_number() {
        let line =
            "61 24 0:4 net:[4026532281] /run/weft-rig/a\\040b/ns/n1 rw shared:1 - nsfs nsfs rw";
        let expected = Mount {
            point: "/run/weft-rig/a b/ns/n1".into(),
            kind: "nsfs".to_owned(),
            source: "nsfs".to_owned(),
            netns: Some(4_026_532_281),
        };
        assert_eq!(parse(line), [expected]);
    }

    #[test]
    fn lines_with_several_optional_fields_or_none_are_read() {
        let text = "1 2 0:3 / /a rw,relatime shared:1 master:2 - tmpfs tmpfs rw\n\
                    2 2 0:3 / /b rw - cgroup2 cgroup2 rw";
        let kinds: Vec<_> = parse(text).into_iter().map(|mount| mount.kind).collect();
        assert_eq!(kinds, ["tmpfs", "cgroup2"]);
    }
}
