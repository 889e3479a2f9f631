//! Tests trees that come in packs.

use crate::engine::file_trees::merge::Owners;
use crate::engine::file_trees::pack_cache::PackCache;
use crate::engine::file_trees::read_only::ReadOnly;
use crate::engine::file_trees::volume::Filling;
use crate::engine::file_trees::{SavedFiles, file_conflicts, has_only_deployed_files};
use crate::engine::{BlobData, ClusterImages};
use crate::fixture::task_id;
use async_trait::async_trait;
use bytes::Bytes;
use futures::{StreamExt, stream};
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use weft_archive::{DataPaths, Item, ItemKind, LargeTree, Outline, Packs, Tree};
use weft_proto::TaskId;
use weft_proto::packs::{PackList, Salt};
use weft_proto::spec::Digest;

#[derive(Debug)]
struct Managers {
    packs: Packs,
    reads: AtomicUsize,
}

#[async_trait]
impl ClusterImages for Managers {
    async fn read(&self, digest: &Digest, _: u64) -> Result<BlobData, String> {
        self.reads.fetch_add(1, Ordering::Relaxed);
        let bytes = Bytes::from(self.packs.sealed(digest).unwrap());
        Ok(BlobData { size: bytes.len() as u64, chunks: stream::iter([Ok(bytes)]).boxed() })
    }

    async fn cache(&self, _: TaskId, _: &(dyn Fn() + Sync)) -> Result<bool, String> {
        Ok(false)
    }

    fn with_shared_connections(self: Arc<Self>) -> Arc<dyn ClusterImages> {
        self
    }
}

/// 3,000 files that have their names as content, and `index`.
fn site(index: &str) -> Tree {
    let mut tree = Tree::of(Item::public(ItemKind::Directory));
    for name in (0..3_000).map(|number| number.to_string()) {
        tree.0.insert(name.clone().into(), Item::public(ItemKind::File(name.into_bytes())));
    }
    tree.0.insert("index".into(), Item::public(ItemKind::File(index.into())));
    tree
}

fn directory(files: &[(&str, &str)]) -> Tree {
    let mut tree = Tree::of(Item::public(ItemKind::Directory));
    for &(name, text) in files {
        tree.0.insert(name.into(), Item::public(ItemKind::File(text.into())));
    }
    tree
}

/// Creates an empty volume in `dir`.
fn new_volume(dir: &Path) -> Filling {
    fs::create_dir(dir.join("_data")).unwrap();
    Filling {
        data: dir.join("_data"),
        subpath: "".into(),
        owners: Owners { public: (1000, 1000), user: None },
        mounted_files: Vec::new(),
        packs: PackCache(dir.join("packs")),
        saved: Some(SavedFiles::in_state_dir(dir)),
    }
}

/// Returns the paths that the start of a task has not deployed.
fn skipped(filling: &Filling, task: TaskId) -> Vec<String> {
    let conflicts = file_conflicts(filling.saved.as_ref().unwrap(), &filling.data, task);
    conflicts.skipped.into_iter().flat_map(|files| files.paths).collect()
}

/// Returns the list of a tree, and how many of its packs had to be downloaded.
async fn download(cache: &PackCache, tree: &Tree) -> (PackList, usize) {
    let large = LargeTree::new(tree, &Outline::of(tree, DataPaths::default())).unwrap();
    let packs = large.cut(&Salt([1; 32])).unwrap();
    let list = packs.list.clone();
    let managers = Arc::new(Managers { packs, reads: AtomicUsize::new(0) });
    let source = Arc::clone(&managers).with_shared_connections();
    cache.download(Some(source), task_id(1), &list).await.unwrap();
    (list, managers.reads.load(Ordering::Relaxed))
}

#[tokio::test]
async fn a_node_downloads_only_the_packs_that_it_lacks_and_keeps_those_in_use() {
    let dir = tempfile::tempdir().unwrap();
    let cache = PackCache(dir.path().join("packs"));
    let (old, all) = download(&cache, &site("one")).await;
    let (new, changed) = download(&cache, &site("two")).await;
    assert!(all > 2 && changed == 1, "{all} {changed}");

    let first = cache.0.join(new.archive[0].blob().digest.hex());
    fs::write(&first, "after a power failure").unwrap();
    assert_eq!(download(&cache, &site("two")).await.1, 1);

    let written = fs::metadata(&first).unwrap().modified().unwrap();
    cache.collect(std::slice::from_ref(&new), written + Duration::from_hours(25)).unwrap();
    cache.collect(&[], written + Duration::from_hours(26)).unwrap();
    cache.download(None, task_id(1), &new).await.unwrap();
    assert!(cache.download(None, task_id(1), &old).await.is_err());
}

#[tokio::test]
async fn tasks_of_a_service_share_the_files_that_are_the_same() {
    let dir = tempfile::tempdir().unwrap();
    let cache = PackCache(dir.path().join("packs"));
    for index in ["one", "two"] {
        let list = download(&cache, &site(index)).await.0.encode();
        let writer = ReadOnly { siblings: vec![dir.path().join("one")], ..ReadOnly::default() };
        writer.unpack(&dir.path().join(index), cache.archive(&list)).unwrap();
    }
    let inode = |name: &str| fs::metadata(dir.path().join(name)).unwrap().ino();
    assert_eq!(inode("one/7"), inode("two/7"));
    let read = |name: &str| fs::read_to_string(dir.path().join(name)).unwrap();
    assert_eq!(["one/index", "two/index", "two/7"].map(read), ["one", "two", "7"]);
}

#[tokio::test]
async fn a_large_tree_is_merged_into_a_volume_like_a_small_one() {
    let dir = tempfile::tempdir().unwrap();
    let filling = new_volume(dir.path());
    let (data, packs) = (filling.data.clone(), filling.packs.clone());
    filling.fill(task_id(1), &download(&packs, &site("one")).await.0.encode()).unwrap();
    let file = fs::metadata(data.join("7")).unwrap();
    assert_eq!((file.uid(), file.mode() & 0o777), (1000, 0o644));
    assert!(!has_only_deployed_files(&data), "they are too many to be watched");

    fs::write(data.join("upload"), "kept").unwrap();
    let mut next = site("two");
    next.0.retain(|path, _| !path.ends_with("7"));
    filling.fill(task_id(2), &download(&packs, &next).await.0.encode()).unwrap();
    let read = |name: &str| fs::read_to_string(data.join(name)).unwrap_or_default();
    assert_eq!(["index", "upload", "7", "8"].map(read), ["two", "kept", "", "8"]);
    assert!(!dir.path().join("weft-deployed/staged").exists());
}

#[tokio::test]
async fn a_large_tree_is_not_mixed_into_data_that_no_deployment_has_shipped_files_to() {
    let large = directory(&[("index", "x".repeat(501 << 10).as_str()), ("segment", "laptop")]);
    for (first, is_site) in [
        (directory(&[]), false),
        (directory(&[(".gitignore", "*.log"), ("index", "")]), false),
        (directory(&[("index", "shipped")]), true),
    ] {
        for has_moved in [false, true] {
            let dir = tempfile::tempdir().unwrap();
            let filling = new_volume(dir.path());
            filling.fill(task_id(1), &first.pack().unwrap()).unwrap();
            fs::write(filling.data.join("own"), "task").unwrap();
            if has_moved {
                fs::remove_dir_all(dir.path().join("weft-deployed")).unwrap();
            }
            let sent = download(&filling.packs, &large).await.0.encode();
            for task in [task_id(2), task_id(3)] {
                filling.fill(task, &sent).unwrap();
                assert_eq!(filling.data.join("segment").exists(), is_site, "{first:?} {has_moved}");
                assert!(is_site || skipped(&filling, task) == ["index", "segment"]);
            }
            fs::remove_dir_all(&filling.data).unwrap();
            fs::create_dir(&filling.data).unwrap();
            filling.fill(task_id(4), &sent).unwrap();
            assert!(is_site || filling.data.join("segment").exists(), "an empty volume gets it");
        }
    }
}

#[tokio::test]
async fn an_unchanged_tree_is_not_read_until_a_skipped_file_can_be_deployed() {
    let dir = tempfile::tempdir().unwrap();
    let filling = new_volume(dir.path());
    let (old, new) = (directory(&[("index", "1")]), directory(&[("index", "2"), ("own", "2")]));
    let first = download(&filling.packs, &old).await.0.encode();
    filling.fill(task_id(1), &first).unwrap();
    fs::write(filling.data.join("own"), "task").unwrap();
    let second = download(&filling.packs, &new).await.0.encode();
    filling.fill(task_id(2), &second).unwrap();

    let record = dir.path().join("weft-deployed/0.tar");
    let recorded = fs::read(&record).unwrap();
    fs::write(&record, "unreadable").unwrap();
    fs::remove_dir_all(&filling.packs.0).unwrap();
    filling.fill(task_id(3), &second).unwrap();
    assert_eq!(skipped(&filling, task_id(3)), ["own"]);

    fs::write(&record, recorded).unwrap();
    fs::remove_file(filling.data.join("own")).unwrap();
    download(&filling.packs, &new).await;
    filling.fill(task_id(4), &second).unwrap();
    let read = |name: &str| fs::read_to_string(filling.data.join(name)).unwrap();
    assert_eq!(["index", "own"].map(read), ["2", "2"]);

    // A rollback from a small tree, which leaves no note of its own.
    filling.fill(task_id(5), &old.pack().unwrap()).unwrap();
    filling.fill(task_id(6), &second).unwrap();
    assert_eq!(["index", "own"].map(read), ["2", "2"]);
}
