//! Copies real files, and unpacks archives that try to escape their destination.

use super::*;
use crate::replacements::BATCH_FILES;
use std::fs;
use std::fs::Permissions;
use std::os::unix::fs::{MetadataExt, PermissionsExt, symlink};
use std::os::unix::net::UnixListener;
use std::path::Path;
use std::time::{Duration, SystemTime};
use tar::{EntryType, Header};

fn packed(path: &Path, prefix: &str) -> Vec<u8> {
    let mut bytes = Vec::new();
    pack(path, &describe(path).unwrap(), prefix, &mut bytes).unwrap();
    bytes
}

fn copy(from: &Path, to: &Path) {
    let source = describe(from).unwrap();
    let placement = place(to.to_str().unwrap(), existing(to), &source).unwrap();
    unpack(packed(from, "").as_slice(), &placement, Unpack::default()).unwrap();
}

#[test]
fn directories_arrive_with_modes_times_and_links() {
    let dir = tempfile::tempdir().unwrap();
    let (from, to) = (dir.path().join("from"), dir.path().join("to"));
    fs::create_dir_all(from.join("closed/deep")).unwrap();
    fs::write(from.join("closed/deep/file"), "text").unwrap();
    fs::write(from.join("tool"), "#!").unwrap();
    fs::set_permissions(from.join("tool"), Permissions::from_mode(0o4755)).unwrap();
    symlink("closed/deep", from.join("link")).unwrap();
    let _socket = UnixListener::bind(from.join("socket")).unwrap();
    let long = "n".repeat(200);
    fs::write(from.join(&long), "").unwrap();
    fs::set_permissions(from.join("closed"), Permissions::from_mode(0o555)).unwrap();
    let then = SystemTime::UNIX_EPOCH + Duration::from_secs(1_000_000_000);
    for path in [&from, &from.join("closed"), &from.join("tool")] {
        fs::File::open(path).unwrap().set_modified(then).unwrap();
    }
    copy(&from, &to);
    assert_eq!(fs::read_to_string(to.join("link/file")).unwrap(), "text");
    assert_eq!(fs::read_link(to.join("link")).unwrap(), Path::new("closed/deep"));
    let tool = fs::metadata(to.join("tool")).unwrap();
    assert_eq!(tool.mode() & 0o7777, 0o755, "without setuid");
    assert_eq!(fs::metadata(to.join("closed")).unwrap().mode() & 0o777, 0o555);
    for name in [".", "closed", "tool"] {
        let modified = fs::metadata(to.join(name)).unwrap().modified();
        assert_eq!(modified.unwrap(), then, "{name}");
    }
    assert!(to.join(&long).exists());
    assert!(!to.join("socket").exists());
    // Again, into the directory that is there now.
    copy(&from, &to);
    assert!(to.join("from/tool").exists());
    copy(&from.join("."), &to);
    fs::set_permissions(from.join("closed"), Permissions::from_mode(0o755)).unwrap();
}

#[test]
fn a_file_arrives_under_its_new_name_and_replaces_a_link_instead_of_following_it() {
    let dir = tempfile::tempdir().unwrap();
    let path = |name: &str| dir.path().join(name);
    fs::write(path("a"), "new").unwrap();
    fs::write(path("precious"), "old").unwrap();
    symlink(path("precious"), path("b")).unwrap();
    copy(&path("a"), &path("b"));
    assert_eq!(fs::read_to_string(path("b")).unwrap(), "new");
    assert_eq!(fs::read_to_string(path("precious")).unwrap(), "old");
}

#[test]
fn exported_names_start_with_the_prefix() {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("file"), "x").unwrap();
    let bytes = packed(dir.path(), "etc");
    let mut archive = tar::Archive::new(bytes.as_slice());
    let names: Vec<_> = archive
        .entries()
        .unwrap()
        .map(|entry| entry.unwrap().path().unwrap().into_owned())
        .collect();
    assert_eq!(names, [Path::new("etc"), Path::new("etc/file")]);
}

/// Builds an archive with malicious names and links.
fn malicious_archive(entries: &[(EntryType, &str, &str)]) -> Vec<u8> {
    let mut archive = tar::Builder::new(Vec::new());
    for (kind, name, link) in entries {
        let mut header = Header::new_gnu();
        let fields = header.as_gnu_mut().unwrap();
        fields.name[..name.len()].copy_from_slice(name.as_bytes());
        fields.linkname[..link.len()].copy_from_slice(link.as_bytes());
        header.set_entry_type(*kind);
        header.set_mode(0o644);
        let data: &[u8] = if kind.is_file() { b"evil" } else { b"" };
        header.set_size(data.len() as u64);
        header.set_cksum();
        archive.append(&header, data).unwrap();
    }
    archive.into_inner().unwrap()
}

#[test]
fn no_archive_writes_outside_of_its_destination() {
    let file = |name| (EntryType::Regular, name, "");
    let link = |name, to| (EntryType::Symlink, name, to);
    let archives = [
        vec![file("../outside")],
        vec![file("a/../../outside")],
        vec![link("out", ".."), file("out/outside")],
        vec![link("out", "/tmp"), file("out/weft-outside")],
        vec![(EntryType::Link, "copy", "../precious")],
    ];
    for entries in archives {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("precious"), "precious").unwrap();
        let to = dir.path().join("to");
        let placement = Placement::Directory(to.clone());
        let result = unpack(malicious_archive(&entries).as_slice(), &placement, Unpack::default());
        assert!(result.is_err(), "{entries:?}");
        let mut outside: Vec<_> =
            fs::read_dir(dir.path()).unwrap().map(|entry| entry.unwrap().file_name()).collect();
        outside.sort();
        assert_eq!(outside, ["precious", "to"], "{entries:?}");
        assert!(!Path::new("/tmp/weft-outside").exists());
        assert!(!to.join("copy").exists());
    }
}

#[test]
fn an_absolute_name_is_unpacked_below_the_destination() {
    let dir = tempfile::tempdir().unwrap();
    let placement = Placement::Directory(dir.path().join("to"));
    let bytes = malicious_archive(&[(EntryType::Regular, "/etc/weft-outside", "")]);
    unpack(bytes.as_slice(), &placement, Unpack::default()).unwrap();
    assert!(dir.path().join("to/etc/weft-outside").exists());
    assert!(!Path::new("/etc/weft-outside").exists());
}

#[test]
fn a_directory_or_hard_link_in_place_of_a_file_is_rejected() {
    let dir = tempfile::tempdir().unwrap();
    let to = dir.path().join("to");
    let placement = Placement::File(to.clone());
    for entry in [(EntryType::Directory, "a", ""), (EntryType::Link, "a", "/etc/passwd")] {
        let result = unpack(malicious_archive(&[entry]).as_slice(), &placement, Unpack::default());
        assert!(result.is_err() && !to.exists(), "{entry:?}");
    }
    assert!(unpack(&b""[..], &placement, Unpack::default()).is_err());
}

#[test]
fn an_interrupted_copy_keeps_the_existing_files() {
    let dir = tempfile::tempdir().unwrap();
    let (from, to) = (dir.path().join("from"), dir.path().join("to"));
    for (root, text) in [(&from, "new".repeat(2_000)), (&to, "old".to_owned())] {
        fs::create_dir(root).unwrap();
        fs::write(root.join("file"), text).unwrap();
    }
    let file = packed(&from.join("file"), "");
    let directory = packed(&from, "");
    for (whole, placement) in
        [(file, Placement::File(to.join("file"))), (directory, Placement::Directory(to.clone()))]
    {
        let cut = &whole[..whole.len() / 2];
        assert!(unpack(cut, &placement, Unpack::default()).is_err());
        assert_eq!(fs::read_to_string(to.join("file")).unwrap(), "old");
        assert_eq!(fs::read_dir(&to).unwrap().count(), 1, "nothing else is left");
        unpack(whole.as_slice(), &placement, Unpack::default()).unwrap();
        assert_eq!(fs::read(to.join("file")).unwrap().len(), 6_000);
        fs::write(to.join("file"), "old").unwrap();
    }
}

/// Builds an archive from names, each with its content or the target of its link.
fn archive_of(entries: &[(EntryType, &str, &str)]) -> Vec<u8> {
    let mut archive = tar::Builder::new(Vec::new());
    for &(kind, name, text) in entries {
        let mut header = Header::new_gnu();
        header.set_entry_type(kind);
        header.set_mode(0o644);
        if kind.is_file() {
            header.set_size(text.len() as u64);
            archive.append_data(&mut header, name, text.as_bytes()).unwrap();
        } else {
            header.set_size(0);
            archive.append_link(&mut header, name, text).unwrap();
        }
    }
    archive.into_inner().unwrap()
}

#[test]
fn files_are_replaced_in_batches_and_a_failure_leaves_no_temporary_file() {
    let dir = tempfile::tempdir().unwrap();
    let names: Vec<_> = (0..BATCH_FILES + 20).map(|number| number.to_string()).collect();
    let mut entries = Vec::new();
    for name in &names {
        fs::write(dir.path().join(name), "old").unwrap();
        entries.push((EntryType::Regular, name.as_str(), "new"));
    }
    let count = |text: &str| {
        let files = fs::read_dir(dir.path()).unwrap();
        let texts = files.map(|file| fs::read_to_string(file.unwrap().path()).unwrap());
        texts.filter(|found| found == text).count()
    };
    let placement = Placement::Directory(dir.path().to_owned());
    let whole = archive_of(&entries);
    // A symbolic link does not end a batch.
    entries.push((EntryType::Symlink, "link", names.last().unwrap()));
    entries.push((EntryType::Regular, "link/below-a-file", ""));
    assert!(unpack(archive_of(&entries).as_slice(), &placement, Unpack::default()).is_err());
    fs::remove_file(dir.path().join("link")).unwrap();
    assert_eq!((count("new"), count("old")), (BATCH_FILES, 20));
    unpack(whole.as_slice(), &placement, Unpack::default()).unwrap();
    assert_eq!((count("new"), count("old")), (names.len(), 0));
}

#[test]
fn links_and_repeated_names_see_the_files_that_the_archive_has_replaced() {
    let dir = tempfile::tempdir().unwrap();
    let path = |name: &str| dir.path().join(name);
    for name in ["linked", "twice", "then-link"] {
        fs::write(path(name), "old").unwrap();
    }
    let bytes = archive_of(&[
        (EntryType::Regular, "linked", "first"),
        (EntryType::Link, "hard", "linked"),
        (EntryType::Regular, "linked", "second"),
        (EntryType::Regular, "then-link", "file"),
        (EntryType::Symlink, "then-link", "twice"),
        (EntryType::Regular, "twice", "first"),
        (EntryType::Regular, "twice", "second"),
    ]);
    let placement = Placement::Directory(dir.path().to_owned());
    unpack(bytes.as_slice(), &placement, Unpack::default()).unwrap();
    let texts = ["hard", "linked", "twice"].map(|name| fs::read_to_string(path(name)).unwrap());
    assert_eq!(texts, ["first", "second", "second"]);
    assert_eq!(fs::read_link(path("then-link")).unwrap(), Path::new("twice"));
    assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 4);
}
