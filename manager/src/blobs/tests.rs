use super::*;
use crate::consensus::propose::fake::FakeProposer;
use bytes::Bytes;
use futures::TryStreamExt;
use std::path::Path;
use std::{fs, io};
use tonic::Code;
use weft_commands::image::push::Uploader;
use weft_core::fixture::{cluster, node_id, secret, state, stored_image};
use weft_proto::object::{Blob, Data, SecretOrConfig};
use weft_proto::packs::{Pack, PackList, Salt};
use weft_proto::time::SystemClock;

const GIB: u64 = 1 << 30;

/// This manager is the only one.
struct Alone;

impl BlobPeers for Alone {
    fn managers(&self) -> Vec<BlobPeer> {
        vec![BlobPeer { node: node_id(1), voter: true, leader: true, channel: None }]
    }
}

fn roomy(_: &Path) -> io::Result<DiskSpace> {
    Ok(DiskSpace { total: 20 * GIB, available: 10 * GIB })
}

/// The blobs of a single manager.
pub(crate) fn blobs_in(dir: &Path, proposer: Arc<FakeProposer>) -> Arc<Blobs> {
    with_store(BlobStore::new(dir.join("images"), roomy), proposer)
}

fn with_store(store: BlobStore, proposer: Arc<FakeProposer>) -> Arc<Blobs> {
    let (peers, clock, stop) = (Arc::new(Alone), Arc::new(SystemClock), CancellationToken::new());
    Blobs::new(BlobsConfig { store, proposer, peers, upstream: None, clock, stop })
}

fn fake() -> Arc<FakeProposer> {
    Arc::new(FakeProposer::new(vec![cluster().into()]))
}

fn layer(content: &str) -> Blob {
    Blob { diff_id: Some(Digest::of(b"content")), ..Blob::of(content.as_bytes()) }
}

async fn upload(blobs: &Blobs, layer: &Blob, offset: u64, data: &str) -> Result<(), BlobError> {
    let writer = blobs.upload(Uploader(None), layer.clone(), offset).await?;
    let writer = writer.write(Bytes::copy_from_slice(data.as_bytes())).await?;
    if writer.is_full() { writer.finish().await } else { Ok(()) }
}

async fn read(blobs: &Arc<Blobs>, blob: &Blob, offset: u64) -> Result<Vec<u8>, tonic::Status> {
    let chunks = blobs.send(blob.digest.clone(), offset).await?;
    chunks.map_ok(|chunk| chunk.data.to_vec()).try_concat().await
}

#[tokio::test]
async fn an_upload_continues_where_it_broke_off() {
    let dir = tempfile::tempdir().unwrap();
    let (blobs, layer) = (blobs_in(dir.path(), fake()), layer("0123456789"));
    let store = &blobs.config.store;
    upload(&blobs, &layer, 0, "0123").await.unwrap();
    let begun = Upload { layer: Blob { size: 4, ..layer.clone() }, complete: false };
    assert_eq!(store.uploads_by(&Uploader(None)), [begun]);
    assert!(!store.has(&layer));
    let gap = upload(&blobs, &layer, 5, "56789").await;
    assert!(matches!(gap, Err(BlobError::Busy(_))), "{gap:?}");
    upload(&blobs, &layer, 4, "456789").await.unwrap();
    assert_eq!(
        store.uploads_by(&Uploader(None)),
        [Upload { layer: layer.clone(), complete: true }]
    );
    assert_eq!(read(&blobs, &layer, 7).await.unwrap(), b"789");
}

#[tokio::test]
async fn data_with_another_hash_or_length_is_discarded() {
    let dir = tempfile::tempdir().unwrap();
    let (blobs, layer) = (blobs_in(dir.path(), fake()), layer("right"));
    for data in ["wrong", "right, and more"] {
        let refused = upload(&blobs, &layer, 0, data).await;
        assert!(matches!(refused, Err(BlobError::Mismatch(_))), "{refused:?}");
        assert!(!blobs.config.store.has(&layer));
        assert_eq!(blobs.config.store.uploads_by(&Uploader(None)), []);
    }
}

#[tokio::test]
async fn two_uploads_never_write_to_one_file() {
    let dir = tempfile::tempdir().unwrap();
    let (blobs, layer) = (blobs_in(dir.path(), fake()), layer("data"));
    let first = blobs.upload(Uploader(None), layer.clone(), 0).await.unwrap();
    assert!(matches!(upload(&blobs, &layer, 0, "data").await, Err(BlobError::Busy(_))));
    drop(first);
    upload(&blobs, &layer, 0, "data").await.unwrap();
}

#[tokio::test]
async fn a_layer_that_would_take_the_reserve_of_the_disk_is_refused_before_it_is_sent() {
    let dir = tempfile::tempdir().unwrap();
    let nearly_full = |_: &Path| Ok(DiskSpace { total: 250 * GIB, available: GIB / 2 + 100 });
    let blobs = with_store(BlobStore::new(dir.path().join("images"), nearly_full), fake());
    let sized = |size| blobs.upload(Uploader(None), Blob { size, ..layer("") }, 0);
    let error = sized(101).await.unwrap_err().to_string();
    assert!(error.contains("too full") && error.contains("weft image prune"), "{error}");
    sized(100).await.unwrap();
}

#[tokio::test]
async fn a_damaged_blob_is_not_sent_whole_and_is_removed() {
    let dir = tempfile::tempdir().unwrap();
    let (blobs, layer) = (blobs_in(dir.path(), fake()), layer("right"));
    upload(&blobs, &layer, 0, "right").await.unwrap();
    fs::write(blobs.config.store.path(&layer.digest), "wrong").unwrap();
    assert_eq!(read(&blobs, &layer, 0).await.unwrap_err().code(), Code::DataLoss);
    assert_eq!(read(&blobs, &layer, 0).await.unwrap_err().code(), Code::NotFound);
}

#[test]
fn a_pack_stays_while_a_version_of_a_secret_lists_it() {
    let dir = tempfile::tempdir().unwrap();
    let store = BlobStore::new(dir.path().join("images"), roomy);
    let mut site = secret(1, 2);
    let packs = [1_u64, 2].map(|number| {
        let pack = Pack::of(&Salt([1; 32]), &number.to_be_bytes()).unwrap();
        store.put_document(&pack.seal(&number.to_be_bytes()).unwrap()).unwrap();
        let list = PackList { archive: vec![pack], ..PackList::default() };
        site.versions.get_mut(&number).unwrap().data = Data::new(list.encode());
        pack.blob()
    });
    let left = |site: &SecretOrConfig| {
        garbage::sweep(&store, &state(vec![site.clone().into()]), &[], SystemClock.now()).unwrap();
        packs.each_ref().map(|pack| store.has(pack))
    };
    assert_eq!(left(&site), [true, true]);
    site.versions.remove(&1);
    assert_eq!(left(&site), [false, true]);
}

#[tokio::test]
async fn a_blob_stays_while_a_record_or_an_unfinished_push_lists_it() {
    let dir = tempfile::tempdir().unwrap();
    let blobs = blobs_in(dir.path(), fake());
    let store = &blobs.config.store;
    let [stored, pinned, garbage] = ["stored", "pinned", "garbage"].map(|content| {
        store.put_document(content.as_bytes()).unwrap();
        stored_image("app:1", None, content)
    });
    let sent = layer("sent");
    upload(&blobs, &sent, 0, "sent").await.unwrap();
    for image in [&stored, &pinned] {
        store.pin(image.id, &image.blobs).unwrap();
    }
    let left_after = |hours: u64, records| {
        let now = SystemClock.now() + Duration::from_hours(hours);
        garbage::sweep(store, &state(records), &disk::entries(&store.pins()), now).unwrap();
        [&stored.blobs[0], &pinned.blobs[0], &sent, &garbage.blobs[0]].map(|blob| store.has(blob))
    };
    assert_eq!(left_after(23, vec![stored.clone().into()]), [true, true, true, false]);
    assert_eq!(
        left_after(23, Vec::new()),
        [false, true, true, false],
        "its pin ended with its record"
    );
    assert_eq!(left_after(25, Vec::new()), [false; 4]);
}

#[tokio::test]
async fn a_manager_without_a_quorum_removes_nothing() {
    let (dir, fake) = (tempfile::tempdir().unwrap(), fake());
    let blobs = blobs_in(dir.path(), fake.clone());
    blobs.config.store.put_document(b"newer than its state").unwrap();
    let has_it = || blobs.config.store.has(&Blob::of(b"newer than its state"));
    fake.cut_off(true);
    assert!(blobs.collect_garbage().await.is_err() && has_it());
    fake.cut_off(false);
    assert!(blobs.collect_garbage().await.is_ok() && !has_it());
}
