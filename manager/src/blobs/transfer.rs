//! Writes a blob as it arrives, and reads one as it is sent. Both verify its digest.

use crate::blobs::disk::{BlobError, BlobStore, sync_dir};
use crate::blobs::{Blobs, STALL_TIMEOUT, blocking};
use bytes::Bytes;
use futures::stream::BoxStream;
use futures::{Stream, StreamExt, stream};
use std::fs::File;
use std::io::{Read, Seek, SeekFrom, Write};
use std::path::PathBuf;
use std::sync::Arc;
use std::{fs, io};
use tokio::time::timeout;
use tonic::Status;
use weft_commands::image::push::Uploader;
use weft_proto::object::Blob;
use weft_proto::spec::{Digest, Digester};
use weft_proto::wire;

/// Bytes between syncs. A sync of the Raft log may have to wait for all of them.
const SYNC_BYTES: u64 = 8 << 20;
/// Size of the chunks that are sent.
const CHUNK_BYTES: u64 = 64 << 10;

/// Writes one blob. If it is dropped, what has arrived stays for a later attempt.
#[derive(Debug)]
pub struct BlobWriter {
    claim: Claim,
    file: File,
    blob: Blob,
    receipt: Option<PathBuf>,
    digester: Digester,
    written: u64,
    synced: u64,
}

/// The exclusive right to write a file.
#[derive(Debug)]
struct Claim {
    store: BlobStore,
    path: PathBuf,
}

impl Drop for Claim {
    fn drop(&mut self) {
        self.store.writing.lock().remove(&self.path);
    }
}

impl BlobWriter {
    /// Opens the file, and keeps its first `offset` bytes; with `None`, all that it has.
    fn open(
        store: &BlobStore,
        path: PathBuf,
        blob: Blob,
        offset: Option<u64>,
    ) -> Result<Self, BlobError> {
        store.prepare()?;
        if !store.writing.lock().insert(path.clone()) {
            return Err(BlobError::Busy(blob.digest));
        }
        let claim = Claim { store: store.clone(), path };
        let present = fs::metadata(&claim.path).map_or(0, |file| file.len()).min(blob.size);
        let offset = offset.unwrap_or(present);
        if offset > present {
            return Err(BlobError::Busy(blob.digest));
        }
        store.check_space(blob.size - offset)?;
        let mut options = File::options();
        let mut file = options.read(true).append(true).create(true).open(&claim.path)?;
        file.set_len(offset)?;
        let mut digester = Digester::default();
        io::copy(&mut file, &mut digester)?;
        Ok(BlobWriter {
            claim,
            file,
            blob,
            receipt: None,
            digester,
            written: offset,
            synced: offset,
        })
    }

    /// Bytes that it has.
    pub fn written(&self) -> u64 {
        self.written
    }

    /// Appends a chunk.
    ///
    /// # Errors
    /// The blob is longer than announced, or the disk has filled up or failed.
    pub async fn write(mut self, chunk: Bytes) -> Result<Self, BlobError> {
        blocking(move || {
            self.written += chunk.len() as u64;
            if self.written > self.blob.size {
                return Err(self.discard());
            }
            self.digester.update(&chunk);
            self.file.write_all(&chunk)?;
            if self.written - self.synced >= SYNC_BYTES {
                self.file.sync_data()?;
                self.synced = self.written;
                // Other transfers and tasks write to the same disk.
                self.claim.store.check_space(self.blob.size - self.written)?;
            }
            Ok(self)
        })
        .await
    }

    /// Checks whether as many bytes have arrived as were announced.
    pub fn is_full(&self) -> bool {
        self.written == self.blob.size
    }

    /// Verifies the blob, syncs it, and moves it into the store.
    ///
    /// # Errors
    /// It is not what was announced, or the disk failed.
    pub async fn finish(self) -> Result<(), BlobError> {
        blocking(move || {
            if !self.is_full() || self.digester.clone().finish() != self.blob.digest {
                return Err(self.discard());
            }
            self.file.sync_all()?;
            let store = &self.claim.store;
            let collecting = store.collecting.lock();
            fs::rename(&self.claim.path, store.path(&self.blob.digest))?;
            self.receipt.as_ref().map(File::create).transpose()?;
            drop(collecting);
            Ok(sync_dir(&store.blobs())?)
        })
        .await
    }

    fn discard(&self) -> BlobError {
        // A file that stays expires.
        drop(fs::remove_file(&self.claim.path));
        BlobError::Mismatch(self.blob.digest.clone())
    }

    /// Writes the rest of the blob from a stream, and finishes it.
    pub(super) async fn fill(
        mut self,
        mut chunks: impl Stream<Item = Result<Bytes, Status>> + Unpin,
    ) -> Result<(), Status> {
        while !self.is_full() {
            let chunk = timeout(STALL_TIMEOUT, chunks.next()).await.ok().flatten();
            let chunk = chunk.ok_or_else(|| Status::unavailable("the transfer broke off"))??;
            self = self.write(chunk).await?;
        }
        Ok(self.finish().await?)
    }
}

impl Blobs {
    /// Begins or resumes the upload of a layer.
    ///
    /// # Errors
    /// The disk is too full, or has fewer than `offset` bytes of it.
    pub async fn upload(
        &self,
        uploader: Uploader,
        layer: Blob,
        offset: u64,
    ) -> Result<BlobWriter, BlobError> {
        self.on_disk(move |store| {
            let (path, receipt) = store.upload_files(&uploader, &layer)?;
            let mut writer = BlobWriter::open(store, path, layer, Some(offset))?;
            writer.receipt = Some(receipt);
            Ok(writer)
        })
        .await
    }

    /// Begins a download; with `resume`, where an earlier one broke off.
    pub(super) async fn download(&self, blob: Blob, resume: bool) -> Result<BlobWriter, BlobError> {
        self.on_disk(move |store| {
            let path = store.incoming().join(blob.digest.hex());
            BlobWriter::open(store, path, blob, (!resume).then_some(0))
        })
        .await
    }

    /// Streams a blob from an offset on. A damaged one is removed, and copied again.
    pub(super) async fn send(
        self: &Arc<Self>,
        digest: Digest,
        offset: u64,
    ) -> Result<BoxStream<'static, Result<wire::BlobChunk, Status>>, Status> {
        let reader = self.on_disk(move |store| Ok(BlobReader::open(store, digest, offset))).await?;
        let reader = reader.map_err(|error| {
            if error.kind() == io::ErrorKind::NotFound {
                Status::not_found("it does not have the blob")
            } else {
                BlobError::Io(error).into()
            }
        })?;
        let head = wire::BlobChunk { size: reader.size, data: Bytes::new() };
        let blobs = self.clone();
        let chunks = stream::try_unfold(reader, move |mut reader| {
            let blobs = blobs.clone();
            async move {
                let read = blocking(move || Ok(reader.next()?.map(|data| (data, reader)))).await;
                if let Err(error @ BlobError::Mismatch(_)) = &read {
                    tracing::error!(%error, "a stored blob was damaged; copying it again");
                    blobs.damaged.notify_one();
                }
                Ok(read?.map(|(data, reader)| (wire::BlobChunk { size: 0, data }, reader)))
            }
        });
        Ok(stream::iter([Ok(head)]).chain(chunks).boxed())
    }
}

struct BlobReader {
    file: File,
    path: PathBuf,
    digest: Digest,
    size: u64,
    left: u64,
    /// Present if it reads from the start.
    digester: Option<Digester>,
}

impl BlobReader {
    fn open(store: &BlobStore, digest: Digest, offset: u64) -> io::Result<Self> {
        let path = store.path(&digest);
        let mut file = File::open(&path)?;
        let size = file.metadata()?.len();
        file.seek(SeekFrom::Start(offset.min(size)))?;
        let (left, digester) = (size.saturating_sub(offset), (offset == 0).then(Digester::default));
        Ok(BlobReader { file, path, digest, size, left, digester })
    }

    /// Reads a chunk. The last one of a damaged blob is withheld.
    fn next(&mut self) -> Result<Option<Bytes>, BlobError> {
        let length = self.left.min(CHUNK_BYTES);
        let mut chunk = vec![0; usize::try_from(length).unwrap_or_default()];
        self.file.read_exact(&mut chunk)?;
        self.left -= length;
        if let Some(digester) = &mut self.digester {
            digester.update(&chunk);
        }
        let whole = self.digester.take_if(|_| self.left == 0);
        if whole.is_some_and(|digester| digester.finish() != self.digest) {
            fs::remove_file(&self.path)?;
            return Err(BlobError::Mismatch(self.digest.clone()));
        }
        Ok((length > 0).then(|| chunk.into()))
    }
}
