use super::*;
use crate::engine::file_trees::read_only::with_mount_points;
use crate::fixture::task_id;
use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt, chown, symlink};
use std::time::Duration;
use weft_archive::{DataPaths, Item, ItemKind};
use weft_proto::object::FileConflicts;

/// A volume as an engine lays it out, and the state directory of its node.
struct Volume(tempfile::TempDir, tempfile::TempDir);

impl Volume {
    fn new() -> Self {
        let volume = Volume(tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        fs::create_dir(volume.path("")).unwrap();
        volume
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join("_data").join(name)
    }

    fn try_deploy(&self, subpath: &str, tree: &Tree) -> io::Result<()> {
        self.fill(subpath, &tree.pack().unwrap())
    }

    fn fill(&self, subpath: &str, archive: &[u8]) -> io::Result<()> {
        self.filling(subpath).fill(task_id(1), archive).map(drop)
    }

    fn filling(&self, subpath: &str) -> Filling {
        Filling {
            data: self.0.path().join("_data"),
            subpath: subpath.into(),
            owners: Owners { public: (1000, 1000), user: None },
            mounted_files: Vec::new(),
            packs: PackCache::default(),
            saved: Some(self.saved()),
        }
    }

    fn saved(&self) -> SavedFiles {
        SavedFiles::in_state_dir(self.1.path())
    }

    fn conflicts(&self, task: TaskId) -> FileConflicts {
        file_conflicts(&self.saved(), &self.0.path().join("_data"), task)
    }

    fn set_access(&self, name: &str, uid: u32, mode: u32) {
        chown(self.path(name), Some(uid), Some(uid)).unwrap();
        fs::set_permissions(self.path(name), fs::Permissions::from_mode(mode)).unwrap();
    }

    fn access(&self, name: &str) -> (u32, u32) {
        let meta = fs::metadata(self.path(name)).unwrap();
        (meta.uid(), meta.mode() & 0o7777)
    }

    fn deploy(&self, files: &[(&str, &str)]) {
        self.try_deploy("", &directory(files)).unwrap();
    }

    fn deploy_with_data(&self, files: &[(&str, &str)], data: &[&str]) {
        let data = DataPaths(data.iter().map(PathBuf::from).collect());
        self.fill("", &directory(files).pack_with_data(&data).unwrap()).unwrap();
    }

    fn write(&self, name: &str, text: &str) {
        fs::write(self.path(name), text).unwrap();
    }

    fn read(&self, name: &str) -> Option<String> {
        fs::read_to_string(self.path(name)).ok()
    }

    /// Returns the files that tasks have kept out, and the ignored ones that were left out.
    fn skipped(&self) -> [String; 2] {
        let groups = self.conflicts(task_id(1)).skipped;
        [false, true].map(|is_ignored| {
            let group = groups.iter().find(|group| group.is_ignored == is_ignored);
            group.map(|group| group.paths.join(" ")).unwrap_or_default()
        })
    }

    fn has_data(&self) -> bool {
        !has_only_deployed_files(&self.path(""))
    }
}

fn file(text: &str) -> Item {
    Item::public(ItemKind::File(text.into()))
}

fn directory(files: &[(&str, &str)]) -> Tree {
    let mut tree = Tree::of(Item::public(ItemKind::Directory));
    for (name, text) in files {
        let dirs = Path::new(name).ancestors().skip(1);
        tree.0.extend(dirs.map(|dir| (dir.to_owned(), Item::public(ItemKind::Directory))));
        tree.0.insert(name.into(), file(text));
    }
    tree
}

#[test]
fn a_volume_follows_its_source_and_is_not_data_until_a_task_writes() {
    let volume = Volume::new();
    volume.deploy(&[("a", "1"), ("old/b", "1")]);
    assert_eq!(fs::metadata(volume.path("")).unwrap().uid(), 1000);
    chown(volume.path("a"), Some(7), None).unwrap();
    volume.deploy(&[("a", "2"), ("old", "now a file"), ("new/c", "1")]);
    assert_eq!(
        ["a", "old", "new/c"].map(|name| volume.read(name).unwrap()),
        ["2", "now a file", "1"]
    );
    assert!(!volume.has_data());
    volume.write("new/own", "x");
    assert!(volume.has_data());
}

#[test]
fn nothing_that_a_task_wrote_is_lost_in_a_deployment() {
    let volume = Volume::new();
    volume.deploy(&[("same", "1"), ("gone", "1"), ("conf", "1"), ("db", "\x001"), ("acme", "")]);
    for name in ["same", "gone", "conf", "acme", "own"] {
        volume.write(name, "task");
    }
    volume.write("db", "\0task");
    volume.deploy(&[
        ("same", "1"),
        ("conf", "2"),
        ("db", "\x002"),
        ("db-wal", "2"),
        ("acme", "2"),
        ("own", "2"),
    ]);
    for name in ["same", "gone", "acme", "own"] {
        assert_eq!(volume.read(name).unwrap(), "task", "{name}");
    }
    assert_eq!((volume.read("db").unwrap().as_str(), volume.read("db-wal")), ("\0task", None));
    assert_eq!(volume.read("conf").unwrap(), "2");
    assert_eq!(volume.skipped(), ["acme db db-wal own", ""]);
    let replaced = volume.conflicts(task_id(1)).replaced;
    assert_eq!((replaced.len(), replaced[0].path.as_str()), (1, "conf"));
    assert_eq!(fs::read_to_string(&replaced[0].saved).unwrap(), "task");
}

#[test]
fn a_saved_copy_outlives_its_volume_and_is_kept_for_thirty_days() {
    let volume = Volume::new();
    volume.deploy(&[("shop/orders.json", "1")]);
    volume.write("shop/orders.json", "task");
    volume.deploy(&[("shop/orders.json", "2")]);
    let copy = volume.conflicts(task_id(1)).replaced.remove(0).saved;
    let saved_at = fs::metadata(&copy).unwrap().modified().unwrap();
    // As the engine does after a move or a removal.
    fs::remove_dir_all(volume.0.path()).unwrap();
    volume.saved().expire(saved_at + Duration::from_hours(30 * 24 - 1));
    assert_eq!(fs::read_to_string(&copy).unwrap(), "task");
    volume.saved().expire(saved_at + Duration::from_hours(30 * 24 + 1));
    assert!(!Path::new(&copy).exists());
}

#[test]
fn two_volumes_of_a_task_do_not_overwrite_each_others_saved_copies() {
    let dir = tempfile::tempdir().unwrap();
    let saved = SavedFiles::in_state_dir(dir.path());
    let copies = ["one", "two"].map(|name| {
        let data = dir.path().join(name).join("_data");
        saved.save(&data, task_id(1), Path::new("conf"), name.as_bytes()).unwrap()
    });
    assert_eq!(copies.map(|copy| fs::read_to_string(copy).unwrap()), ["one", "two"]);
}

#[test]
fn a_file_is_not_replaced_if_its_copy_cannot_be_saved() {
    let volume = Volume::new();
    volume.deploy(&[("conf", "1")]);
    volume.write("conf", "task");
    fs::write(volume.1.path().join("replaced-files"), "not a directory").unwrap();
    assert!(volume.try_deploy("", &directory(&[("conf", "2")])).is_err());
    assert_eq!(volume.read("conf").unwrap(), "task");
}

#[test]
fn a_rollback_undoes_a_merge_that_has_failed_halfway() {
    let volume = Volume::new();
    let old = [("a", "1"), ("gone", "1"), ("z/b", "1")];
    volume.deploy(&old);
    volume.write("z/own", "task");
    let new = directory(&[("a", "2"), ("added", "2"), ("z", "a file in place of the directory")]);
    assert!(volume.try_deploy("", &new).is_err());
    assert_eq!(volume.read("a").unwrap(), "2");
    volume.deploy(&old);
    let read = ["a", "added", "gone", "z/b", "z/own"].map(|it| volume.read(it).unwrap_or_default());
    assert_eq!(read, ["1", "", "1", "1", "task"]);
    assert_eq!(volume.skipped(), ["", ""]);
}

#[test]
fn a_volume_whose_only_write_was_replaced_does_not_seem_emptied() {
    let volume = Volume::new();
    volume.deploy(&[("conf", "1")]);
    volume.write("conf", "task");
    volume.deploy(&[("conf", "2")]);
    assert!(volume.has_data());
    // A move brings the files with their marks, but not the record.
    fs::remove_dir_all(volume.0.path().join("weft-deployed")).unwrap();
    volume.deploy(&[("conf", "2")]);
    assert!(volume.has_data());
}

#[test]
fn empty_directories_do_not_make_a_new_volume_data() {
    let volume = Volume::new();
    fs::create_dir_all(volume.path("mount/point")).unwrap();
    volume.deploy(&[("conf", "1")]);
    assert!(!volume.has_data());
}

#[test]
fn ignored_files_are_the_first_content_and_no_later_deployment_touches_them() {
    let volume = Volume::new();
    volume.deploy_with_data(&[("code", "1"), ("up/a", "1"), (".env", "1")], &["up", ".env"]);
    assert!(volume.has_data());
    volume.deploy_with_data(&[("code", "2"), ("up/test", "2"), (".env", "2")], &["up", ".env"]);
    volume.deploy(&[("code", "3")]);
    assert_eq!(["code", "up/a", ".env"].map(|name| volume.read(name).unwrap()), ["3", "1", "1"]);
    assert_eq!(volume.read("up/test"), None);
    assert!(volume.has_data());
}

#[test]
fn a_volume_takes_ignored_files_until_it_has_data() {
    for is_written in [false, true] {
        let volume = Volume::new();
        volume.deploy(&[("code", "1")]);
        if is_written {
            volume.write("own", "task");
        }
        volume.deploy_with_data(&[("code", "1"), ("up/a", "1")], &["up"]);
        assert_eq!(volume.read("up/a").is_none(), is_written);
    }
}

#[test]
fn deployed_files_that_become_data_stay() {
    let laptop: &[_] = &[("code", "1"), ("up/test", "2")];
    for (files, data) in [(laptop, "up"), (&laptop[..1], "up/a"), (&[], "")] {
        let volume = Volume::new();
        volume.deploy(&[("code", "1"), ("up/a", "1")]);
        volume.deploy_with_data(files, &[data]);
        assert!(volume.has_data(), "{data}");
        volume.deploy(&[("code", "2")]);
        assert_eq!(["code", "up/a"].map(|name| volume.read(name).unwrap()), ["2", "1"]);
        assert_eq!(volume.read("up/test"), None);
    }
}

#[test]
fn a_file_that_is_no_longer_ignored_is_deployed() {
    let volume = Volume::new();
    volume.write("own", "task");
    volume.deploy_with_data(&[("a", "1")], &["a"]);
    assert_eq!(volume.read("a"), None);
    volume.deploy(&[("a", "1")]);
    assert_eq!(volume.read("a").unwrap(), "1");
}

#[test]
fn a_volume_that_has_moved_keeps_its_data_and_gets_none_again() {
    let volume = Volume::new();
    volume.deploy_with_data(&[("up/a", "1"), ("up/b", "1")], &["up"]);
    fs::remove_file(volume.path("up/b")).unwrap();
    fs::remove_dir_all(volume.0.path().join("weft-deployed")).unwrap();
    volume.deploy_with_data(&[("up/b", "1")], &["up"]);
    assert!(volume.has_data());
    assert_eq!(volume.read("up/b"), None);
}

#[test]
fn a_program_keeps_the_directory_that_it_has_taken_over() {
    let volume = Volume::new();
    volume.deploy(&[("app.ini", "1"), ("edited", "1")]);
    volume.write("edited", "task");
    for (name, mode) in [("", 0o750), ("app.ini", 0o640), ("edited", 0o4600)] {
        volume.set_access(name, 33, mode);
    }
    volume.deploy(&[("app.ini", "2"), ("edited", "2"), ("new", "2"), ("dir/new", "2")]);
    let access = ["", "app.ini", "edited", "new", "dir", "dir/new"].map(|it| volume.access(it));
    assert_eq!(access, [0o750, 0o640, 0o600, 0o640, 0o750, 0o640].map(|mode| (33, mode)));
    assert_eq!(["app.ini", "edited"].map(|name| volume.read(name).unwrap()), ["2", "2"]);
}

#[test]
fn a_new_user_of_the_container_gets_the_files_that_are_written() {
    let volume = Volume::new();
    volume.deploy(&[("a", "1")]);
    let owners = Owners { public: (1000, 1000), user: Some((7, 7)) };
    let archive = directory(&[("a", "2"), ("b", "2")]).pack().unwrap();
    Filling { owners, ..volume.filling("") }.fill(task_id(1), &archive).unwrap();
    assert_eq!(["a", "b"].map(|name| volume.access(name)), [(7, 0o644); 2]);
}

#[test]
fn a_change_of_mode_in_the_project_is_deployed_and_opens_nothing_else() {
    let volume = Volume::new();
    volume.deploy(&[("run", "1"), ("key", "1")]);
    volume.set_access("run", 33, 0o640);
    volume.set_access("key", 33, 0o644);
    let mut tree = directory(&[]);
    tree.0.insert("run".into(), Item { mode: 0o755, ..file("1") });
    tree.0.insert("key".into(), Item { mode: 0o600, owner: (1000, 1000), ..file("1") });
    tree.0.insert("new".into(), Item { mode: 0o600, owner: (7, 7), ..file("1") });
    volume.try_deploy("", &tree).unwrap();
    let access = ["run", "key", "new"].map(|name| volume.access(name));
    assert_eq!(access, [(33, 0o750), (33, 0o600), (7, 0o600)]);
}

#[test]
fn a_deployed_file_replaces_the_mount_point_that_an_engine_has_left() {
    let volume = Volume::new();
    volume.deploy(&[("a", "1")]);
    for name in ["config", "was-mounted"] {
        fs::create_dir(volume.path(name)).unwrap();
        volume.set_access(name, 0, 0o755);
    }
    for (name, uid) in [("config/key", 0), ("flag", 33)] {
        volume.write(name, "");
        volume.set_access(name, uid, 0o755);
    }
    volume.deploy(&[("a", "1"), ("config/key", "2"), ("was-mounted", "2"), ("flag", "2")]);
    let read = ["config/key", "was-mounted", "flag"].map(|name| volume.read(name).unwrap());
    assert_eq!(read, ["2", "2", ""]);
    assert_eq!(volume.access("config/key"), (1000, 0o644));
}

#[test]
fn the_mount_point_of_a_secret_is_not_data() {
    let volume = Volume::new();
    let mounted_files = ["config/key", "a"].map(PathBuf::from).into();
    let filling = Filling { mounted_files, ..volume.filling("") };
    filling.fill(task_id(1), &directory(&[("a", "1")]).pack().unwrap()).unwrap();
    assert_eq!(["config/key", "a"].map(|name| volume.read(name).unwrap()), ["", "1"]);
    assert!(!volume.has_data());
    volume.deploy(&[("a", "1"), ("config/key", "2")]);
    assert_eq!(volume.read("config/key").unwrap(), "2");
    assert!(!volume.has_data());
}

#[test]
fn a_skipped_file_is_named_until_it_can_be_deployed() {
    let volume = Volume::new();
    volume.deploy(&[("dir/a", "1")]);
    volume.write("own", "task");
    fs::remove_dir_all(volume.path("dir")).unwrap();
    for text in ["2", "3"] {
        volume.deploy(&[("dir/a", text), ("own", text)]);
        assert_eq!(volume.skipped(), ["dir/a own", ""]);
        assert_eq!(volume.read("own").unwrap(), "task");
    }
    assert_eq!(volume.conflicts(task_id(2)).skipped, []);
    fs::remove_file(volume.path("own")).unwrap();
    fs::create_dir(volume.path("dir")).unwrap();
    volume.deploy(&[("dir/a", "3"), ("own", "3")]);
    assert_eq!(["dir/a", "own"].map(|name| volume.read(name).unwrap()), ["3", "3"]);
    assert_eq!(volume.skipped(), ["", ""]);
}

#[test]
fn an_edited_file_is_still_replaced_after_its_volume_has_moved() {
    let volume = Volume::new();
    volume.write("conf", "task");
    volume.write("log", "task");
    volume.deploy(&[("conf", "1"), ("log", "")]);
    assert_eq!(volume.skipped(), ["conf", ""]);
    volume.deploy(&[("conf", "2"), ("log", "")]);
    assert_eq!(["conf", "log"].map(|name| volume.read(name).unwrap()), ["2", "task"]);
}

#[test]
fn a_single_file_that_is_skipped_is_named() {
    let volume = Volume::new();
    volume.try_deploy("acme", &Tree::of(file(""))).unwrap();
    volume.write("acme", "task");
    for text in ["2", "3"] {
        volume.try_deploy("acme", &Tree::of(file(text))).unwrap();
        assert_eq!(volume.skipped(), ["acme", ""]);
        assert_eq!(volume.read("acme").unwrap(), "task");
    }
}

#[test]
fn ignored_files_are_named_when_the_volume_does_not_get_them() {
    let volume = Volume::new();
    volume.deploy_with_data(&[("up/a", "1"), ("up/b", "1"), ("up/same", "1")], &["up"]);
    assert_eq!(volume.skipped(), ["", ""]);
    volume.write("up/same", "task");
    volume.write("up/there", "2");
    let later = [("up/a", "2"), ("up/new", "2"), ("up/same", "1"), ("up/there", "2")];
    volume.deploy_with_data(&later, &["up"]);
    assert_eq!(volume.skipped(), ["", "up/a up/new"]);
}

#[test]
fn a_blank_source_deletes_nothing() {
    let volume = Volume::new();
    volume.deploy(&[("a", "1")]);
    volume.deploy(&[]);
    volume.try_deploy("a", &Tree::of(file(""))).unwrap();
    assert_eq!(volume.read("a").unwrap(), "1");
}

#[test]
fn links_that_a_task_made_are_not_followed() {
    let (volume, node) = (Volume::new(), tempfile::tempdir().unwrap());
    fs::write(node.path().join("a"), "1").unwrap();
    volume.deploy(&[("dir/a", "1"), ("a", "1")]);
    fs::remove_dir_all(volume.path("dir")).unwrap();
    fs::remove_file(volume.path("a")).unwrap();
    symlink(node.path(), volume.path("dir")).unwrap();
    symlink(node.path().join("a"), volume.path("a")).unwrap();
    volume.deploy(&[("dir/a", "2"), ("dir/b", "2"), ("a", "2")]);
    assert!(volume.try_deploy("dir", &directory(&[("c", "2")])).is_err());
    assert!(volume.try_deploy("dir/a", &Tree::of(file("2"))).is_err());
    assert_eq!(fs::read_dir(node.path()).unwrap().count(), 1);
    assert_eq!(fs::read_to_string(node.path().join("a")).unwrap(), "1");
}

#[test]
fn a_read_only_tree_has_the_mount_points_of_what_is_mounted_into_it() {
    let points = [("a/modules", false), ("x.conf", true), ("kept", true), ("kept/below", true)];
    let points = points.map(|(path, is_file)| (path.into(), is_file)).into();
    let tree = with_mount_points(directory(&[("kept", "1")]), points);
    let mut expected = directory(&[("kept", "1"), ("x.conf", "")]);
    expected
        .0
        .extend(["a", "a/modules"].map(|dir| (dir.into(), Item::public(ItemKind::Directory))));
    assert_eq!(tree, expected);
}

#[test]
fn a_local_copy_of_an_unknown_database_is_not_mixed_into_the_volume() {
    let volume = Volume::new();
    volume.deploy(&[("settings", "1"), ("themes/a.css", "1")]);
    for (name, text) in [("LOCK", ""), ("CURRENT", "7"), ("7.log", "\0orders")] {
        volume.write(name, text);
    }
    let mut project = vec![("settings", "2"), ("themes/a.css", "1"), ("themes/a.png", "\0")];
    project.extend([("LOCK", ""), ("CURRENT", "9"), ("9.log", "\0tests"), ("index/1", "1")]);
    for later in [None, Some(("10.log", "\0more"))] {
        project.extend(later);
        volume.deploy(&project);
        assert_eq!(volume.read("CURRENT").unwrap(), "7");
        assert!(["9.log", "10.log", "index"].iter().all(|name| !volume.path(name).exists()));
    }
    assert_eq!(volume.skipped()[0], "10.log 9.log CURRENT LOCK index");
    assert_eq!(["settings", "themes/a.png"].map(|name| volume.read(name).unwrap()), ["2", "\0"]);

    // Nor does cleaning the project up remove what both copies have.
    volume.deploy(&[("settings", "3")]);
    assert!(["LOCK", "CURRENT", "7.log"].iter().all(|name| volume.path(name).exists()));
}

#[test]
fn a_file_that_an_installer_wrote_keeps_no_other_out() {
    let volume = Volume::new();
    volume.deploy(&[("index.php", "1")]);
    volume.write("config.php", "installer");
    volume.deploy(&[("index.php", "1"), ("config.php", "project"), ("logo.png", "\0")]);
    assert_eq!(volume.read("logo.png").unwrap(), "\0");
    assert_eq!(volume.skipped()[0], "config.php");
}
