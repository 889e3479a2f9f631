use crate::stream::{Kind, Meta, Op, Verb};
use crate::{Pass, PassStats, Source, apply, survey};
use proptest::prelude::*;
use rustix::fs::{CWD, FileType, Mode, XattrFlags, lsetxattr, mknodat};
use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{FileExt, MetadataExt, PermissionsExt, chown, symlink};
use std::path::{Path, PathBuf};
use std::process::Command;
use tempfile::TempDir;

struct Pair {
    dir: TempDir,
    from: PathBuf,
    to: PathBuf,
    source: Source,
}

impl Pair {
    fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let (from, to) = (dir.path().join("from"), dir.path().join("layer/data"));
        for path in [&from, &to] {
            fs::create_dir_all(path).unwrap();
        }
        let source = Source::open(&from, &dir.path().join("manifest")).unwrap();
        Pair { dir, from, to, source }
    }

    fn pass(&self, pass: &Pass) -> (PassStats, Vec<u8>) {
        let mut stream = Vec::new();
        let stats = self.source.pass(pass, &mut stream, &mut |_| Ok(())).unwrap();
        apply(&mut stream.as_slice(), &self.to).unwrap();
        assert_eq!(stats.listing, survey(&self.to, 0).unwrap().listing);
        (stats, stream)
    }

    /// Copies, and checks the result without the code under test.
    fn copy(&self, pass: &Pass) -> PassStats {
        let (stats, stream) = self.pass(pass);
        assert_eq!(tree(&self.from), tree(&self.to));
        apply(&mut stream.as_slice(), &self.to).unwrap();
        assert_eq!(tree(&self.from), tree(&self.to), "applied twice");
        stats
    }

    fn write(&self, name: &str, offset: u64, bytes: &[u8]) {
        let mut options = File::options();
        let file = options.create(true).write(true).truncate(false).open(self.from.join(name));
        file.unwrap().write_all_at(bytes, offset).unwrap();
    }
}

#[test]
fn a_copy_gives_its_room_back_and_is_complete_again_after_the_next_pass() {
    let pair = Pair::new();
    pair.write("small", 0, b"text");
    pair.write("large", 2 * crate::blocks::CHUNK, &[7; 100_000]);
    fs::hard_link(pair.from.join("large"), pair.from.join("other-name")).unwrap();
    pair.copy(&trusting());
    let mut stream = Vec::new();
    pair.source.empty_files(&mut stream).unwrap();
    apply(&mut stream.as_slice(), &pair.to).unwrap();
    assert_eq!(survey(&pair.to, 0).unwrap().allocated, 0);
    pair.copy(&trusting());
}

/// Every file counts as settled as soon as it was read.
fn trusting() -> Pass {
    Pass { settled_before: Some(i64::MAX), ..Pass::default() }
}

fn tree(root: &Path) -> BTreeMap<PathBuf, String> {
    let (mut found, mut pending) = (BTreeMap::new(), vec![root.to_owned()]);
    let mut inodes = BTreeMap::new();
    while let Some(path) = pending.pop() {
        let (meta, name) = (path.symlink_metadata().unwrap(), path.strip_prefix(root).unwrap());
        let content = if meta.is_dir() {
            let mut children: Vec<_> =
                path.read_dir().unwrap().map(|e| e.unwrap().path()).collect();
            children.sort();
            pending.extend(children);
            String::new()
        } else if meta.is_file() {
            let first = inodes.entry(meta.ino()).or_insert_with(|| name.to_owned());
            format!("{} {first:?}", blake3::hash(&fs::read(&path).unwrap()))
        } else {
            format!("{:?}", fs::read_link(&path).ok())
        };
        let xattrs = ["security.capability", "user.note"].map(|name| xattr(&path, name));
        let facts = (meta.mode(), meta.uid(), meta.gid(), meta.mtime(), meta.mtime_nsec());
        found.insert(name.to_owned(), format!("{facts:?} {content} {xattrs:?}"));
    }
    found
}

/// Reads an attribute by its name, and so in another way than a pass does.
fn xattr(path: &Path, name: &str) -> Option<Vec<u8>> {
    let mut value = [0_u8; 64];
    let length = rustix::fs::lgetxattr(path, name, &mut value).ok()?;
    Some(value[..length].to_vec())
}

#[test]
fn owners_modes_links_attributes_holes_and_odd_names_arrive() {
    let pair = Pair::new();
    let path = |name: &str| pair.from.join(name);
    pair.write("sparse", 64 << 20, b"end");
    pair.write("program", 0, b"#!/bin/sh");
    chown(path("program"), Some(70), Some(71)).unwrap();
    fs::set_permissions(path("program"), Permissions::from_mode(0o6750)).unwrap();
    let capability = [[1, 0, 0, 2], [0, 4, 0, 0], [0; 4], [0; 4], [0; 4]].concat();
    lsetxattr(path("program"), "security.capability", &capability, XattrFlags::empty()).unwrap();
    lsetxattr(&pair.from, "user.note", b"root", XattrFlags::empty()).unwrap();
    fs::hard_link(path("program"), path("twin")).unwrap();
    fs::write(pair.from.join(OsStr::from_bytes(b"caf\xe9\n")), "odd").unwrap();
    symlink(OsStr::from_bytes(b"/etc/\xff"), path("link")).unwrap();
    mknodat(CWD, path("fifo"), FileType::Fifo, Mode::RWXG, 0).unwrap();
    pair.copy(&trusting());
    assert!(pair.to.join("sparse").metadata().unwrap().blocks() < 100);
    assert_eq!(xattr(&pair.to.join("twin"), "security.capability"), Some(capability));
    assert_eq!(pair.copy(&trusting()).changes, 0);
}

#[test]
fn a_later_pass_sends_only_the_blocks_that_changed() {
    let pair = Pair::new();
    pair.write("table", 0, &vec![7; 9 << 20]);
    assert_eq!(pair.copy(&Pass::default()).sent, 9 << 20);
    pair.write("table", 5, b"a");
    pair.write("table", 8 << 20, b"b");
    pair.write("table", 1 << 20, &vec![0; 1 << 20]);
    assert_eq!(pair.copy(&Pass::default()).sent, 2 * (16 << 10));
}

#[test]
fn a_copy_that_describes_itself_gets_only_what_it_lacks() {
    let mut pair = Pair::new();
    pair.write("table", 0, &vec![7; 9 << 20]);
    pair.copy(&trusting());
    File::options().write(true).open(pair.to.join("table")).unwrap().set_len(8 << 20).unwrap();
    fs::write(pair.to.join("stray"), "left over").unwrap();
    let own = Source::open(&pair.to, &pair.dir.path().join("own")).unwrap();
    own.pass(&trusting(), &mut io::sink(), &mut |_| Ok(())).unwrap();
    let mut description = Vec::new();
    own.export(&mut description).unwrap();
    pair.source = pair.source.reset().unwrap();
    pair.source.import(&mut description.as_slice()).unwrap();
    assert_eq!(pair.copy(&trusting()).sent, 1 << 20);
}

#[test]
fn a_file_that_is_mapped_or_was_just_written_is_read_again() {
    let pair = Pair::new();
    pair.write("mapped", 0, b"one");
    let inode = pair.from.join("mapped").metadata().unwrap().ino();
    let read_by_next_pass = |first: Pass| {
        pair.copy(&Pass { distrust: true, ..first });
        let mut read = 0;
        let mut count = |bytes| {
            read += bytes;
            Ok(())
        };
        pair.source.pass(&trusting(), &mut io::sink(), &mut count).unwrap();
        read
    };
    assert_eq!(read_by_next_pass(trusting()), 0);
    assert_eq!(read_by_next_pass(Pass { mapped: [inode].into(), ..trusting() }), 3);
    assert_eq!(read_by_next_pass(Pass { settled_before: Some(0), ..trusting() }), 3);
}

#[test]
fn a_layer_of_references_shows_the_source_as_it_was_and_notices_changes_to_them() {
    let pair = Pair::new();
    fs::create_dir(pair.from.join("old")).unwrap();
    pair.write("old/photo", 0, &vec![1; 1 << 20]);
    pair.write("log", 0, b"one");
    let log = pair.from.join("log").metadata().unwrap().ino();
    let pass = Pass { referenced_before: Some(i64::MAX), mapped: [log].into(), ..trusting() };
    let (stats, _) = pair.pass(&pass);
    assert_eq!((stats.references, stats.sent), (1, 3));
    pair.write("log", 0, b"two");
    pair.write("old/later", 0, b"not in the layer");
    let script = "mkdir view && mount -t overlay -o ro,metacopy=on,lowerdir=layer:from none view \
                  && cd view/data && cmp old/photo ../../from/old/photo && cat log && ls old";
    let mut view = Command::new("unshare");
    let view = view.args(["-m", "sh", "-c", script]).current_dir(&pair.dir).output().unwrap();
    assert_eq!(view.stdout, b"onephoto\n", "{view:?}");
    assert_eq!(pair.pass(&pass).0.broken_references, 0);
    fs::remove_file(pair.from.join("old/photo")).unwrap();
    assert_eq!(pair.pass(&pass).0.broken_references, 1);
}

#[test]
fn no_stream_writes_outside_of_the_copy() {
    let pair = Pair::new();
    pair.write("precious", 0, b"kept");
    let meta = |kind: Kind, target: &[u8]| Meta {
        kind: kind.into(),
        target: target.to_vec(),
        ..Meta::default()
    };
    let link = |to: &Path| {
        Op::new(Verb::Create, b"\0link").with(meta(Kind::Symlink, to.as_os_str().as_bytes()))
    };
    let streams = [
        vec![Op::new(Verb::Remove, b"\0..\0..\0from")],
        vec![Op::new(Verb::Remove, b"\0../../from")],
        vec![link(&pair.from), Op::new(Verb::Remove, b"\0link\0precious")],
        vec![link(&pair.from), Op::new(Verb::Open, b"\0link\0precious")],
        vec![link(&pair.from.join("precious")), Op::new(Verb::Open, b"\0link")],
        vec![link(&pair.from), Op::new(Verb::SetMeta, b"\0link").with(Meta::default())],
        vec![
            link(&pair.from),
            Op::new(Verb::Create, b"\0twin").with(meta(Kind::HardLink, b"\0link\0precious")),
            Op::new(Verb::Open, b"\0twin"),
        ],
    ];
    let before = tree(&pair.from);
    for ops in streams {
        let mut stream = Vec::new();
        ops.iter().for_each(|op| op.clone().write(&[], &mut stream).unwrap());
        apply(&mut stream.as_slice(), &pair.to).unwrap_err();
        assert_eq!(tree(&pair.from), before, "{ops:?}");
    }
}

/// Changes a tree of a few names; whatever does not apply is skipped.
fn change(root: &Path, (what, one, other, size): (u8, usize, usize, u64)) -> io::Result<()> {
    const NAMES: [&str; 7] = ["a", "a/b", "a/b/c", "a-", "a/z", "b", "b/a"];
    let (path, other) = (root.join(NAMES[one]), root.join(NAMES[other]));
    let open = || File::options().create(true).write(true).truncate(false).open(&path);
    match what {
        0 | 1 => fs::create_dir_all(&path),
        2 | 3 => open()?.write_all_at(&vec![what - 2; 20_000], size),
        4 => open()?.write_all_at(&size.to_le_bytes(), size),
        5 => open()?.set_len(size),
        6 => fs::remove_file(&path).or_else(|_| fs::remove_dir_all(&path)),
        7 => fs::rename(&path, other),
        8 if path.is_file() => fs::hard_link(&path, other),
        _ => symlink("missing/target", &path),
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    fn the_copy_equals_the_source_after_any_changes(
        rounds in prop::collection::vec(
            prop::collection::vec(
                (0..10_u8, 0..7_usize, 0..7_usize, prop_oneof![4 => 0..50_000_u64, 1 => 4_150_000..4_250_000_u64]),
                1..8,
            ),
            1..6,
        ),
    ) {
        let pair = Pair::new();
        for changes in rounds {
            changes.into_iter().for_each(|one| drop(change(&pair.from, one)));
            pair.copy(&Pass::default());
        }
    }
}
