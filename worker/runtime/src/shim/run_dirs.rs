//! Lists the directories under `/run` that the node's packages expect. A task has an empty `/run`,
//! and a program that runs as its own user could not create them: `postgres` needs
//! `/run/postgresql`.
//!
//! At boot, systemd creates them from `tmpfiles.d` and from service units. This module parses the
//! relevant subset of both: <https://www.freedesktop.org/software/systemd/man/tmpfiles.d.html>

use std::fs;
use std::path::{Component, Path, PathBuf};

/// Directories with configuration of `systemd-tmpfiles`.
const TMPFILES: [&str; 2] = ["/etc/tmpfiles.d", "/usr/lib/tmpfiles.d"];

/// Directories with units.
const UNITS: [&str; 3] = ["/etc/systemd/system", "/usr/lib/systemd/system", "/lib/systemd/system"];

/// A directory below `/run`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct RunDir {
    pub(super) path: PathBuf,
    pub(super) mode: u32,
    /// A name or a UID.
    pub(super) user: String,
    /// A name or a GID.
    pub(super) group: String,
}

/// Reads the configuration in the current root. Parents come first, and among entries for the same
/// path, the one that systemd would use. Unreadable files are skipped, since most tasks need none
/// of these directories.
pub(super) fn read() -> Vec<RunDir> {
    let tmpfiles = texts(&TMPFILES, "conf");
    // `/lib` is usually a link to `/usr/lib`.
    let linked = fs::canonicalize(UNITS[2]).is_ok_and(|path| path == Path::new(UNITS[1]));
    let units = texts(&UNITS[..if linked { 2 } else { 3 }], "service");
    let mut dirs: Vec<_> = tmpfiles
        .iter()
        .flat_map(|text| of_tmpfiles(text))
        .chain(units.iter().flat_map(|text| of_unit(text)))
        .collect();
    dirs.sort_by(|one, other| one.path.cmp(&other.path));
    dirs
}

/// Reads all files with an extension, in the order of their names.
fn texts(dirs: &[&str], extension: &str) -> Vec<String> {
    let mut paths: Vec<_> = dirs
        .iter()
        .flat_map(|dir| fs::read_dir(dir).into_iter().flatten().flatten())
        .map(|entry| entry.path())
        .filter(|path| path.extension().is_some_and(|it| it == extension))
        .collect();
    paths.sort_by(|one, other| one.file_name().cmp(&other.file_name()));
    paths.iter().filter_map(|path| fs::read_to_string(path).ok()).collect()
}

/// Parses lines such as `d /run/postgresql 2775 postgres postgres - -`.
fn of_tmpfiles(text: &str) -> Vec<RunDir> {
    let dir = |line: &str| {
        let mut words = line.split_whitespace();
        let kind = words.next()?.trim_end_matches(['!', '+', '-', '=', '~', '^', '$']);
        if !["d", "D"].contains(&kind) {
            return None;
        }
        let path = below_run(words.next()?)?;
        let mut next = |default: &str| match words.next() {
            None | Some("-") => default.to_owned(),
            Some(word) => word.trim_start_matches([':', '~']).to_owned(),
        };
        Some(RunDir {
            path,
            mode: u32::from_str_radix(&next("755"), 8).ok()?,
            user: next("root"),
            group: next("root"),
        })
    };
    text.lines().filter_map(dir).collect()
}

/// Parses `RuntimeDirectory=` of a service, and `mkdir` commands before its start.
fn of_unit(text: &str) -> Vec<RunDir> {
    let value = |key: &str| {
        text.lines()
            .filter_map(|line| line.strip_prefix(key)?.strip_prefix('='))
            .map(str::trim)
            .collect::<Vec<_>>()
    };
    let one = |key, default: &str| value(key).last().map_or(default, |it| it).to_owned();
    let (user, mode) = (one("User", "root"), one("RuntimeDirectoryMode", "755"));
    let dir = |path, user: &str, group: &str| RunDir {
        path,
        mode: u32::from_str_radix(&mode, 8).unwrap_or(0o755),
        user: user.to_owned(),
        group: group.to_owned(),
    };
    let group = one("Group", &user);
    let named = value("RuntimeDirectory");
    let named = named.iter().flat_map(|names| names.split_whitespace());
    let named = named.filter_map(|name| below_run(&format!("/run/{}", name.split(':').next()?)));
    let created = value("ExecStartPre");
    let created = created.iter().filter_map(|line| line.split_once("mkdir -p "));
    let created = created.filter_map(|(_, path)| below_run(path.trim()));
    named
        .map(|path| dir(path, &user, &group))
        .chain(created.map(|path| dir(path, "root", "root")))
        .collect()
}

/// Returns a plain path under `/run`. Skips paths with a specifier, which belong to a service
/// instance, and systemd's own, which would make programs assume that it is running.
fn below_run(path: &str) -> Option<PathBuf> {
    let inner = path.strip_prefix("/var/run/").or_else(|| path.strip_prefix("/run/"))?;
    let plain = Path::new(inner).components().all(|part| matches!(part, Component::Normal(_)));
    let foreign = Path::new(inner).starts_with("systemd");
    let usable = plain && !foreign && !inner.is_empty() && !inner.contains(['%', ' ', '"', '\'']);
    usable.then(|| Path::new("/run").join(inner))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn dir(path: &str, mode: u32, user: &str, group: &str) -> RunDir {
        RunDir { path: path.into(), mode, user: user.to_owned(), group: group.to_owned() }
    }

    #[test]
    fn directories_of_tmpfiles_are_read() {
        let text = "# comment\n\
                    d /run/postgresql 2775 postgres postgres - -\n\
                    D! /var/run/x - - -\n\
                    d /var/log/postgresql 1775 root postgres - -\n\
                    f /run/file 0644 root root -\n\
                    d /run/user/%U 0700 root root\n\
                    d /run/systemd/ask-password 0755 root root\n\
                    d /run/../etc/x 0700 root root\n";
        let expected = [
            dir("/run/postgresql", 0o2775, "postgres", "postgres"),
            dir("/run/x", 0o755, "root", "root"),
        ];
        assert_eq!(of_tmpfiles(text), expected);
    }

    #[test]
    fn directories_of_services_are_read() {
        let redis = "[Service]\nUser=redis\nGroup=redis\nRuntimeDirectory=redis a/b\nRuntimeDirectoryMode=2755\n";
        let expected = [
            dir("/run/redis", 0o2755, "redis", "redis"),
            dir("/run/a/b", 0o2755, "redis", "redis"),
        ];
        assert_eq!(of_unit(redis), expected);
        let vsftpd = "ExecStartPre=-/bin/mkdir -p /var/run/vsftpd/empty\n";
        assert_eq!(of_unit(vsftpd), [dir("/run/vsftpd/empty", 0o755, "root", "root")]);
        assert_eq!(of_unit("RuntimeDirectory=redis-%i\n"), []);
    }
}
