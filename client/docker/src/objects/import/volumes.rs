//! Creates the volumes that services mount, so that their existing data is found.

use crate::error::Result;
use crate::objects::import::{Import, Outcome};
use crate::objects::units::wire_labels;
use tonic::Code;
use weft_proto::spec::is_volume_name;
use weft_proto::wire;
use weft_proto::wire::mount::Kind;

const KIND: &str = "volume";

impl Import<'_> {
    /// Creates the volumes of a task. Volumes with templated names are skipped: they are created
    /// with their tasks.
    pub(super) async fn volumes(&mut self, task: &wire::TaskSpec) -> Result<()> {
        for mount in &task.mounts {
            let name = &mount.source;
            let is_known = self.done.iter().any(|done| done.kind == KIND && done.name == *name);
            if mount.kind() != Kind::Volume || !is_volume_name(name) || is_known {
                continue;
            }
            if self.has_volume(name).await? {
                self.record(KIND, name, Outcome::Same, String::new());
                continue;
            }
            let request = wire::CreateVolumeRequest {
                spec: Some(self.volume_spec(mount)),
                request_id: String::new(),
            };
            if !self.options.dry_run
                && let Err(status) = self.cluster.control().create_volume(request).await
            {
                self.reject(KIND, name, status.into())?;
                continue;
            }
            self.record(KIND, name, Outcome::Created, String::new());
        }
        Ok(())
    }

    async fn has_volume(&self, name: &str) -> Result<bool> {
        let request = wire::ListVolumesRequest { target: name.to_owned(), all: false, read: None };
        match self.cluster.control().list_volumes(request).await {
            Ok(found) => Ok(!found.into_inner().volumes.is_empty()),
            Err(status) if status.code() == Code::NotFound => Ok(false),
            Err(status) => Err(status.into()),
        }
    }

    /// Takes the driver and options from the mount, or else from the existing volume in Swarm.
    fn volume_spec(&self, mount: &wire::Mount) -> wire::VolumeSpec {
        let mut spec = wire::VolumeSpec {
            name: mount.source.clone(),
            driver: mount.driver.clone(),
            options: mount.driver_options.clone(),
            labels: mount.labels.clone(),
        };
        let created = self.swarm.volumes.iter().find(|known| known.name == spec.name);
        if let Some(created) = created.filter(|_| spec.driver.is_empty() && spec.options.is_empty())
        {
            spec.driver.clone_from(&created.driver);
            spec.options = wire_labels(&created.options);
            if spec.labels.is_empty() {
                spec.labels = wire_labels(&created.labels);
            }
        }
        spec
    }
}
