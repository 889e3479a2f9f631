//! Takes a directory through moves that succeed, fail and are repeated.

use super::*;
use crate::command::stack::files::SOURCES;
use tempfile::TempDir;
use weft_stack::{Project, SourceFile};

/// A directory with the file `old`, and its empty volume.
fn uploads() -> (TempDir, Directory) {
    let dir = tempfile::tempdir().unwrap();
    let text = "services: {app: {image: a, volumes: ['up:/up']}}\nvolumes: {up: }";
    let file = SourceFile { name: "compose.yaml".to_owned(), bytes: text.into() };
    let project = Project::read(&[file], dir.path(), SOURCES, false).unwrap();
    let volume = project.stack("shop", &[], SOURCES).unwrap().volumes.remove(0);
    let directory = Directory::new("./up", dir.path().join("up"), volume, dir.path());
    fs::create_dir(&directory.original).unwrap();
    fs::create_dir_all(directory.data()).unwrap();
    fs::write(directory.original.join("old"), "x").unwrap();
    (dir, directory)
}

fn moved() -> (TempDir, Directory) {
    let (dir, directory) = uploads();
    let began = directory.copy_ahead(Attempt::First).unwrap();
    directory.copy_rest(Attempt::First, began).unwrap();
    (dir, directory)
}

/// Writes a file until its time is after that of the stage, since the kernel's clock has ticks.
fn write(directory: &Directory, side: &Path, name: &str) {
    let (since, path) = (directory.survey().unwrap().since, side.join(name));
    loop {
        fs::write(&path, "x").unwrap();
        if Some(ChangeTime::of(&fs::metadata(&path).unwrap())) > since {
            return;
        }
    }
}

fn files(dir: &Path) -> Vec<String> {
    let entries = fs::read_dir(dir).unwrap();
    let mut names: Vec<String> =
        entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
    names.sort();
    names
}

#[test]
fn the_volume_gets_what_was_written_after_the_first_copy() {
    let (_dir, directory) = uploads();
    directory.check(Attempt::First).unwrap();
    let began = directory.copy_ahead(Attempt::First).unwrap();
    write(&directory, &directory.original, "late");
    directory.copy_rest(Attempt::First, began).unwrap();
    assert_eq!(files(&directory.data()), ["late", "old"]);
    assert_eq!(files(&directory.original), ["late", "old"]);
}

#[test]
fn a_repeated_move_keeps_what_tasks_have_written() {
    let (_dir, directory) = moved();
    write(&directory, &directory.data(), "new");
    for attempt in [Attempt::Repeated, Attempt::RepeatedWithStack] {
        let began = directory.copy_ahead(attempt).unwrap();
        directory.copy_rest(attempt, began).unwrap();
        assert_eq!(files(&directory.data()), ["new", "old"]);
    }
}

#[test]
fn a_failed_move_gives_the_changes_of_tasks_back_and_the_next_one_copies_anew() {
    let (_dir, directory) = moved();
    write(&directory, &directory.data(), "new");
    fs::remove_file(directory.data().join("old")).unwrap();
    assert_eq!(directory.copy_back().unwrap(), Returned::All);
    assert_eq!(files(&directory.original), ["new"]);

    write(&directory, &directory.original, "newer");
    directory.copy_rest(Attempt::First, None).unwrap();
    assert_eq!(files(&directory.data()), ["new", "newer"]);
}

#[test]
fn an_interrupted_way_back_is_finished_before_the_next_copy() {
    let (_dir, directory) = moved();
    write(&directory, &directory.data(), "new");
    directory.enter(Stage::Returning).unwrap();
    fs::remove_file(directory.original.join("old")).unwrap();
    directory.copy_ahead(Attempt::Repeated).unwrap();
    assert_eq!(files(&directory.original), ["new", "old"]);
    assert_eq!(files(&directory.data()), ["new", "old"]);
}

#[test]
fn an_interrupted_way_back_does_not_overwrite_what_restarted_containers_have_written() {
    let (_dir, directory) = moved();
    directory.enter(Stage::Returning).unwrap();
    write(&directory, &directory.original, "of-container");
    assert!(directory.copy_ahead(Attempt::Repeated).is_err());
    assert_eq!(directory.copy_back().unwrap(), Returned::Conflict);
    assert_eq!(files(&directory.original), ["of-container", "old"]);
}

#[test]
fn neither_side_is_overwritten_if_both_have_changed() {
    let (_dir, directory) = moved();
    write(&directory, &directory.data(), "of-task");
    write(&directory, &directory.original, "of-container");
    assert!(directory.copy_ahead(Attempt::Repeated).is_err());
    assert_eq!(directory.copy_back().unwrap(), Returned::Conflict);
    assert!(directory.copy_ahead(Attempt::First).is_err());
    assert_eq!(files(&directory.data()), ["of-task", "old"]);
    assert_eq!(files(&directory.original), ["of-container", "old"]);
}

#[test]
fn a_volume_with_other_data_is_refused() {
    let (_dir, directory) = uploads();
    write(&directory, &directory.data(), "of-another-stack");
    let error = format!("{:#}", directory.check(Attempt::First).unwrap_err());
    assert!(error.contains("has other data"), "{error}");

    let (_dir, directory) = moved();
    directory.copy_back().unwrap();
    write(&directory, &directory.data(), "of-a-plain-deployment");
    assert!(directory.check(Attempt::First).is_err());
}

#[test]
fn a_volume_that_was_emptied_or_removed_does_not_empty_the_original() {
    let (_dir, directory) = moved();
    fs::remove_file(directory.data().join("old")).unwrap();
    assert_eq!(directory.copy_back().unwrap(), Returned::Nothing);
    fs::remove_dir_all(directory.volume_dir()).unwrap();
    assert_eq!(directory.copy_back().unwrap(), Returned::Nothing);
    assert_eq!(files(&directory.original), ["old"]);
}
