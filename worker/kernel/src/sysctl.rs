//! Reads and writes network sysctls of a namespace. `/proc/sys/net` shows the namespace of the
//! reading thread, so a temporary thread enters the namespace and accesses the file.

use std::path::{Component, Path, PathBuf};
use std::{fs, io};

use crate::netns::{Netns, NetnsError, NetnsLocation};

/// Error of a sysctl: one variant per operation.
#[derive(Debug, thiserror::Error)]
#[allow(missing_docs, reason = "each variant is described by its error message")]
pub enum SysctlError {
    #[error("`{key}` is not a network sysctl: use slashes, e.g. net/ipv4/ip_forward")]
    BadKey { key: String },
    #[error("failed to read sysctl {key} in {location}")]
    Read {
        key: String,
        location: NetnsLocation,
        #[source]
        cause: io::Error,
    },
    #[error("failed to set sysctl {key} to {value} in {location}")]
    Write {
        key: String,
        value: String,
        location: NetnsLocation,
        #[source]
        cause: io::Error,
    },
    #[error("failed to access sysctl {key}")]
    Enter {
        key: String,
        #[source]
        cause: NetnsError,
    },
}

/// Returns true if this kernel has IPv6: it can be left out, or disabled at boot.
pub fn has_ipv6() -> bool {
    Path::new("/proc/sys/net/ipv6").exists()
}

/// Reads `key` in `netns`, without the newline. Keys are paths below `/proc/sys` and begin with
/// `net/`, with slashes because interface names may contain dots.
///
/// # Errors
/// Fails if the key is malformed, unknown to this kernel, or not readable.
pub fn get(netns: &Netns, key: &str) -> Result<String, SysctlError> {
    let path = file_of(key)?;
    netns
        .run_in(|| fs::read_to_string(&path))
        .map_err(|cause| SysctlError::Enter { key: key.to_owned(), cause })?
        .map(|value| value.trim_end().to_owned())
        .map_err(|cause| SysctlError::Read {
            key: key.to_owned(),
            location: netns.location().clone(),
            cause,
        })
}

/// Sets `key` to `value` in `netns`, and returns true if that changed anything. An equal value is
/// not written again: some files (forwarding) act on every write.
///
/// # Errors
/// Same as [`get`]; also fails if the kernel rejects the value.
pub fn set(netns: &Netns, key: &str, value: &str) -> Result<bool, SysctlError> {
    let path = file_of(key)?;
    netns
        .run_in(|| {
            if fs::read_to_string(&path)?.trim_end() == value {
                return Ok(false);
            }
            fs::write(&path, value).map(|()| true)
        })
        .map_err(|cause| SysctlError::Enter { key: key.to_owned(), cause })?
        .map_err(|cause| SysctlError::Write {
            key: key.to_owned(),
            value: value.to_owned(),
            location: netns.location().clone(),
            cause,
        })
}

fn file_of(key: &str) -> Result<PathBuf, SysctlError> {
    let relative = Path::new(key);
    let plain = relative.components().all(|part| matches!(part, Component::Normal(_)));
    if plain && relative.starts_with("net") {
        Ok(Path::new("/proc/sys").join(relative))
    } else {
        Err(SysctlError::BadKey { key: key.to_owned() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_outside_the_network_tree_is_rejected() {
        for key in ["kernel/hostname", "/net/ipv4/ip_forward", "net/../kernel/hostname", "net.ipv4"]
        {
            assert!(matches!(file_of(key), Err(SysctlError::BadKey { .. })), "{key}");
        }
        assert!(file_of("net/ipv4/conf/eth0.5/rp_filter").is_ok());
    }
}
