//! Checks the size, the name and the text of each file.

use crate::tree::{assert_none, files, has_extension, members, read, sources};
use std::path::Path;

/// Root of the one crate that may have modules with unsafe code.
const UNSAFE_CRATE: &str = "worker/tun/src/lib.rs";

const MAX_LINES: usize = 700;
const MAX_CRATE_ROOT_LINES: usize = 100;

/// Names that say nothing about what is inside.
const VAGUE_NAMES: &[&str] =
    &["util", "utils", "common", "helper", "helpers", "misc", "core_utils", "stuff"];

fn is_crate_root(path: &Path) -> bool {
    path.ends_with("lib.rs") || path.ends_with("main.rs")
}

fn too_long(path: &Path, text: &str) -> Option<String> {
    let max = if is_crate_root(path) { MAX_CRATE_ROOT_LINES } else { MAX_LINES };
    let lines = text.lines().count();
    (lines > max).then(|| format!("{} has {lines} lines, more than {max}", path.display()))
}

fn allows_unsafe(path: &Path, text: &str) -> Option<String> {
    let level = if path == Path::new(UNSAFE_CRATE) { "deny" } else { "forbid" };
    let attribute = format!("#![{level}(unsafe_code)]");
    (is_crate_root(path) && !text.contains(&attribute))
        .then(|| format!("{} lacks `{attribute}`", path.display()))
}

fn vague_name(path: &Path) -> Option<String> {
    path.with_extension("")
        .iter()
        .any(|part| VAGUE_NAMES.iter().any(|vague| part == *vague))
        .then(|| format!("{}: the name says nothing about its subject", path.display()))
}

/// The product stands on its own: nothing in it points to where it was developed.
fn points_outside(path: &Path, text: &str) -> Option<String> {
    // Assembled here, or this file would break its own rule.
    [["..", "shared"], ["/work", "shared"], ["/work", "wt"]]
        .map(|parts| parts.join("/"))
        .into_iter()
        .find(|outside| text.contains(outside))
        .map(|outside| format!("{} mentions {outside}", path.display()))
}

fn merge_conflict(path: &Path, text: &str) -> Option<String> {
    let markers = ["<".repeat(7), ">".repeat(7)];
    text.lines()
        .find(|line| markers.iter().any(|marker| line.starts_with(marker)))
        .map(|line| format!("{} has a merge conflict: {line}", path.display()))
}

#[test]
fn every_source_file_is_short_and_every_crate_forbids_unsafe_code() {
    assert_none(members().iter().flat_map(|member| sources(member)).flat_map(|path| {
        let text = read(&path);
        too_long(&path, &text).into_iter().chain(allows_unsafe(&path, &text))
    }));
}

#[test]
fn every_file_name_says_what_is_inside() {
    let all = files(Path::new(""));
    assert_none(
        all.iter().filter(|path| has_extension(path, "rs")).filter_map(|path| vague_name(path)),
    );
}

#[test]
fn no_file_points_outside_the_repository_or_has_a_merge_conflict() {
    assert_none(files(Path::new("")).iter().flat_map(|path| {
        let text = read(path);
        points_outside(path, &text).into_iter().chain(merge_conflict(path, &text))
    }));
}

#[test]
fn long_files_and_long_crate_roots_are_found() {
    let check = |path: &str, lines| too_long(Path::new(path), &"x\n".repeat(lines)).is_some();
    assert!(!check("a/src/b.rs", MAX_LINES));
    assert!(check("a/src/b.rs", MAX_LINES + 1));
    assert!(check("a/src/lib.rs", MAX_CRATE_ROOT_LINES + 1));
}

#[test]
fn a_crate_that_would_allow_unsafe_code_is_found() {
    assert!(allows_unsafe(Path::new("a/src/lib.rs"), "//! Doc.").is_some());
    assert!(allows_unsafe(Path::new("a/src/lib.rs"), "#![forbid(unsafe_code)]").is_none());
}

#[test]
fn vague_names_of_files_and_directories_are_found() {
    assert!(vague_name(Path::new("worker/src/utils.rs")).is_some());
    assert!(vague_name(Path::new("worker/src/common/x.rs")).is_some());
    assert!(vague_name(Path::new("worker/src/commonality.rs")).is_none());
}

#[test]
fn a_path_outside_and_both_ends_of_a_conflict_are_found() {
    let path = Path::new("README.md");
    assert!(points_outside(path, &["see ..", "shared/design"].join("/")).is_some());
    for marker in ["<", ">"] {
        assert!(merge_conflict(path, &format!("a\n{} main\n", marker.repeat(7))).is_some());
    }
    assert!(merge_conflict(path, "a << b\n=======\n").is_none());
}
