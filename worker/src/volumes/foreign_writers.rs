//! Keeps a task off data that another container still writes to, as its predecessor under Docker
//! Compose does.

use crate::volumes::NodeData;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::timeout;
use weft_proto::object::Task;
use weft_proto::reason::TaskMessage;
use weft_proto::spec::{DataSource, IGNORE_DATA_LABEL};
use weft_runtime::ForeignWriter;

/// Time after which the engine is asked again.
const TIMEOUT: Duration = Duration::from_secs(10);

impl NodeData {
    /// Returns why a task has to wait for such a container, if it does.
    ///
    /// # Errors
    /// The engine cannot tell.
    pub(super) async fn foreign_writer(&self, task: &Task) -> Result<Option<TaskMessage>, String> {
        let mounts = task.data_mounts(Some((self.node, &self.hostname))).into_iter();
        let written: BTreeSet<DataSource> =
            mounts.filter(|mount| mount.writable).map(|mount| mount.source).collect();
        if task.spec.image.is_none() || written.is_empty() {
            return Ok(None);
        }
        let found = timeout(TIMEOUT, self.runtime.foreign_writer(&written)).await;
        let found = found.map_err(|_| "waiting for the container engine".to_owned())??;
        Ok(found.map(|writer| self.wait_for(&writer)))
    }

    fn wait_for(&self, writer: &ForeignWriter) -> TaskMessage {
        let ForeignWriter { container, compose_project, source } = writer;
        // A container that is only stopped may start again with the machine.
        let command = match compose_project {
            Some(project) => format!("docker compose -p {project} down"),
            None => format!("docker stop {container}"),
        };
        TaskMessage::waiting_for_data(&format!(
            "container {container} still writes to {}; run `{command}` on {}, or list the mount in \
             {IGNORE_DATA_LABEL} if both are meant to write there",
            source.describe(),
            self.hostname
        ))
    }
}
