//! Implements the task runtime on top of a container engine: Docker or Podman.
//!
//! The containers are ordinary ones, so the engine's own tools can list and access them. Only their
//! network belongs to the cluster. It exists before the container does, and the container joins it
//! through [`oci`] (Docker) or by its path (Podman).
//!
//! ```text
//! daemon --create, start--> engine --weft oci-runtime--> runc --> the task
//!        <--list, events--
//! ```

mod access;
mod attach;
pub(crate) mod attached;
mod cdi;
mod client;
mod cluster_images;
mod container;
mod container_config;
mod container_files;
mod containerd_root;
mod create;
mod daemon_json;
mod data_dirs;
mod dead_socket_stop;
mod disk_space;
mod docker_setup;
mod docker_socket;
#[cfg(test)]
mod fake_engine;
mod file_trees;
mod foreign_writers;
mod health_check;
mod holds;
mod image_files;
mod image_gc;
mod image_inspect;
mod image_pull;
#[cfg(test)]
mod image_pull_tests;
mod info;
mod launch;
mod log_chunks;
mod log_limits;
mod logs;
mod missing_bind_sources;
mod needed_images;
mod new_volumes;
pub mod oci;
mod oom;
pub(crate) mod output;
mod preflight;
mod pulled_images;
pub mod registry;
mod secret_variables;
mod standalone;
mod state;
mod stop_events;
mod support;
mod task_entry;
mod volume;
mod watch;
mod watchdog;

pub use crate::engine::needed_images::{ImageAnswer, ImageLink, ImageQuestion};
pub use client::{Engine, EngineChoice, EngineError, EngineKind};
pub use cluster_images::{BlobData, ClusterImages};
pub use disk_space::DiskSpace;
pub use file_trees::{SavedFiles, file_conflicts, has_only_deployed_files};
pub use image_gc::ImageLimits;
pub use launch::ImageLaunch;
pub use support::ImageSupport;

use crate::cgroup::{ContainerGroups, Usage};
use crate::engine::client::EngineState;
use crate::engine::container::{kill, remove_container, start_container, stop_signal};
use crate::engine::container_files::TaskFiles;
use crate::engine::data_dirs::DataDirs;
use crate::engine::docker_setup::SetupRecord;
use crate::engine::health_check::CheckError;
use crate::engine::holds::Holds;
use crate::engine::pulled_images::PulledImages;
use crate::engine::registry::pull_backoff::Pauses;
use crate::engine::registry::{Failure, RegistryConfig};
use crate::engine::task_entry::{Entry, Stopper};
use crate::log::LogRotation;
use crate::process::{held_listeners, open_ports, own_listeners};
use crate::shim::Clock;
use crate::task_table::{TaskEntry, TaskTable};
use crate::{
    Exit, ExitReason, Hold, LogLines, LogQuery, Port, Runtime, RuntimeError, StopPolicy,
    TaskAccess, TaskLaunch, TaskObservation, VolumeStorage,
};
use async_trait::async_trait;
use bollard::errors::Error;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch as channel;
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tracing::warn;
use weft_proto::TaskId;
use weft_proto::finding::Finding;
use weft_proto::login::Credentials;
use weft_proto::metrics::OpenCount;
use weft_proto::object::{ContainerId, ContainerStatus, ForeignWriter};
use weft_proto::spec::{DataSource, Digest, HealthCheck, ImageRef};

/// Name of the runtime in Docker's configuration.
pub const RUNTIME: &str = "weft";

/// The file with the engine's directories, next to [`EngineConfig::record`].
const DATA_DIRS: &str = "engine-dirs.json";
/// The file with the containers that were stopped through Weft's socket, in the same place.
const HOLDS: &str = "stopped-containers.json";

/// Timeout for the engine to report the exit of a killed container.
const KILL_TIMEOUT: Duration = Duration::from_secs(10);

/// The configuration of an engine runtime.
#[derive(Clone, Debug)]
pub struct EngineConfig {
    /// Engine to use.
    pub choice: EngineChoice,
    /// Weft's own Docker socket, which tasks get in place of the engine's.
    pub api_socket: PathBuf,
    /// Directory for the files provided to containers. They include secrets, so it is on a tmpfs.
    pub files_dir: PathBuf,
    /// File that records the changes to the engine's configuration.
    pub record: PathBuf,
    /// File that records which images were pulled for tasks.
    pub images: PathBuf,
    /// ID of this node: several may share an engine.
    pub node: String,
    /// Path of `weft`, which the engine starts as its runtime.
    pub program: PathBuf,
    /// When to remove unused images.
    pub image_limits: ImageLimits,
    /// Access to registries besides the engine.
    pub registries: RegistryConfig,
    /// Provides the time.
    pub now: Clock,
    /// Provides the space on the file system that contains a directory.
    pub disk_space: fn(&Path) -> Option<DiskSpace>,
}

/// Runs tasks in containers. Dropping it leaves them running; opening it again adopts them.
#[derive(Debug)]
pub struct EngineRuntime {
    shared: Arc<Shared>,
    /// Aborted when the runtime is dropped.
    _watcher: JoinSet<()>,
}

#[derive(Debug)]
struct Shared {
    config: EngineConfig,
    files: TaskFiles,
    record: SetupRecord,
    tasks: TaskTable<Entry>,
    pulled: PulledImages,
    data_dirs: DataDirs,
    holds: Holds,
    pauses: Mutex<Pauses>,
    images: ImageLink,
    pull_turns: cluster_images::PullTurns,
    incomplete_images: image_inspect::IncompleteImages,
    /// Held during image garbage collection, so that only one query to the managers is pending.
    collecting: tokio::sync::Mutex<()>,
    state: channel::Sender<EngineState>,
    support: channel::Sender<ImageSupport>,
    preparing: Mutex<BTreeMap<TaskId, Preparation>>,
    /// Number of tasks that wait for disk space.
    waiting_for_space: OpenCount,
    /// Tasks whose processes have exited without a report from the engine.
    vanished: Mutex<BTreeSet<TaskId>>,
}

/// A task that waits for its image, its engine or for disk space.
#[derive(Clone, Debug)]
struct Preparation {
    message: String,
    cancel: CancellationToken,
}

impl EngineRuntime {
    /// Reads what is known of the tasks, and looks for the engine in the background. Must be called
    /// in a tokio runtime.
    ///
    /// # Errors
    /// The directory for files cannot be used.
    pub fn open(config: EngineConfig) -> std::io::Result<Self> {
        let files = TaskFiles::open(config.files_dir.clone())?;
        let record = SetupRecord::at(config.record.clone());
        let shared = Arc::new(Shared {
            files,
            tasks: TaskTable::new(),
            pulled: PulledImages::open(config.images.clone()),
            data_dirs: DataDirs::open(config.record.with_file_name(DATA_DIRS)),
            holds: Holds::open(config.record.with_file_name(HOLDS)),
            pauses: Mutex::default(),
            images: ImageLink::default(),
            pull_turns: cluster_images::PullTurns::default(),
            incomplete_images: Mutex::default(),
            collecting: tokio::sync::Mutex::default(),
            state: channel::Sender::default(),
            // A node whose engine is only restarting still counts as able to run images.
            support: channel::Sender::new(ImageSupport {
                usable: record.exists(),
                note: String::new(),
                // A first description without them would stop the tasks of global services.
                gpus: cdi::current(),
                conditions: BTreeSet::new(),
            }),
            record,
            preparing: Mutex::default(),
            waiting_for_space: OpenCount::default(),
            vanished: Mutex::default(),
            config,
        });
        shared.adopt();
        let mut watcher = JoinSet::new();
        watcher.spawn(watch::follow(Arc::clone(&shared)));
        watcher.spawn(watchdog::follow(Arc::clone(&shared)));
        watcher.spawn(cdi::follow(Arc::clone(&shared)));
        watcher.spawn(image_gc::collect_periodically(Arc::clone(&shared)));
        watcher.spawn(file_trees::collect_packs(Arc::clone(&shared)));
        watcher.spawn(file_trees::expire_saved_files(Arc::clone(&shared)));
        Ok(Self { shared, _watcher: watcher })
    }

    /// Whether this node runs container images.
    pub fn support(&self) -> channel::Receiver<ImageSupport> {
        self.shared.support.subscribe()
    }

    /// Returns the channel for querying the managers about images that services may still need.
    pub fn image_link(&self) -> ImageLink {
        self.shared.images.clone()
    }

    /// Queries an image's registry for its current digest and supported architectures. Returns
    /// `None` if there is no engine to send the query through.
    pub async fn query_registry(
        &self,
        image: &ImageRef,
        login: Option<Credentials>,
    ) -> Option<Result<(Digest, Vec<String>), Failure>> {
        Some(image_pull::query_registry(&self.docker()?, image, login).await)
    }

    /// Returns the socket of the engine if that is Docker, and usable.
    pub fn docker_socket(&self) -> Option<PathBuf> {
        self.docker().map(|engine| engine.socket)
    }

    fn docker(&self) -> Option<Engine> {
        match &*self.shared.state.borrow() {
            EngineState::Ready(engine, _) if engine.kind == EngineKind::Docker => {
                Some(engine.clone())
            }
            EngineState::Ready(..) | EngineState::Unknown | EngineState::Unusable(_) => None,
        }
    }

    /// Reports whether images can run here, for `weft doctor`.
    pub fn finding(&self) -> Finding {
        support::diagnose(&self.shared.state.borrow())
    }

    /// Removes Weft's entries from the engine's configuration when the node leaves its cluster.
    ///
    /// # Errors
    /// The configuration cannot be changed.
    pub async fn undo_setup(&self) -> Result<(), EngineError> {
        if let Ok(engine) = client::ready(&self.shared.state).await {
            standalone::check_runtime_unused(&engine).await?;
        }
        docker_setup::undo(&self.shared.record).await
    }

    async fn engine(&self, task: TaskId) -> Result<Engine, RuntimeError> {
        client::ready(&self.shared.state).await.map_err(|why| RuntimeError::Engine { task, why })
    }
}

impl Shared {
    /// Registers the tasks that an earlier daemon prepared, with their last recorded states.
    fn adopt(&self) {
        for task in self.files.tasks() {
            self.files.forbid_start(task);
            let Some((launch, container)) = self.files.launch(task).and_then(|launch| {
                let name = launch.image.as_ref()?.name.clone();
                Some((launch, name))
            }) else {
                continue;
            };
            let observation = match self.files.running(task) {
                Some(record) => {
                    TaskObservation::Running { pid: record.pid, started_at: record.started_at }
                }
                None => TaskObservation::Prepared,
            };
            let entry = Entry {
                container,
                launch: Some(Arc::new(launch)),
                health: None,
                image_port: None,
                observation,
                outcome: None,
                stopper: None,
            };
            self.tasks.insert(task, entry);
        }
    }

    /// Sets the state of the engine, and publishes whether the node can run images.
    fn set_state(&self, state: EngineState) {
        if let Some(support) = ImageSupport::of(&state) {
            self.support.send_if_modified(|known| {
                let support = ImageSupport {
                    gpus: known.gpus.clone(),
                    conditions: known.conditions.clone(),
                    ..support
                };
                let changed = *known != support;
                *known = support;
                changed
            });
        }
        self.state.send_replace(state);
    }

    /// Sets the state of a task, and removes its secrets if it has exited.
    fn set(&self, task: TaskId, seen: TaskObservation) {
        if seen.exit().is_some()
            && let Err(error) = self.files.remove_secrets(task)
        {
            warn!(%task, %error, "cannot remove the secrets of an exited task");
        }
        self.tasks.set(task, self.masked(task, seen));
    }

    fn failed(&self, task: TaskId, engine: &Engine, error: Error) -> RuntimeError {
        let why = EngineError::of(error, &engine.socket);
        RuntimeError::Engine { task, why }
    }

    fn not_started(&self, why: String) -> TaskObservation {
        TaskObservation::Exited(Exit {
            reason: ExitReason::NotStarted(why),
            oom_killed: false,
            at: (self.config.now)(),
        })
    }
}

#[async_trait]
impl Runtime for EngineRuntime {
    async fn prepare(&self, launch: TaskLaunch) -> Result<(), RuntimeError> {
        let (task, shared) = (launch.id, &self.shared);
        launch.check().map_err(|source| RuntimeError::Launch { task, source })?;
        let Some(container) = launch.image.as_deref() else {
            return Err(RuntimeError::UnknownTask(task));
        };
        if let Ok(entry) = shared.tasks.get(task) {
            let (next, is_prepared) =
                (launch.without_files(), entry.observation == TaskObservation::Prepared);
            return match entry.launch {
                Some(known) if *known == next => Ok(()),
                Some(known) if is_prepared && known.is_same_but_for_etc_files(&next) => {
                    shared.files.replace_etc_files(&known, &next).map_err(|source| {
                        RuntimeError::Prepare { task, path: shared.files.dir(task), source }
                    })?;
                    shared.tasks.with_entry(task, |entry| entry.launch = Some(Arc::new(next)))
                }
                Some(_) | None => Err(RuntimeError::Conflict(task)),
            };
        }
        let engine =
            shared.engine_for(task).await.map_err(|why| RuntimeError::Engine { task, why })?;
        let entry = shared.create(&engine, &launch, container).await?;
        shared.tasks.insert(task, entry);
        Ok(())
    }

    async fn update_resolv_conf(&self, task: TaskId, text: &str) -> Result<(), RuntimeError> {
        let Shared { tasks, files, .. } = &*self.shared;
        let last = tasks.with_entry(task, |entry| entry.launch.clone())?;
        let Some(last) = last.filter(|last| last.resolv_conf != text) else { return Ok(()) };
        let next = TaskLaunch { resolv_conf: text.to_owned(), ..TaskLaunch::clone(&last) };
        let replaced = files.replace_etc_files(&last, &next);
        replaced.map_err(|source| RuntimeError::ResolvConf { task, source })?;
        tasks.with_entry(task, |entry| entry.launch = Some(Arc::new(next)))
    }

    async fn start(&self, task: TaskId) -> Result<TaskObservation, RuntimeError> {
        let shared = &self.shared;
        let client = Mutex::new(shared.tasks.wait_for_client(task).await?);
        // It may have been stopped once more while its start waited for its data.
        let is_held = shared.hold_of(task).and_then(Hold::until).is_some();
        if !is_held && shared.tasks.begin_start(task)? {
            let container = shared.tasks.get(task)?.container;
            let seen = match self.engine(task).await {
                Ok(engine) => {
                    let cancel = CancellationToken::new();
                    let start = || start_container(shared, &engine, task, &container, &client);
                    shared
                        .retry_while_disk_full(task, &engine, &cancel, start)
                        .await
                        .map_err(|why| RuntimeError::Engine { task, why })
                }
                Err(error) => Err(error),
            };
            match seen {
                // It has run before, and a new container may well start.
                Ok(TaskObservation::Exited(Exit { reason: ExitReason::NotStarted(_), .. }))
                    if shared.holds.stopped_run(task).is_some() =>
                {
                    warn!(%task, "a stopped container does not start again; ending its task");
                    shared.set(task, TaskObservation::Exited(shared.stopped()));
                }
                Ok(seen) => shared.set(task, seen),
                Err(error) => {
                    shared.tasks.set(task, TaskObservation::Prepared);
                    return Err(error);
                }
            }
        }
        let started = |seen: &TaskObservation| *seen != TaskObservation::Starting;
        shared.tasks.wait(task, started).await
    }

    async fn stop(
        &self,
        task: TaskId,
        policy: StopPolicy,
    ) -> Result<TaskObservation, RuntimeError> {
        let shared = &self.shared;
        shared.tasks.clients.stopping(task, &shared.keeper(task));
        if let Some(preparation) = shared.preparing.lock().remove(&task) {
            preparation.cancel.cancel();
            return Ok(shared.not_started("it was stopped before it started".to_owned()));
        }
        let was_stopped = shared.holds.forget(task);
        shared.tasks.set_stopper(task, Stopper::Cluster);
        let entry = shared.tasks.get(task)?;
        match entry.observation {
            TaskObservation::Exited(_) => return Ok(entry.observation),
            TaskObservation::Prepared if was_stopped => {
                shared.set(task, TaskObservation::Exited(shared.stopped()));
                return Ok(shared.tasks.get(task)?.observation);
            }
            TaskObservation::Prepared => {
                let why = "it was stopped before it started".to_owned();
                shared.set(task, shared.not_started(why));
                return Ok(shared.tasks.get(task)?.observation);
            }
            TaskObservation::Starting | TaskObservation::Running { .. } => {}
        }
        let engine = self.engine(task).await?;
        let ended = |seen: &TaskObservation| seen.exit().is_some();
        let failed = |error| shared.failed(task, &engine, error);
        let signal = stop_signal(&engine, &entry.container, policy).await.map_err(failed)?;
        kill(&engine, &entry.container, &signal).await.map_err(failed)?;
        if let Ok(seen) = timeout(policy.grace, shared.tasks.wait(task, ended)).await {
            return seen;
        }
        kill(&engine, &entry.container, "SIGKILL").await.map_err(failed)?;
        match timeout(KILL_TIMEOUT, shared.tasks.wait(task, ended)).await {
            Ok(seen) => seen,
            Err(_) => Err(RuntimeError::Unkillable { task, waited_s: KILL_TIMEOUT.as_secs() }),
        }
    }

    async fn remove(&self, task: TaskId) -> Result<(), RuntimeError> {
        let shared = &self.shared;
        if let Ok(entry) = shared.tasks.get(task) {
            match self.engine(task).await {
                Ok(engine) => remove_container(&engine, &entry.container)
                    .await
                    .map_err(|error| shared.failed(task, &engine, error))?,
                Err(error) if entry.observation.exit().is_none() => return Err(error),
                // Its engine is gone. If that comes back, the container is rediscovered and
                // removed.
                Err(_) => {}
            }
        }
        shared.files.remove(task).map_err(|source| RuntimeError::Remove {
            task,
            path: shared.config.files_dir.clone(),
            source,
        })?;
        shared.holds.forget(task);
        shared.tasks.remove(task);
        Ok(())
    }

    async fn check(
        &self,
        task: TaskId,
        command: &[String],
        timeout: Duration,
    ) -> Result<(), String> {
        let container = self.shared.tasks.get(task).map_err(|error| error.to_string())?.container;
        let variables = self.shared.files.variables(task).map_err(|error| error.to_string())?;
        let command = variables.expand_command(command).map_err(|error| error.to_string())?;
        loop {
            let engine = client::wait_until_responsive(&self.shared.state).await;
            match health_check::check(&engine, &container, &command, &variables, timeout).await {
                Ok(()) => return Ok(()),
                Err(CheckError::Failed(why)) => return Err(why),
                // This implies nothing about the task's health.
                Err(CheckError::Unresponsive) => tokio::time::sleep(watch::RETRY).await,
            }
        }
    }

    fn access(&self, _: TaskId) -> Option<&dyn TaskAccess> {
        Some(self)
    }

    fn progress(&self, task: TaskId) -> Option<String> {
        let preparing = self.shared.preparing.lock();
        preparing.get(&task).map(|preparation| preparation.message.clone())
    }

    fn has_vanished(&self, task: TaskId) -> bool {
        self.shared.vanished.lock().contains(&task)
    }

    fn hold(&self, task: TaskId) -> Option<Hold> {
        self.shared.hold_of(task)
    }

    fn predates_boot(&self, task: TaskId) -> bool {
        self.shared.tasks.with_entry(task, |entry| entry.launch.is_none()).unwrap_or(true)
    }

    async fn image_volumes(&self, task: TaskId) -> Option<Vec<String>> {
        volume::declared(&self.shared, &self.shared.tasks.get(task).ok()?.container).await
    }

    fn image_port(&self, task: TaskId) -> Option<u16> {
        self.shared.tasks.get(task).ok()?.image_port
    }

    fn container(&self, task: TaskId) -> Option<ContainerStatus> {
        let entry = self.shared.tasks.get(task).ok()?;
        let pid = match entry.observation {
            TaskObservation::Running { pid, .. } => pid,
            TaskObservation::Prepared | TaskObservation::Starting | TaskObservation::Exited(_) => 0,
        };
        Some(ContainerStatus { id: ContainerId::new(entry.container)?, pid })
    }

    fn image_health(&self, task: TaskId) -> Option<HealthCheck> {
        self.shared.tasks.with_entry(task, |entry| entry.health.clone()).ok()??
    }

    fn listeners(&self, task: TaskId) -> Vec<SocketAddr> {
        match self.shared.tasks.observation(task) {
            Ok(TaskObservation::Running { pid, .. }) => own_listeners(pid),
            Ok(_) | Err(_) => Vec::new(),
        }
    }

    fn held_listeners(&self, task: TaskId) -> Vec<SocketAddr> {
        match self.shared.tasks.observation(task) {
            Ok(TaskObservation::Running { pid, .. }) => held_listeners(pid),
            Ok(_) | Err(_) => Vec::new(),
        }
    }

    fn open_ports(&self, task: TaskId) -> BTreeSet<Port> {
        match self.shared.tasks.observation(task) {
            Ok(TaskObservation::Running { pid, .. }) => open_ports(pid),
            Ok(_) | Err(_) => BTreeSet::new(),
        }
    }

    fn observe(&self) -> BTreeMap<TaskId, TaskObservation> {
        self.shared.tasks.observe()
    }

    fn has_task(&self, task: TaskId) -> bool {
        self.shared.tasks.observation(task).is_ok()
    }

    fn usage(&self) -> BTreeMap<TaskId, Usage> {
        let tasks = self.shared.tasks.ids();
        if tasks.is_empty() {
            return BTreeMap::new();
        }
        let groups = ContainerGroups::find();
        let usage = tasks.into_iter().filter_map(|task| {
            let entry = self.shared.tasks.get(task).ok()?;
            match entry.observation {
                TaskObservation::Running { pid, .. } => {
                    Some((task, groups.usage(&entry.container, pid)))
                }
                TaskObservation::Prepared
                | TaskObservation::Starting
                | TaskObservation::Exited(_) => None,
            }
        });
        usage.collect()
    }

    fn changes(&self) -> channel::Receiver<u64> {
        self.shared.tasks.changes()
    }

    fn data_dirs(&self) -> Vec<PathBuf> {
        self.shared.data_dirs.all()
    }

    async fn volumes(&self) -> Option<BTreeMap<String, VolumeStorage>> {
        let state = self.shared.state.borrow().clone();
        volume::list(&state, self.shared.record.exists()).await
    }

    async fn create_volume(&self, name: &str) -> Result<VolumeStorage, String> {
        let engine = client::ready(&self.shared.state).await.map_err(|why| why.to_string())?;
        volume::create(&engine, name).await.map_err(|why| why.to_string())
    }

    async fn check_volume_unused(&self, name: &str) -> Result<(), String> {
        let state = self.shared.state.borrow().clone();
        volume::check_unused(&state, self.shared.record.exists(), name).await
    }

    async fn foreign_writers(
        &self,
        only: Option<&BTreeSet<DataSource>>,
    ) -> Result<Vec<ForeignWriter>, String> {
        let engine = client::ready(&self.shared.state).await.map_err(|why| why.to_string())?;
        foreign_writers::list(&engine, only).await.map_err(|why| why.to_string())
    }

    async fn remove_volume(&self, name: &str) -> Result<(), String> {
        let state = self.shared.state.borrow().clone();
        volume::remove(&state, self.shared.record.exists(), name).await
    }

    async fn log_rotation(&self, task: TaskId) -> Option<LogRotation> {
        let entry = self.shared.tasks.get(task).ok()?;
        let engine = self.engine(task).await.ok()?;
        logs::rotation(&engine, &entry.container).await
    }

    async fn logs(&self, task: TaskId, query: LogQuery) -> Result<LogLines, RuntimeError> {
        let entry = self.shared.tasks.get(task)?;
        // An engine refuses to read the log of a container that has none.
        if entry.attached().is_some() {
            return Ok(Box::pin(futures::stream::empty()));
        }
        let engine = self.engine(task).await?;
        Ok(logs::stream(engine, &entry.container, task, query))
    }
}
