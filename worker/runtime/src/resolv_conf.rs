//! Rewrites the `/etc/resolv.conf` of a task that may be running.

use std::fs::File;
use std::io::{self, Read};
use std::os::unix::fs::FileExt;

/// Replaces the text that the daemon has written last. Any other is the task's own, as VPN clients
/// write one, and stays.
pub(crate) fn replace(file: &File, last: &str, next: &str) -> io::Result<()> {
    if !file.metadata()?.is_file() {
        return Ok(());
    }
    let mut found = Vec::new();
    file.take(last.len() as u64 + 1).read_to_end(&mut found)?;
    if found != last.as_bytes() {
        return Ok(());
    }
    // In place, since a mount keeps its inode; and never empty, which would mean localhost to libc.
    file.write_all_at(next.as_bytes(), 0)?;
    file.set_len(next.len() as u64)
}
