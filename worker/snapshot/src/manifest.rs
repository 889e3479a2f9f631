//! Remembers what the other side has. A manifest that is lost or damaged costs one full comparison.

use crate::stream::{Key, Meta};
use prost::Message;
use std::path::Path;
use std::time::Duration;
use std::{fs, io, thread};

/// The first byte of a key in the database.
const HEADER: u8 = 0;
const ENTRY: u8 = 1;
const HASHES: u8 = 2;

/// sled's cache takes about ten times what it is told.
const CACHE_BYTES: u64 = 2 << 20;
/// sled's threads release its lock a moment after it was closed.
const OPEN_ATTEMPTS: u32 = 20;
const OPEN_DELAY: Duration = Duration::from_millis(50);

/// Says which state of the other side a manifest describes.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Header {
    /// Identifies that state; 0: it is unknown.
    #[prost(uint64, tag = "1")]
    pub token: u64,
    /// The boot during which all files were last read.
    #[prost(string, tag = "2")]
    pub boot: String,
    /// When that was, in milliseconds of Unix time.
    #[prost(int64, tag = "3")]
    pub read_at: i64,
}

/// What is known about one name.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Entry {
    #[prost(message, required, tag = "1")]
    pub(crate) meta: Meta,
    #[prost(uint64, tag = "2")]
    pub(crate) inode: u64,
    #[prost(sfixed64, tag = "3")]
    pub(crate) ctime: i64,
    /// The file is unchanged for as long as its inode, size and ctime are.
    #[prost(bool, tag = "4")]
    pub(crate) settled: bool,
    /// The other side has a reference to the file instead of its content.
    #[prost(bool, tag = "5")]
    pub(crate) referenced: bool,
    /// The hashes of its first chunk. Most files have no other.
    #[prost(bytes = "vec", tag = "6")]
    pub(crate) hashes: Vec<u8>,
}

#[derive(Debug)]
pub(crate) struct Manifest(sled::Db);

impl Manifest {
    /// Opens a manifest, or starts an empty one.
    pub(crate) fn open(dir: &Path) -> io::Result<Self> {
        let config = || sled::Config::new().path(dir).cache_capacity(CACHE_BYTES);
        for _ in 0..OPEN_ATTEMPTS {
            match config().open() {
                Ok(db) => return Ok(Manifest(db)),
                Err(sled::Error::Io(_)) => thread::sleep(OPEN_DELAY),
                Err(_) => break,
            }
        }
        if dir.exists() {
            fs::remove_dir_all(dir)?;
        }
        Ok(Manifest(config().open().map_err(readable)?))
    }

    pub(crate) fn header(&self) -> Header {
        let bytes = self.0.get([HEADER]).ok().flatten();
        bytes.and_then(|bytes| Header::decode(&*bytes).ok()).unwrap_or_default()
    }

    /// Stores the header, and syncs the manifest.
    pub(crate) fn set_header(&self, header: &Header) -> io::Result<()> {
        self.0.insert([HEADER], header.encode_to_vec()).map_err(readable)?;
        self.0.flush().map_err(readable)?;
        Ok(())
    }

    /// Lists the entries by key. It sees no changes to those that it has passed.
    pub(crate) fn entries(&self) -> impl Iterator<Item = io::Result<(Key, Entry)>> + use<> {
        self.0.scan_prefix([ENTRY]).map(|pair| {
            let (key, value) = pair.map_err(readable)?;
            Ok((key[1..].to_vec(), Entry::decode(&*value)?))
        })
    }

    pub(crate) fn put(&self, key: &[u8], entry: &Entry) -> io::Result<()> {
        self.0.insert([&[ENTRY], key].concat(), entry.encode_to_vec()).map_err(readable)?;
        Ok(())
    }

    pub(crate) fn remove(&self, key: &[u8]) -> io::Result<()> {
        self.0.remove([&[ENTRY], key].concat()).map_err(readable)?;
        Ok(())
    }

    /// Returns the hashes of a chunk other than the first.
    pub(crate) fn hashes(&self, key: &[u8], chunk: u64) -> io::Result<Vec<u8>> {
        Ok(self
            .0
            .get(hashes_key(key, chunk))
            .map_err(readable)?
            .map(|bytes| bytes.to_vec())
            .unwrap_or_default())
    }

    pub(crate) fn put_hashes(&self, key: &[u8], chunk: u64, hashes: &[u8]) -> io::Result<()> {
        self.0.insert(hashes_key(key, chunk), hashes).map_err(readable)?;
        Ok(())
    }

    /// Forgets the hashes of a file's chunks from `first` on.
    pub(crate) fn remove_hashes(&self, key: &[u8], first: u64) -> io::Result<()> {
        for found in self.0.range(hashes_key(key, first)..hashes_key(key, u64::MAX)).keys() {
            self.0.remove(found.map_err(readable)?).map_err(readable)?;
        }
        Ok(())
    }

    /// Lists everything but the header, for [`Manifest::import`].
    pub(crate) fn export(&self) -> sled::Iter {
        self.0.range([ENTRY]..)
    }

    pub(crate) fn import(&self, key: &[u8], value: &[u8]) -> io::Result<()> {
        match key.split_first() {
            // Inodes and times of another machine say nothing about the files here.
            Some((&ENTRY, key)) => {
                self.put(key, &Entry { settled: false, ..Entry::decode(value)? })
            }
            Some((&HASHES, _)) => self.0.insert(key, value).map(drop).map_err(readable),
            Some(_) | None => Ok(()),
        }
    }
}

fn hashes_key(key: &[u8], chunk: u64) -> Vec<u8> {
    [&[HASHES][..], blake3::hash(key).as_bytes(), &chunk.to_be_bytes()].concat()
}

/// sled repeats an error of the disk in its debug format, so only the kind of that is of use.
pub(crate) fn readable(error: sled::Error) -> io::Error {
    let error = io::Error::from(error);
    let why =
        if error.raw_os_error().is_some() { error.to_string() } else { error.kind().to_string() };
    io::Error::new(error.kind(), format!("cannot keep the list of copied files: {why}"))
}
