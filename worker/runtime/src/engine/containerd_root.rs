//! Finds the directory of containerd's image store, which Docker uses by default since version 29.
//! It is outside Docker's data directory, and may be on another disk.

use crate::engine::client::peer;
use bollard::models::SystemInfo;
use std::fs;
use std::path::{Path, PathBuf};

/// The defaults of containerd.
const SOCKET: &str = "/run/containerd/containerd.sock";
const CONFIG: &str = "/etc/containerd/config.toml";
const ROOT: &str = "/var/lib/containerd";

/// Returns containerd's data directory, if Docker stores its images there.
pub(super) fn containerd_root(info: &SystemInfo) -> Option<PathBuf> {
    let mut status = info.driver_status.iter().flatten().flatten();
    status.find(|value| value.starts_with("io.containerd.snapshotter"))?;
    let socket = info.containerd.as_ref().and_then(|containerd| containerd.address.as_deref());
    let pid = peer(Path::new(socket.unwrap_or(SOCKET)))?;
    let command_line = fs::read_to_string(format!("/proc/{pid}/cmdline")).ok()?;
    let args: Vec<&str> = command_line.split('\0').collect();
    Some(root(&args, |path| fs::read_to_string(path).ok()))
}

/// Determines the data directory from containerd's command line and configuration file.
fn root(args: &[&str], read: impl Fn(&str) -> Option<String>) -> PathBuf {
    let configured = || {
        let text = read(flag(args, "--config").or(flag(args, "-c")).unwrap_or(CONFIG))?;
        // Plugins have a `root` in their own tables.
        let mut top_level = text.lines().map(str::trim).take_while(|line| !line.starts_with('['));
        top_level.find_map(|line| {
            let (_, value) = line.split_once('=').filter(|(key, _)| key.trim() == "root")?;
            value.split(['"', '\'']).nth(1).map(PathBuf::from)
        })
    };
    flag(args, "--root").map(PathBuf::from).or_else(configured).unwrap_or_else(|| ROOT.into())
}

fn flag<'a>(args: &[&'a str], name: &str) -> Option<&'a str> {
    args.iter().enumerate().find_map(|(at, arg)| match arg.strip_prefix(name)? {
        "" => args.get(at + 1).copied(),
        rest => rest.strip_prefix('='),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_image_store_is_where_containerd_is_configured_to_keep_it() {
        let found = |line: &str, config: &str| {
            let read = |path: &str| match path {
                CONFIG => Some(config.to_owned()),
                "/own.toml" => Some("root = '/own'".to_owned()),
                _ => None,
            };
            root(&line.split(' ').collect::<Vec<_>>(), read)
        };
        assert_eq!(found("containerd", "#root = \"/a\"\n[x]\nroot = \"/b\""), Path::new(ROOT));
        assert_eq!(found("containerd", "version = 2\nroot = \"/a\" # big"), Path::new("/a"));
        assert_eq!(found("containerd --config /own.toml", ""), Path::new("/own"));
        assert_eq!(found("containerd --root=/c", "root = \"/a\""), Path::new("/c"));
        assert_eq!(containerd_root(&SystemInfo::default()), None);
    }
}
