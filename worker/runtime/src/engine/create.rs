//! Creates the container of a task: its image, its files, then the container itself.

use crate::engine::client::{Engine, EngineError, EngineState};
use crate::engine::container::{is_conflict, remove_container};
use crate::engine::image_pull::ImageDetails;
use crate::engine::task_entry::Entry;
use crate::engine::{ImageLaunch, Preparation, Shared, client, container_config, image_pull};
use crate::{RuntimeError, TaskLaunch, TaskObservation};
use bollard::models::ContainerCreateBody;
use bollard::query_parameters::CreateContainerOptionsBuilder;
use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::sync::Arc;
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};
use weft_proto::TaskId;
use weft_proto::spec::MountSource;

impl Shared {
    /// Creates the container of a task. A failure leaves nothing of the task behind, in particular
    /// no secrets.
    pub(super) async fn create(
        &self,
        engine: &Engine,
        launch: &TaskLaunch,
        container: &ImageLaunch,
    ) -> Result<Entry, RuntimeError> {
        let task = launch.id;
        let refused = |why| RuntimeError::Engine { task, why };
        let cancel = CancellationToken::new();
        let report_progress = |message| self.report_progress(task, &cancel, message);
        let image = || image_pull::ensure(engine, container, &report_progress);
        let facts =
            self.retry_while_disk_full(task, engine, &cancel, image).await.map_err(refused)?;
        self.pulled.note(&facts, (self.config.now)());
        create_directories(container).map_err(refused)?;
        let created = self.create_with(engine, launch, container, &facts, &cancel).await;
        if created.is_err()
            && let Err(error) = self.files.remove(task)
        {
            warn!(%task, %error, "cannot remove the files of a task without a container");
        }
        let created = created?;
        info!(%task, container = created, image = facts.name, "container created");
        Ok(Entry {
            container: created,
            launch: Some(Arc::new(launch.without_files())),
            health: Some(facts.health),
            observation: TaskObservation::Prepared,
        })
    }

    /// Writes the files of a task, and creates its container. Returns the container's ID.
    async fn create_with(
        &self,
        engine: &Engine,
        launch: &TaskLaunch,
        container: &ImageLaunch,
        facts: &ImageDetails,
        cancel: &CancellationToken,
    ) -> Result<String, RuntimeError> {
        let task = launch.id;
        let files = self.files.write(launch).map_err(|source| RuntimeError::Prepare {
            task,
            path: self.config.files_dir.clone(),
            source,
        })?;
        let node = &self.config.node;
        let mut body =
            container_config::create_body(launch, container, engine.kind, node, facts, &files);
        container_config::add_ulimits(&mut body, &engine.limits);
        if let Some(drivers) = volume_drivers(container) {
            self.report_progress(task, cancel, format!("waiting for volume driver {drivers}"));
        }
        let create = || create_container(engine, &container.name, &body);
        self.retry_while_disk_full(task, engine, cancel, create)
            .await
            .map_err(|why| RuntimeError::Engine { task, why })
    }

    /// Waits for the engine, unless the task is stopped meanwhile.
    pub(super) async fn engine_for(&self, task: TaskId) -> Result<Engine, EngineError> {
        let state = self.state.borrow().clone();
        if let EngineState::Ready(engine, _) = state {
            return Ok(engine);
        }
        let cancel = CancellationToken::new();
        self.report_progress(task, &cancel, "waiting for the container engine".to_owned());
        self.unless_stopped(task, &cancel, client::ready(&self.state)).await
    }

    /// Reports what a task is waiting for. From then on, `cancel` can stop it.
    pub(super) fn report_progress(
        &self,
        task: TaskId,
        cancel: &CancellationToken,
        message: String,
    ) {
        let preparation = Preparation { message, cancel: cancel.clone() };
        self.preparing.lock().insert(task, preparation);
        self.tasks.notify();
    }

    pub(super) async fn unless_stopped<T>(
        &self,
        task: TaskId,
        cancel: &CancellationToken,
        work: impl Future<Output = Result<T, EngineError>>,
    ) -> Result<T, EngineError> {
        let done = tokio::select! {
            biased;
            () = cancel.cancelled() => Err(EngineError::Refused("the task was stopped".to_owned())),
            done = work => done,
        };
        self.preparing.lock().remove(&task);
        done
    }
}

/// Creates a container, and returns its ID.
async fn create_container(
    engine: &Engine,
    name: &str,
    body: &ContainerCreateBody,
) -> Result<String, EngineError> {
    let options = CreateContainerOptionsBuilder::default().name(name).build();
    let create = || {
        let (options, body) = (options.clone(), body.clone());
        engine.docker.create_container(Some(options), body)
    };
    let failed = |error| EngineError::of(error, &engine.socket);
    let created = match create().await {
        // Left over from an earlier attempt whose response was lost.
        Err(error) if is_conflict(&error) => {
            remove_container(engine, name).await.map_err(failed)?;
            create().await
        }
        created => created,
    };
    Ok(created.map_err(failed)?.id)
}

/// Lists the plugin drivers of a task's volumes. The engine searches a long time for a driver that
/// is not installed, and does so for each volume in turn.
fn volume_drivers(container: &ImageLaunch) -> Option<String> {
    let names = container
        .mounts
        .iter()
        .filter_map(|mount| {
            let MountSource::Volume(volume) = &mount.source else {
                return None;
            };
            volume.driver.as_deref().filter(|driver| *driver != "local")
        })
        .collect::<BTreeSet<_>>()
        .into_iter()
        .collect::<Vec<_>>()
        .join(", ");
    (!names.is_empty()).then_some(names)
}

/// Creates missing host directories for bind mounts that request it, since not every engine does.
fn create_directories(container: &ImageLaunch) -> Result<(), EngineError> {
    for mount in &container.mounts {
        let MountSource::Bind(bind) = &mount.source else {
            continue;
        };
        if bind.create && !Path::new(&bind.path).exists() {
            fs::create_dir_all(&bind.path).map_err(|error| {
                let path = &bind.path;
                EngineError::Refused(format!("directory {path} cannot be created: {error}"))
            })?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::volume_drivers;
    use crate::engine::fake_engine::{FakeEngine, launch};
    use crate::fixture::task_id;
    use crate::{Runtime, TaskFile};
    use serde_json::json;
    use weft_proto::object::Data;
    use weft_proto::spec::{Mount, MountSource, VolumeSource};

    #[test]
    fn only_drivers_that_may_be_missing_are_waited_for() {
        let mut launch = launch(task_id(1));
        let container = launch.image.as_mut().unwrap();
        let volume = |driver: &str| Mount {
            target: "/data".to_owned(),
            read_only: false,
            source: MountSource::Volume(VolumeSource {
                driver: (!driver.is_empty()).then(|| driver.to_owned()),
                ..VolumeSource::default()
            }),
        };
        container.mounts = ["", "local"].map(volume).into();
        assert_eq!(volume_drivers(container), None);
        container.mounts = ["nfs", "", "glusterfs", "nfs"].map(volume).into();
        assert_eq!(volume_drivers(container).unwrap(), "glusterfs, nfs");
    }

    const CREATE: &str = "POST /containers/create";

    #[tokio::test]
    async fn a_rejected_container_leaves_no_secret_behind() {
        let mut engine = FakeEngine::new();
        engine.start();
        let runtime = engine.runtime();
        let mut launch = launch(task_id(1));
        launch.files = vec![TaskFile {
            target: "/run/secrets/pw".into(),
            uid: 0,
            gid: 0,
            mode: 0o400,
            data: Data::new(b"hunter2".to_vec()),
        }];
        let refusal = json!({ "message": "invalid mount config" });
        engine.respond(CREATE, 400, refusal);
        let error = runtime.prepare(launch.clone()).await.unwrap_err();
        assert!(error.to_string().contains("invalid mount config"), "{error}");
        assert_eq!(std::fs::read_dir(engine.files()).unwrap().count(), 0);
        assert!(runtime.observe().is_empty());

        engine.respond(CREATE, 201, json!({ "Id": "c1", "Warnings": [] }));
        runtime.prepare(launch).await.unwrap();
        assert_eq!(std::fs::read_dir(engine.files()).unwrap().count(), 1);
        assert!(!engine.calls().iter().any(|call| call.contains("/images/create")));
    }
}
