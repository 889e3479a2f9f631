//! What Git ignores in a writable directory is data.

use super::*;
use weft_archive::DataPaths;

fn ignoring(paths: &[&'static str]) -> Cluster {
    Cluster { ignored: paths.to_vec(), ..Cluster::default() }
}

/// Deploys `./app` with these files, and returns the data paths that go with it, if it is sent.
fn deploy(cluster: &mut Cluster, files: &[&str]) -> Option<DataPaths> {
    let files: Vec<_> = files.iter().map(|name| (*name, "text")).collect();
    let stack = cluster.deploy(&db("./app:/app", ""), On::Laptop, &directory(&files)).unwrap();
    Some(Tree::unpack_with_data(stack.files[0].data.as_ref()?.bytes()).unwrap().1)
}

fn data(paths: &[&str]) -> Option<DataPaths> {
    Some(DataPaths(paths.iter().map(Into::into).collect()))
}

#[test]
fn a_writable_directory_that_git_ignores_is_sent_only_once() {
    for is_unwritten in [false, true] {
        let mut cluster = Cluster { is_unwritten, ..ignoring(&["a.pdf", "test.png"]) };
        assert_eq!(deploy(&mut cluster, &[".gitkeep", "a.pdf"]), data(&["a.pdf"]));
        assert_eq!(deploy(&mut cluster, &[".gitignore", "test.png"]), None);
        assert!(cluster.hints.contains("is not sent"), "{}", cluster.hints);
        assert_eq!(deploy(&mut cluster, &[]), None);
    }
}

#[test]
fn a_volume_that_is_still_empty_gets_ignored_files_later() {
    let mut cluster = Cluster { is_unwritten: true, ..ignoring(&[""]) };
    assert_eq!(deploy(&mut cluster, &[]), data(&[]));
    assert_eq!(deploy(&mut cluster, &["a.pdf"]), data(&[""]));
}

#[test]
fn a_new_directory_beside_the_data_is_sent() {
    let mut cluster = ignoring(&["logs/a"]);
    deploy(&mut cluster, &["logs/.gitignore", "logs/a"]);
    assert_eq!(deploy(&mut cluster, &["logs/.gitignore"]), None);
    assert_eq!(deploy(&mut cluster, &["logs/.gitignore", "cache/.gitignore"]), data(&[]));
}

#[test]
fn a_directory_has_data_only_if_a_service_can_write_to_it() {
    let found = directory(&[("up/a", "1")]);
    for (mounts, expected) in
        [("'./app:/a:ro'", data(&[])), ("'./app:/a:ro', ./app:/b", data(&["up"]))]
    {
        let stack = ignoring(&["up"]).deploy(&db(mounts, ""), On::Laptop, &found).unwrap();
        let archive = stack.files[0].data.as_ref().unwrap();
        assert_eq!(Some(Tree::unpack_with_data(archive.bytes()).unwrap().1), expected);
    }
}

#[test]
fn files_of_an_earlier_deployment_become_data_although_this_machine_lacks_them() {
    let mut cluster = Cluster::default();
    assert_eq!(deploy(&mut cluster, &["index", "old", "up/a/b", ".env"]), data(&[]));
    cluster.ignored = vec!["up", ".env"];
    for _ in 0..2 {
        assert_eq!(deploy(&mut cluster, &["index"]), data(&[".env", "up"]));
    }
    cluster.ignored = vec!["up"];
    assert_eq!(deploy(&mut cluster, &["index"]), data(&["up"]));
}

#[test]
fn an_unwritten_volume_is_told_once_that_all_its_files_are_data() {
    for later in [&["test.png"][..], &[]] {
        let mut cluster = Cluster::default();
        deploy(&mut cluster, &["a.pdf"]);
        cluster.ignored = vec![""];
        assert_eq!(deploy(&mut cluster, later), None);
        cluster.is_unwritten = true;
        assert_eq!(deploy(&mut cluster, later), data(&[""]));
        assert!(cluster.outlines[0].1.files.is_empty());
        assert_eq!(deploy(&mut cluster, later), None);
    }
}
