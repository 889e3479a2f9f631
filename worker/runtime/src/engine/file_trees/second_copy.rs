//! Finds the files of a deployment that are a second copy of the tasks' data, as a local run of the stack
//! leaves in the project. Added to the first copy, they could corrupt a database. Pure.
//!
//! No list has all databases, but two directories that one program has filled share the names of some files.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

/// One shared name is common without a second copy: a project starts to ship a file that an installer wrote.
const MIN_SHARED_NAMES: usize = 2;

/// A file or directory that no earlier deployment has shipped.
#[derive(Clone, Copy, Debug)]
pub(super) struct NewPath<'a> {
    pub(super) path: &'a Path,
    pub(super) is_binary: bool,
    pub(super) in_volume: InVolume,
}

/// Whether the tasks have created a file at a path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum InVolume {
    Absent,
    Same,
    Different,
}

/// Returns those of the `new` paths that belong to a second copy. Earlier deployments have `shipped` the
/// other files, whose directories are the project's own.
pub(super) fn find<'a>(
    new: &[NewPath<'a>],
    shipped: impl Iterator<Item = &'a Path>,
) -> BTreeSet<&'a Path> {
    let mut shared: BTreeMap<&Path, Vec<InVolume>> = BTreeMap::new();
    for file in new.iter().filter(|file| file.in_volume != InVolume::Absent) {
        shared.entry(file.path.parent().unwrap_or(file.path)).or_default().push(file.in_volume);
    }
    shared.retain(|_, it| it.len() >= MIN_SHARED_NAMES && it.contains(&InVolume::Different));

    let of_project: BTreeSet<&Path> = shipped.flat_map(|file| file.ancestors().skip(1)).collect();
    let mut copies: BTreeMap<&Path, Vec<&NewPath<'a>>> = BTreeMap::new();
    for item in new {
        for directory in item.path.ancestors() {
            if shared.contains_key(directory) {
                copies.entry(directory).or_default().push(item);
            }
            if of_project.contains(directory) {
                break;
            }
        }
    }
    let databases = copies.into_values().filter(|items| items.iter().any(|item| item.is_binary));
    databases.flatten().map(|item| item.path).collect()
}
