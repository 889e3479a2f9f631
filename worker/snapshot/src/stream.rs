//! Defines the stream of changes. Each record is a length, an [`Op`], and the data of that.

use prost::{Enumeration, Message};
use std::io::{self, Read, Write};

/// Maximum size of an operation, and of its data.
const MAX_BYTES: usize = 16 << 20;

/// A path below the root, with a zero byte before each name. Sorted as bytes, such keys are in the
/// order of a depth-first walk.
pub(crate) type Key = Vec<u8>;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Enumeration)]
#[repr(i32)]
pub(crate) enum Kind {
    Directory = 0,
    File = 1,
    Symlink = 2,
    Fifo = 3,
    /// A further name of a file that came earlier in the walk.
    HardLink = 4,
}

/// Everything about a file except its content.
#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct Meta {
    #[prost(enumeration = "Kind", tag = "1")]
    pub(crate) kind: i32,
    #[prost(uint32, tag = "2")]
    pub(crate) mode: u32,
    #[prost(uint32, tag = "3")]
    pub(crate) uid: u32,
    #[prost(uint32, tag = "4")]
    pub(crate) gid: u32,
    #[prost(int64, tag = "5")]
    pub(crate) mtime: i64,
    #[prost(int64, tag = "6")]
    pub(crate) mtime_nanos: i64,
    /// Of regular files only.
    #[prost(uint64, tag = "7")]
    pub(crate) size: u64,
    /// The text of a symbolic link, or the key of a hard link's first name.
    #[prost(bytes = "vec", tag = "8")]
    pub(crate) target: Vec<u8>,
    #[prost(message, repeated, tag = "9")]
    pub(crate) xattrs: Vec<Xattr>,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Message)]
pub(crate) struct Xattr {
    #[prost(bytes = "vec", tag = "1")]
    pub(crate) name: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    pub(crate) value: Vec<u8>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Enumeration)]
#[repr(i32)]
pub(crate) enum Verb {
    /// Ends a pass.
    End = 0,
    /// Removes `key` with everything below it.
    Remove = 1,
    /// Replaces `key` with a new directory, link or FIFO, or an empty file.
    Create = 2,
    /// Opens the file `key`, and sets its size to `offset`.
    Open = 3,
    /// Writes the data to the open file.
    Write = 4,
    /// Makes `offset..end` of the open file a hole.
    Punch = 5,
    /// Sets the metadata of the file or directory `key`.
    SetMeta = 6,
    /// An entry of a manifest, with its value as data.
    Describe = 7,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Op {
    #[prost(enumeration = "Verb", tag = "1")]
    pub(crate) verb: i32,
    #[prost(bytes = "vec", tag = "2")]
    pub(crate) key: Key,
    #[prost(message, optional, tag = "3")]
    pub(crate) meta: Option<Meta>,
    #[prost(uint64, tag = "4")]
    pub(crate) offset: u64,
    #[prost(uint64, tag = "5")]
    pub(crate) end: u64,
    #[prost(uint64, tag = "6")]
    length: u64,
}

impl Op {
    pub(crate) fn new(verb: Verb, key: &[u8]) -> Self {
        Op { verb: verb.into(), key: key.to_vec(), ..Op::default() }
    }

    pub(crate) fn with(self, meta: Meta) -> Self {
        Op { meta: Some(meta), ..self }
    }

    pub(crate) fn at(self, offset: u64, end: u64) -> Self {
        Op { offset, end, ..self }
    }

    pub(crate) fn write(mut self, data: &[u8], out: &mut dyn Write) -> io::Result<()> {
        self.length = data.len() as u64;
        let bytes = self.encode_to_vec();
        out.write_all(&u32::try_from(bytes.len()).unwrap_or(u32::MAX).to_le_bytes())?;
        out.write_all(&bytes)?;
        out.write_all(data)
    }

    /// Reads the next operation, and its data into `data`; `None` at the end of the pass.
    pub(crate) fn read(input: &mut dyn Read, data: &mut Vec<u8>) -> io::Result<Option<Self>> {
        let mut length = [0; 4];
        input.read_exact(&mut length)?;
        fill(input, data, u32::from_le_bytes(length).into())?;
        let op = Op::decode(data.as_slice())?;
        fill(input, data, op.length)?;
        match Verb::try_from(op.verb) {
            Ok(verb) => Ok((verb != Verb::End).then_some(op)),
            Err(_) => Err(invalid("the sender runs a newer release")),
        }
    }
}

fn fill(input: &mut dyn Read, data: &mut Vec<u8>, length: u64) -> io::Result<()> {
    let length = usize::try_from(length).ok().filter(|length| *length <= MAX_BYTES);
    data.resize(length.ok_or_else(|| invalid("a record is too large"))?, 0);
    input.read_exact(data)
}

/// Copies one pass from a stream, without applying it.
///
/// # Errors
/// The stream is invalid or ends early, or `out` fails.
pub fn copy_pass(input: &mut dyn Read, out: &mut dyn Write) -> io::Result<()> {
    let mut data = Vec::new();
    while let Some(op) = Op::read(input, &mut data)? {
        op.write(&data, out)?;
    }
    Op::default().write(&[], out)
}

pub(crate) fn invalid(text: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, text)
}

/// Converts a key to an absolute path within the tree.
pub(crate) fn path_of(key: &[u8]) -> Vec<u8> {
    key.iter().map(|byte| if *byte == 0 { b'/' } else { *byte }).collect()
}

/// Adds the operation and the path to an error.
pub(crate) fn failed(what: &str, key: &[u8], error: impl Into<io::Error>) -> io::Error {
    let error = error.into();
    let path = format!(".{}", String::from_utf8_lossy(&path_of(key)));
    io::Error::new(error.kind(), format!("cannot {what} {path:?}: {error}"))
}
