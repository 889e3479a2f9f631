//! Finds the files that the start of a task has replaced although a program had changed them, and
//! those that it has skipped.

use crate::volumes::NodeData;
use crate::volumes::survey::Survey;
use tokio::task::spawn_blocking;
use weft_desired::Desired;
use weft_proto::object::FileConflicts;
use weft_proto::spec::BIND_PATH_LABEL;
use weft_runtime::VolumeStorage;
use weft_runtime::engine::{SavedFiles, file_conflicts};

impl NodeData {
    /// Lists them for the tasks that the managers still know.
    pub(super) async fn file_conflicts(&self, survey: &Survey, desired: &Desired) -> FileConflicts {
        let mut filled = Vec::new();
        for task in desired.tasks.values() {
            for (name, mount) in task.volumes(Some((self.node, &self.hostname))) {
                if mount.labels.contains_key(BIND_PATH_LABEL)
                    && let Some(VolumeStorage::Directory(data)) = survey.storage(&name)
                {
                    filled.push((task.id, data.clone()));
                }
            }
        }
        filled.sort();
        filled.dedup();
        if filled.is_empty() {
            return FileConflicts::default();
        }
        // The volumes of process tasks are in the state directory.
        let saved = SavedFiles::in_state_dir(self.dir.parent().unwrap_or(&self.dir));
        let list = move || {
            let mut all = FileConflicts::default();
            for (task, data) in filled {
                let found = file_conflicts(&saved, &data, task);
                all.replaced.extend(found.replaced);
                all.skipped.extend(found.skipped);
            }
            all
        };
        spawn_blocking(list).await.unwrap_or_default()
    }
}
