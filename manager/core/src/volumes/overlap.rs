//! Decides whether a replacement may start while its predecessor still writes to their data. The node
//! looks at the disk once more before it starts the task, and reports it if it has to refuse.

use crate::store::State;
use crate::volumes::written_sources;
use std::fmt;
use weft_proto::NodeId;
use weft_proto::object::{StoredFiles, Task};
use weft_proto::spec::{DataSource, FileRef, OVERLAP_DATA_LABEL};

/// Data for which a task has to stop before its replacement starts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OverlapObstacle {
    /// Where it is.
    pub source: DataSource,
    /// What its node has found there; `None` if it has not looked, or the tasks have different nodes.
    pub files: Option<StoredFiles>,
    /// The start of the replacement deploys other files into it. The old task would keep those if the
    /// update failed.
    pub gets_files: bool,
}

impl fmt::Display for OverlapObstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "only one task at a time may use {}, ", self.source.describe())?;
        if self.gets_files {
            return f.write_str("in which this update changes the deployed files");
        }
        match &self.files {
            None | Some(StoredFiles::Uploads) => {
                return f.write_str("which is not known to hold only uploads");
            }
            Some(StoredFiles::Database(path)) => {
                return write!(f, "whose file {path:?} belongs to a database, or is locked");
            }
            Some(StoredFiles::Nothing) => f.write_str("which has no uploads yet")?,
            Some(StoredFiles::TooMany) => f.write_str("which has too many files to check")?,
            Some(StoredFiles::Other(path)) => {
                write!(f, "whose file {path:?} may hold the program's state")?;
            }
        }
        write!(
            f,
            "; if two versions of the program may write there at once, list the target in the \
             container label {OVERLAP_DATA_LABEL}"
        )
    }
}

/// Returns data that keeps a task and its replacement from running at the same time.
pub fn overlap_obstacle(state: &State, old: &Task, new: &Task) -> Option<OverlapObstacle> {
    let node = old.node.filter(|id| new.node.is_none_or(|other| other == *id));
    let node = node.and_then(|id| state.node(id));
    let mut sources = written_sources(state, old).into_iter().chain(written_sources(state, new));
    sources.find_map(|source| {
        let files = node.and_then(|node| node.description.data.stored_files.get(&source));
        let may_overlap = node.zip(files).is_some_and(|(node, files)| {
            new.may_overlap_on(&source, files, (node.id, node.description.hostname.as_str()))
        });
        let gets_files = deployed_trees(old, &source) != deployed_trees(new, &source);
        let is_obstacle = !may_overlap || gets_files;
        is_obstacle.then(|| OverlapObstacle { source, files: files.cloned(), gets_files })
    })
}

/// Lists the trees with content that the start of a task merges into a source.
fn deployed_trees<'a>(task: &'a Task, source: &DataSource) -> Vec<&'a FileRef> {
    if !task.spec.deploys_files_to(source) {
        return Vec::new();
    }
    let mounts = task.data_mounts(None);
    let is_there =
        |file: &FileRef| mounts.iter().any(|it| it.source == *source && it.target == file.target);
    task.spec.files.iter().filter(|file| file.is_tree() && is_there(file)).collect()
}

/// Returns the node of a predecessor that goes on writing to the data of a task until that runs. Another
/// node may have files at the same path, but would miss those writes.
pub(super) fn writing_predecessor(state: &State, task: &Task) -> Option<NodeId> {
    if task.replaces.is_some() || task.node.is_some() || task.iteration != 0 {
        return None;
    }
    let own = written_sources(state, task);
    if own.is_empty() {
        return None;
    }
    let mut others = state.tasks_of_service(task.service);
    let predecessor = others.find(|old| {
        old.slot == task.slot
            && old.is_wanted()
            && old.may_have_run()
            && old.spec != task.spec
            && written_sources(state, old).iter().any(|source| own.contains(source))
    });
    predecessor?.node
}
