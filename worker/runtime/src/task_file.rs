//! Encodes secrets and configs for the pipes from the daemon through the supervisor to the task's
//! init process. They never appear in the task's directory, in arguments or in environment
//! variables.
//!
//! Format: the number of bytes that follow (u64), then for each file the length of its path (u32),
//! the path, owner, group and permissions (u32 each), the length of its data (u32), the data; all
//! little endian.

use std::io;
use std::io::Read;
use std::os::unix::ffi::OsStrExt;
use std::path::PathBuf;
use weft_proto::object::Data;
use zeroize::Zeroizing;

/// Maximum size of all files of a task in bytes: a damaged length must not exhaust the memory.
const MAX_BYTES: u64 = 256 << 20;

/// A secret or config as a read-only file in a task's memory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TaskFile {
    /// Absolute path in the task.
    pub target: PathBuf,
    /// The owner's UID.
    pub uid: u32,
    /// The owner's GID.
    pub gid: u32,
    /// The file's permissions.
    pub mode: u32,
    /// The file's content.
    pub data: Data,
}

impl TaskFile {
    /// Checks whether its data is a file tree to unpack.
    pub(crate) fn is_tree(&self) -> bool {
        self.mode == weft_proto::spec::TREE_MODE
    }
}

/// Encodes files for a pipe.
///
/// # Errors
/// They are too large.
pub(crate) fn encode(files: &[TaskFile]) -> io::Result<Zeroizing<Vec<u8>>> {
    let too_long = || io::Error::new(io::ErrorKind::InvalidInput, "the task's files are too large");
    let number = |length: usize| u32::try_from(length).map_err(|_| too_long());
    let length = |file: &TaskFile| 20 + file.target.as_os_str().len() + file.data.bytes().len();
    let body: usize = files.iter().map(length).sum();
    let body = u64::try_from(body).map_err(|_| too_long())?;
    if body > MAX_BYTES {
        return Err(too_long());
    }
    // Allocated up front, so that growing the vector leaves no copies in memory.
    let capacity = usize::try_from(body).map_err(|_| too_long())?;
    let mut bytes = Zeroizing::new(Vec::with_capacity(8 + capacity));
    bytes.extend_from_slice(&body.to_le_bytes());
    for file in files {
        let path = file.target.as_os_str().as_bytes();
        bytes.extend_from_slice(&number(path.len())?.to_le_bytes());
        bytes.extend_from_slice(path);
        for value in [file.uid, file.gid, file.mode, number(file.data.bytes().len())?] {
            bytes.extend_from_slice(&value.to_le_bytes());
        }
        bytes.extend_from_slice(file.data.bytes());
    }
    Ok(bytes)
}

/// Reads the output of [`encode`] from a pipe.
///
/// # Errors
/// The pipe ends early, or contains something else.
pub(crate) fn receive(pipe: &mut impl Read) -> io::Result<Zeroizing<Vec<u8>>> {
    let mut head = [0; 8];
    pipe.read_exact(&mut head)?;
    let body = u64::from_le_bytes(head);
    let capacity = usize::try_from(body).ok().filter(|_| body <= MAX_BYTES).ok_or_else(damaged)?;
    let mut bytes = Zeroizing::new(vec![0; 8 + capacity]);
    let (start, rest) = bytes.split_at_mut(8);
    start.copy_from_slice(&head);
    pipe.read_exact(rest)?;
    Ok(bytes)
}

/// Decodes received files.
///
/// # Errors
/// The data is invalid.
pub(crate) fn decode(bytes: &[u8]) -> io::Result<Vec<TaskFile>> {
    let (_, mut rest) = bytes.split_at_checked(8).ok_or_else(damaged)?;
    let mut files = Vec::new();
    while !rest.is_empty() {
        let length = number(&mut rest)?;
        let target = PathBuf::from(std::ffi::OsStr::from_bytes(take(&mut rest, length)?));
        let [uid, gid, mode] = [number(&mut rest)?, number(&mut rest)?, number(&mut rest)?];
        let length = number(&mut rest)?;
        let data = Data::new(take(&mut rest, length)?.to_vec());
        files.push(TaskFile { target, uid, gid, mode, data });
    }
    Ok(files)
}

fn take<'a>(rest: &mut &'a [u8], length: u32) -> io::Result<&'a [u8]> {
    let length = usize::try_from(length).map_err(io::Error::other)?;
    let (taken, after) = rest.split_at_checked(length).ok_or_else(damaged)?;
    *rest = after;
    Ok(taken)
}

fn number(rest: &mut &[u8]) -> io::Result<u32> {
    let (bytes, after) = rest.split_first_chunk::<4>().ok_or_else(damaged)?;
    *rest = after;
    Ok(u32::from_le_bytes(*bytes))
}

fn damaged() -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, "the task's files were corrupted in transit")
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn file(target: &str, data: &[u8]) -> TaskFile {
        TaskFile {
            target: target.into(),
            uid: 1000,
            gid: 7,
            mode: 0o440,
            data: Data::new(data.to_vec()),
        }
    }

    #[test]
    fn files_round_trip_and_truncation_is_detected() {
        let files = vec![file("/run/secrets/a", b"one"), file("/b", &[0xff; 3000])];
        let bytes = encode(&files).unwrap();
        let received = receive(&mut bytes.as_slice()).unwrap();
        assert_eq!(decode(&received).unwrap(), files);
        for end in 0..bytes.len() {
            assert!(receive(&mut &bytes[..end]).is_err(), "cut at {end}");
        }
        assert_eq!(decode(&encode(&[]).unwrap()).unwrap(), []);
    }

    proptest! {
        #[test]
        fn no_bytes_make_the_reader_panic(bytes: Vec<u8>) {
            let _ = decode(&bytes);
            let _ = receive(&mut bytes.as_slice());
        }
    }
}
