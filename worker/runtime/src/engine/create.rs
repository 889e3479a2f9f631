//! Creates the container of a task: its image, its files, then the container itself.

use crate::engine::client::{Engine, EngineError, EngineKind, EngineState, status};
use crate::engine::container::{NOT_FOUND, inspect, is_conflict, remove_container};
use crate::engine::container_files::label_for_selinux;
use crate::engine::image_files::ImageFiles;
use crate::engine::image_pull::ImageDetails;
use crate::engine::task_entry::Entry;
use crate::engine::{
    ImageLaunch, Preparation, Shared, client, container_config, docker_socket, file_trees,
    image_pull, log_limits, new_volumes, preflight, secret_variables,
};
use crate::{RuntimeError, TaskLaunch, TaskObservation};
use bollard::errors::Error;
use bollard::models::ContainerCreateBody;
use bollard::query_parameters::CreateContainerOptionsBuilder;
use std::collections::BTreeSet;
use std::sync::Arc;
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};
use weft_proto::TaskId;
use weft_proto::spec::MountSource;

/// Number of times that an image is pulled for a task. It can be pruned until a container uses it.
const PULL_ATTEMPTS: u32 = 3;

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
        let cannot_start = |why| RuntimeError::CannotStart { task, why };
        let api = &self.config.api_socket;
        let container = &docker_socket::redirect(container, engine.kind, &engine.socket, api)
            .map_err(cannot_start)?;
        let mounted = self.files.trees(task).mounted(launch, container);
        engine.info.check(&mounted).map_err(cannot_start)?;
        preflight::check_node(container).map_err(cannot_start)?;
        for _ in 0..PULL_ATTEMPTS {
            if let Some(entry) = self.pull_and_create(engine, launch, container).await? {
                return Ok(entry);
            }
        }
        Err(cannot_start(format!(
            "image {} is removed from this node as soon as it is pulled: check what prunes images \
             there",
            container.image.reference
        )))
    }

    /// Returns `None` if the image was removed in between.
    async fn pull_and_create(
        &self,
        engine: &Engine,
        launch: &TaskLaunch,
        container: &ImageLaunch,
    ) -> Result<Option<Entry>, RuntimeError> {
        let task = launch.id;
        let refused = |why| RuntimeError::Engine { task, why };
        let cancel = CancellationToken::new();
        let report_progress = |message| self.report_progress(task, &cancel, message);
        let image = || image_pull::ensure(self, engine, task, container, &report_progress);
        let facts =
            self.retry_while_disk_full(task, engine, &cancel, image).await.map_err(refused)?;
        self.pulled.note(&facts, (self.config.now)());
        if let Some(service) = container.service.filter(|_| container.image.confined) {
            self.pulled.grant(&facts, service, (self.config.now)());
        }
        if let Some(why) = container.data_check.as_ref().and_then(|it| it.refusal(&facts.volumes)) {
            return Err(RuntimeError::CannotStart { task, why });
        }
        let created = self.create_with(engine, launch, container, &facts, &cancel).await;
        self.files.forbid_start(task);
        if !matches!(created, Ok(Some(_)))
            && let Err(error) = self.files.remove(task)
        {
            warn!(%task, %error, "cannot remove the files of a task without a container");
        }
        let masked = |error| secret_variables::mask_error(error, &launch.variables);
        let Some(created) = created.map_err(masked)? else {
            return Ok(None);
        };
        info!(%task, container = created, image = facts.name, "container created");
        Ok(Some(Entry {
            container: created,
            launch: Some(Arc::new(launch.without_files())),
            health: Some(facts.health),
            image_port: facts.port,
            observation: TaskObservation::Prepared,
            outcome: None,
            stopper: None,
        }))
    }

    /// Writes the files of a task, and creates its container. Returns the container's ID, or
    /// `None` if the image is gone.
    async fn create_with(
        &self,
        engine: &Engine,
        launch: &TaskLaunch,
        container: &ImageLaunch,
        facts: &ImageDetails,
        cancel: &CancellationToken,
    ) -> Result<Option<String>, RuntimeError> {
        let task = launch.id;
        let refused = |why| RuntimeError::Engine { task, why };
        let guard = container_config::start_guard(launch, &engine.info, &self.config.program);
        let files = self.files.write(launch, guard).map_err(|source| RuntimeError::Prepare {
            task,
            path: self.config.files_dir.clone(),
            source,
        })?;
        if engine.info.selinux
            && let Err(error) = label_for_selinux(&files)
        {
            warn!(%task, %error, "cannot label the files of a container for SELinux");
        }
        let mounted = file_trees::prepare(self, engine, launch, container, facts).await?;
        let (kind, node) = (engine.kind, &self.config.node);
        let mut body =
            container_config::create_body(launch, &mounted, kind, guard, node, facts, &files);
        secret_variables::expand(&mut body, launch)
            .map_err(|error| RuntimeError::CannotStart { task, why: error.to_string() })?;
        container_config::add_ulimits(&mut body, &engine.limits);
        // A client's bytes are no log: they may be a dump of any size.
        let no_log = launch.attached.map(|_| log_limits::no_log());
        let log_driver = no_log.as_ref().or(container.options.log_driver.as_ref());
        let host = body.host_config.get_or_insert_default();
        let renamed = |(name, value)| (engine.info.sysctl_name(name), value);
        host.sysctls = host.sysctls.take().map(|all| all.into_iter().map(renamed).collect());
        host.log_config = Some(log_limits::config(log_driver, &engine.info, &engine.log_options));
        if let Some(drivers) = volume_drivers(container) {
            self.report_progress(task, cancel, format!("waiting for volume driver {drivers}"));
        }
        let create = || async {
            if kind == EngineKind::Podman {
                new_volumes::create_configured(engine, container).await?;
            }
            match create_container(engine, &container.name, &body).await {
                Err(error) if is_missing_image(&error) => Ok(None),
                created => created.map(Some).map_err(|e| EngineError::of(e, &engine.socket)),
            }
        };
        let created =
            self.retry_while_disk_full(task, engine, cancel, create).await.map_err(refused)?;
        if let Some(id) = &created
            && let Err(why) = self.finish(engine, launch, container, facts, &body, id).await
        {
            if let Err(error) = remove_container(engine, id).await {
                warn!(%task, %error, "cannot remove a container that cannot start");
            }
            return Err(RuntimeError::CannotStart { task, why });
        }
        Ok(created)
    }

    /// Does what depends on the files of the image: checks that the container can start, and gives
    /// new volumes to its user.
    async fn finish(
        &self,
        engine: &Engine,
        launch: &TaskLaunch,
        container: &ImageLaunch,
        facts: &ImageDetails,
        asked: &ContainerCreateBody,
        id: &str,
    ) -> Result<(), String> {
        let Ok(Some(found)) = inspect(engine, id).await else {
            // Its start will report that.
            return Ok(());
        };
        if let Some((asked, given)) = asked.host_config.as_ref().zip(found.host_config.as_ref()) {
            container_config::check_limits(asked, given)?;
        }
        let mut files = ImageFiles::new(self, engine, &container.name, facts);
        let mut done = Ok(());
        if launch.preflight
            && let Some(config) = &found.config
        {
            done = preflight::check_image(launch, container, facts, config, &mut files).await;
        }
        if done.is_ok() && engine.kind == EngineKind::Docker {
            done = new_volumes::give_to_user(engine, &found, &mut files).await;
        }
        files.close().await;
        done
    }

    /// Waits for the engine, unless the task is stopped meanwhile.
    pub(super) async fn engine_for(&self, task: TaskId) -> Result<Engine, EngineError> {
        let state = self.state.borrow().clone();
        if !state.is_pending()
            && let EngineState::Ready(engine, _) = state
        {
            return Ok(engine);
        }
        let cancel = CancellationToken::new();
        self.report_progress(task, &cancel, "waiting for the container engine".to_owned());
        self.unless_stopped(task, &cancel, client::configured(&self.state)).await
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
pub(super) async fn create_container(
    engine: &Engine,
    name: &str,
    body: &ContainerCreateBody,
) -> Result<String, Error> {
    let options = CreateContainerOptionsBuilder::default().name(name).build();
    let create = || {
        let (options, body) = (options.clone(), body.clone());
        engine.docker.create_container(Some(options), body)
    };
    let created = match create().await {
        // Left over from an earlier attempt whose response was lost.
        Err(error) if is_conflict(&error) => {
            remove_container(engine, name).await?;
            create().await
        }
        created => created,
    };
    let created = created?;
    for warning in created.warnings {
        warn!(container = name, warning, "the container engine changed or ignored an option");
    }
    Ok(created.id)
}

/// Docker also responds with this status code if a volume driver is missing.
fn is_missing_image(error: &Error) -> bool {
    let text = error.to_string().to_lowercase();
    status(error) == Some(NOT_FOUND)
        && ["no such image", "image not known"].iter().any(|words| text.contains(words))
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
    async fn an_image_that_is_pruned_before_its_container_exists_is_fetched_again() {
        let mut engine = FakeEngine::new();
        engine.respond_once(CREATE, 404, json!({ "message": "No such image: site:1" }));
        engine.respond(CREATE, 201, json!({ "Id": "c1", "Warnings": [] }));
        engine.start();
        engine.runtime().prepare(launch(task_id(1))).await.unwrap();
        let lookups = engine.calls().into_iter().filter(|call| call.contains("/images/site:1"));
        assert_eq!(lookups.count(), 2);
    }

    #[tokio::test]
    async fn a_container_follows_the_nodes_resolvers_until_it_writes_its_own() {
        let mut engine = FakeEngine::new();
        engine.respond(CREATE, 201, json!({ "Id": "c1", "Warnings": [] }));
        engine.start();
        let (runtime, task) = (engine.runtime(), task_id(1));
        let path = engine.files().join(task.to_string()).join("resolv.conf");
        let with = |text: &str| crate::TaskLaunch { resolv_conf: text.to_owned(), ..launch(task) };
        runtime.prepare(with("search first.test\n")).await.unwrap();
        // A mount shows the file that was there at the start.
        let mounted = engine.files().join("mounted");
        std::fs::hard_link(&path, &mounted).unwrap();
        let read = || std::fs::read_to_string(&mounted).unwrap();

        runtime.prepare(with("search b.test\n")).await.unwrap();
        assert_eq!(read(), "search b.test\n");
        runtime.update_resolv_conf(task, "search third.test\n").await.unwrap();
        assert_eq!(read(), "search third.test\n");

        let own = "search third.test\nnameserver 10.8.0.1\n";
        std::fs::write(&mounted, own).unwrap();
        runtime.update_resolv_conf(task, "search d.test\n").await.unwrap();
        assert_eq!(read(), own);
    }

    #[tokio::test]
    async fn a_replacement_whose_command_is_not_in_its_image_is_not_prepared() {
        let mut engine = FakeEngine::new();
        engine.respond(CREATE, 201, json!({ "Id": "c1", "Warnings": [] }));
        engine.respond("GET /containers/c1/json", 200, json!({ "Config": {} }));
        engine.start();
        let runtime = engine.runtime();
        let mut launch = launch(task_id(1));
        (launch.command, launch.preflight) = (vec!["ngnix".to_owned()], true);
        let error = runtime.prepare(launch.clone()).await.unwrap_err();
        assert_eq!(error.to_string(), "command \"ngnix\" not found in image site:1");
        let removals = engine.calls().into_iter().filter(|call| call.starts_with("DELETE"));
        assert_eq!(removals.count(), 2, "the task's container and the temporary one");
        assert!(runtime.observe().is_empty());

        // Podman reports a link into a mount as missing.
        let source = MountSource::Volume(VolumeSource::default());
        let mount = Mount { target: "/opt".to_owned(), read_only: false, source };
        launch.image.as_mut().unwrap().mounts = vec![mount];
        runtime.prepare(launch).await.unwrap();
    }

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
