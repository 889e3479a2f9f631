//! Records the files that a merge has not put into a volume, so that the release can name them.

use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};
use std::{fs, io};
use weft_kernel::durable;
use weft_proto::TaskId;
use weft_proto::object::SkippedFiles;

/// Extension of the list beside the record of a tree.
const EXTENSION: &str = "skipped";
/// Files that are named for one reason. The managers store the report.
const MAX_REPORTED: usize = 100;

/// Paths in a volume.
#[derive(Debug, Default)]
pub(super) struct Skipped {
    /// Tasks have put something else there, or removed the directory.
    pub(super) kept: Vec<PathBuf>,
    /// They are data of the tree, and the volume had data already.
    pub(super) ignored: Vec<PathBuf>,
}

/// The stored form of [`SkippedFiles`].
#[derive(Serialize, Deserialize)]
struct Group {
    task: String,
    is_ignored: bool,
    paths: Vec<String>,
    more: usize,
}

impl Skipped {
    /// Replaces the list of the last merge of the tree whose record is `record`.
    pub(super) fn store(&self, record: &Path, task: TaskId) -> io::Result<()> {
        let group = |(paths, is_ignored): (&Vec<PathBuf>, bool)| Group {
            task: task.to_string(),
            is_ignored,
            paths: paths.iter().take(MAX_REPORTED).map(|it| it.display().to_string()).collect(),
            more: paths.len().saturating_sub(MAX_REPORTED),
        };
        let groups = [(&self.kept, false), (&self.ignored, true)].into_iter();
        let groups: Vec<Group> = groups.filter(|(paths, _)| !paths.is_empty()).map(group).collect();
        let file = record.with_extension(EXTENSION);
        if groups.is_empty() && !file.exists() {
            return Ok(());
        }
        durable::replace(&file, &serde_json::to_vec(&groups)?)
    }
}

/// Reads what the start of a task has skipped, from the directory with a volume's records.
pub(super) fn read(records: &Path, task: TaskId) -> Vec<SkippedFiles> {
    let entries = fs::read_dir(records).into_iter().flatten().flatten().map(|entry| entry.path());
    let mut lists: Vec<PathBuf> =
        entries.filter(|path| path.extension().is_some_and(|it| it == EXTENSION)).collect();
    lists.sort();
    lists
        .iter()
        .filter_map(|path| serde_json::from_slice::<Vec<Group>>(&fs::read(path).ok()?).ok())
        .flatten()
        .filter(|group| group.task == task.as_str())
        .map(|Group { is_ignored, paths, more, .. }| SkippedFiles {
            task,
            is_ignored,
            paths,
            more: more as u64,
        })
        .collect()
}
