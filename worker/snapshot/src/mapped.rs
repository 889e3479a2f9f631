//! Finds the files that processes can change without a system call.

use std::collections::BTreeSet;
use std::{fs, io};

/// Lists the inodes of all files on this machine that are mapped shared and writable. A second store
/// to a dirty page changes none of the file's times.
///
/// # Errors
/// `/proc` cannot be listed.
pub fn mapped_inodes() -> io::Result<BTreeSet<u64>> {
    let mut inodes = BTreeSet::new();
    for entry in fs::read_dir("/proc")? {
        let entry = entry?;
        if entry.file_name().as_encoded_bytes().iter().all(u8::is_ascii_digit) {
            // A process that has exited maps nothing.
            let maps = fs::read(entry.path().join("maps")).unwrap_or_default();
            inodes.extend(String::from_utf8_lossy(&maps).lines().filter_map(shared_inode));
        }
    }
    Ok(inodes)
}

/// The device is ignored: some file systems report another one here than in `stat`, and a wrong match
/// only makes a file be read again.
fn shared_inode(line: &str) -> Option<u64> {
    let mut fields = line.split_ascii_whitespace();
    let permissions = fields.nth(1)?;
    (permissions.contains('w') && permissions.ends_with('s'))
        .then(|| fields.nth(2)?.parse().ok())?
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_shared_writable_mappings_count() {
        let line = |permissions| format!("7f00-7f01 {permissions} 00000000 fe:00 4711    /v/a b");
        let found = ["rw-s", "r--s", "rw-p"].map(|permissions| shared_inode(&line(permissions)));
        assert_eq!(found, [Some(4711), None, None]);
    }
}
