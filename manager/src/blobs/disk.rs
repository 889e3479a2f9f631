//! Keeps blobs as files. All functions block. Managers hash a layer, but never unpack it.
//!
//! ```text
//! blobs/HEX                     a verified and synced blob
//! uploads/UPLOADER/DIFF-HEX     the start of a layer that a client sends
//! uploads/UPLOADER/DIFF-HEX.ok  a receipt: it has sent all of it, and so may use it in an image
//! incoming/HEX                  the start of a blob from another manager or a registry
//! pins/IMAGE                    the blobs of an image or a tree whose record is not written yet
//! ```

use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::fs::{DirBuilder, File};
use std::io::{Read, Write};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fs, io};
use tonic::Status;
use weft_commands::image::push::Uploader;
use weft_proto::ImageId;
use weft_proto::object::Blob;
use weft_proto::oci::Compression;
use weft_proto::packs::PACK_MAGIC;
use weft_proto::spec::Digest;

/// Blobs leave a tenth of the disk free for the Raft log, but no more than this. A small server
/// often has only a few GB left, and must still take a deployment.
const MAX_RESERVE_BYTES: u64 = 512 << 20;
/// Maximum number of layers that an uploader has sent for images that are not stored yet.
const MAX_UPLOADS: usize = 2048;
const RECEIPT: &str = "ok";

/// The size of a file system, in bytes.
#[derive(Clone, Copy, Debug)]
pub struct DiskSpace {
    /// All of it.
    pub total: u64,
    /// What is free.
    pub available: u64,
}

impl DiskSpace {
    /// Measures the file system that has a directory.
    ///
    /// # Errors
    /// The directory does not exist.
    pub fn of(dir: &Path) -> io::Result<Self> {
        let found = rustix::fs::statvfs(dir)?;
        let bytes = |blocks: u64| blocks.saturating_mul(found.f_frsize);
        Ok(DiskSpace { total: bytes(found.f_blocks), available: bytes(found.f_bavail) })
    }
}

/// Explains why a blob was not stored.
#[derive(Debug, thiserror::Error)]
pub enum BlobError {
    /// It would leave too little space.
    #[error(
        "its disk is too full for {} MB more: {} MB are free, and it keeps {} MB for the cluster's \
         state. Free some space, for example with \"weft image prune\"",
        megabytes(*.needed), megabytes(*.available), megabytes(*.reserve)
    )]
    Full {
        /// Bytes to write.
        needed: u64,
        /// Free bytes.
        available: u64,
        /// Bytes that must stay free.
        reserve: u64,
    },
    /// Its content differs from what was announced.
    #[error("the data does not match {0} and its size, and was discarded")]
    Mismatch(Digest),
    /// Another transfer writes to the same file, or has changed it.
    #[error("another upload of {0} is in progress")]
    Busy(Digest),
    /// See [`MAX_UPLOADS`].
    #[error("over {MAX_UPLOADS} layers of unfinished pushes are waiting: they expire after a day")]
    TooManyUploads,
    /// The disk failed.
    #[error("cannot access its images: {0}")]
    Io(#[from] io::Error),
}

fn megabytes(bytes: u64) -> u64 {
    bytes.div_ceil(1_000_000)
}

impl From<BlobError> for Status {
    fn from(error: BlobError) -> Status {
        let text = error.to_string();
        match error {
            BlobError::Full { .. } | BlobError::TooManyUploads => Status::resource_exhausted(text),
            BlobError::Mismatch(_) => Status::data_loss(text),
            BlobError::Busy(_) => Status::unavailable(text),
            BlobError::Io(_) => Status::internal(text),
        }
    }
}

/// A layer that an uploader has sent, or begun to send.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Upload {
    /// The layer, with the size that has arrived.
    pub layer: Blob,
    /// All of it has arrived, and was verified.
    pub complete: bool,
}

/// The directory of a manager's blobs. Clones share it.
#[derive(Clone, Debug)]
pub struct BlobStore {
    dir: PathBuf,
    space: fn(&Path) -> io::Result<DiskSpace>,
    /// Files that are being written. Never held while the disk works.
    pub(super) writing: Arc<Mutex<BTreeSet<PathBuf>>>,
    /// Held while garbage is collected, so that a blob is either protected or seen to be gone.
    pub(super) collecting: Arc<Mutex<()>>,
}

impl BlobStore {
    /// Uses `dir`, which is created with the first blob. `space` measures its file system.
    pub fn new(dir: PathBuf, space: fn(&Path) -> io::Result<DiskSpace>) -> Self {
        BlobStore { dir, space, writing: Arc::default(), collecting: Arc::default() }
    }

    pub(super) fn exists(&self) -> bool {
        self.dir.exists()
    }

    pub(super) fn blobs(&self) -> PathBuf {
        self.dir.join("blobs")
    }

    pub(super) fn uploads(&self) -> PathBuf {
        self.dir.join("uploads")
    }

    pub(super) fn incoming(&self) -> PathBuf {
        self.dir.join("incoming")
    }

    pub(super) fn pins(&self) -> PathBuf {
        self.dir.join("pins")
    }

    pub(super) fn path(&self, digest: &Digest) -> PathBuf {
        self.blobs().join(digest.hex())
    }

    fn uploads_of(&self, uploader: &Uploader) -> PathBuf {
        let name = uploader.0.as_ref().map(|stack| format!("stack-{stack}"));
        self.uploads().join(name.as_deref().unwrap_or("cluster"))
    }

    fn upload_path(&self, uploader: &Uploader, layer: &Blob) -> PathBuf {
        let diff_id = layer.diff_id.as_ref().unwrap_or(&layer.digest);
        self.uploads_of(uploader).join(format!("{}-{}", diff_id.hex(), layer.digest.hex()))
    }

    /// Creates the directories, durably.
    pub(super) fn prepare(&self) -> io::Result<()> {
        if self.pins().exists() {
            return Ok(());
        }
        for dir in [self.blobs(), self.uploads(), self.incoming(), self.pins()] {
            DirBuilder::new().recursive(true).mode(0o700).create(dir)?;
        }
        self.dir.ancestors().take(2).try_for_each(sync_dir)
    }

    /// Checks whether it has a blob.
    pub fn has(&self, blob: &Blob) -> bool {
        fs::metadata(self.path(&blob.digest)).is_ok_and(|file| file.len() == blob.size)
    }

    /// Checks whether it has a blob, and that is a pack.
    pub fn has_pack(&self, blob: &Blob) -> bool {
        let mut start = [0_u8; PACK_MAGIC.len()];
        let file = File::open(self.path(&blob.digest));
        let read = file.and_then(|mut file| file.read_exact(&mut start));
        read.is_ok() && start.as_slice() == PACK_MAGIC && self.has(blob)
    }

    /// Reads a small blob, without verifying it.
    ///
    /// # Errors
    /// It lacks the blob, or the disk failed.
    pub fn read(&self, blob: &Blob) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        File::open(self.path(&blob.digest))?.take(blob.size).read_to_end(&mut bytes)?;
        Ok(bytes)
    }

    /// Returns the compression of a layer; `None` if it lacks the layer.
    pub fn compression(&self, layer: &Blob) -> Option<Compression> {
        let mut start = Vec::new();
        File::open(self.path(&layer.digest)).ok()?.take(4).read_to_end(&mut start).ok()?;
        self.has(layer).then(|| Compression::of(&start))
    }

    /// Checks that `needed` more bytes leave the reserve.
    pub(super) fn check_space(&self, needed: u64) -> Result<(), BlobError> {
        self.prepare()?;
        let DiskSpace { total, available } = (self.space)(&self.dir)?;
        let reserve = (total / 10).min(MAX_RESERVE_BYTES);
        if available < reserve.saturating_add(needed) {
            return Err(BlobError::Full { needed, available, reserve });
        }
        Ok(())
    }

    /// Lists what an uploader has sent for images that are not stored yet.
    pub fn uploads_by(&self, uploader: &Uploader) -> Vec<Upload> {
        let upload = |path: PathBuf| {
            let (diff_id, digest) = path.file_stem()?.to_str()?.split_once('-')?;
            let (diff_id, digest) = (Some(from_hex(diff_id)?), from_hex(digest)?);
            let complete = path.extension().is_some();
            let size = fs::metadata(if complete { self.path(&digest) } else { path }).ok()?.len();
            Some(Upload { layer: Blob { digest, size, diff_id }, complete })
        };
        entries(&self.uploads_of(uploader)).into_iter().filter_map(upload).collect()
    }

    /// Returns the file for an upload, and that of its receipt.
    pub(super) fn upload_files(
        &self,
        uploader: &Uploader,
        layer: &Blob,
    ) -> Result<(PathBuf, PathBuf), BlobError> {
        self.prepare()?;
        let dir = self.uploads_of(uploader);
        fs::create_dir_all(&dir)?;
        if entries(&dir).len() >= MAX_UPLOADS {
            return Err(BlobError::TooManyUploads);
        }
        let path = self.upload_path(uploader, layer);
        Ok((path.clone(), path.with_extension(RECEIPT)))
    }

    /// Removes the receipts of layers, once the record of an image lists them.
    pub fn remove_receipts(&self, uploader: &Uploader, layers: &[Blob]) {
        for layer in layers {
            // One that stays expires.
            drop(fs::remove_file(self.upload_path(uploader, layer).with_extension(RECEIPT)));
        }
    }

    /// Protects blobs from garbage collection until an image has a record with this ID, or for a day.
    ///
    /// # Errors
    /// The disk failed.
    pub fn pin(&self, image: ImageId, blobs: &[Blob]) -> Result<(), BlobError> {
        self.prepare()?;
        let lines: String = blobs.iter().flat_map(|blob| [blob.digest.hex(), "\n"]).collect();
        let _collecting = self.collecting.lock();
        Ok(self.replace(&self.pins().join(image.as_str()), lines.as_bytes())?)
    }

    /// Stores a manifest or a config, which must be pinned.
    ///
    /// # Errors
    /// The disk failed, or is too full.
    pub fn put_document(&self, bytes: &[u8]) -> Result<(), BlobError> {
        let blob = Blob::of(bytes);
        if self.has(&blob) {
            return Ok(());
        }
        self.check_space(blob.size)?;
        let _collecting = self.collecting.lock();
        Ok(self.replace(&self.path(&blob.digest), bytes)?)
    }

    /// Writes a small file atomically and durably. The caller holds the lock.
    fn replace(&self, path: &Path, bytes: &[u8]) -> io::Result<()> {
        let new = self.incoming().join("new");
        let mut file = File::create(&new)?;
        file.write_all(bytes)?;
        file.sync_all()?;
        fs::rename(new, path)?;
        path.parent().map_or(Ok(()), sync_dir)
    }
}

pub(super) fn sync_dir(dir: &Path) -> io::Result<()> {
    File::open(dir)?.sync_all()
}

pub(super) fn entries(dir: &Path) -> Vec<PathBuf> {
    fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path()).collect()
}

fn from_hex(hex: &str) -> Option<Digest> {
    format!("sha256:{hex}").parse().ok()
}
