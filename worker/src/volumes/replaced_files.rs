//! Finds the files that a program had changed, and that the start of a task has replaced.

use crate::volumes::NodeData;
use crate::volumes::survey::Survey;
use tokio::task::spawn_blocking;
use weft_desired::Desired;
use weft_proto::object::ReplacedFile;
use weft_proto::spec::BIND_PATH_LABEL;
use weft_runtime::VolumeStorage;
use weft_runtime::engine::replaced_files;

impl NodeData {
    /// Lists them for the tasks that the managers still know.
    pub(super) async fn replaced_files(
        &self,
        survey: &Survey,
        desired: &Desired,
    ) -> Vec<ReplacedFile> {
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
            return Vec::new();
        }
        let list = move || filled.iter().flat_map(|(id, data)| replaced_files(data, *id)).collect();
        spawn_blocking(list).await.unwrap_or_default()
    }
}
