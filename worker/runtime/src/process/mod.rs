//! Implements the task runtime with host processes, each under its own supervisor (shim).

mod access;
mod adopt;
pub(crate) mod attached;
mod health_check;
mod idle;
mod ports;
mod resolv_conf;
mod start_limiter;
mod stop;
mod supervise;
mod task_entry;
mod teardown_limiter;

use crate::cgroup::{Cgroups, Group, Usage};
use crate::shim::{Clock, preflight};
use crate::task_dir::LaunchRecord;
use crate::task_table::TaskTable;
use crate::{
    LogLines, LogQuery, Port, Runtime, RuntimeError, StopPolicy, TaskAccess, TaskLaunch,
    TaskObservation, log,
};
use async_recursion::async_recursion as boxed;
use async_trait::async_trait;
use parking_lot::Mutex;
use start_limiter::StartLimiter;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use std::{fs, io};
use task_entry::Entry;
use teardown_limiter::TeardownLimiter;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::timeout;
use tracing::info;
use weft_proto::TaskId;

/// The configuration of a process runtime.
#[derive(Clone, Debug)]
pub struct ProcessRuntimeConfig {
    /// Directory with one subdirectory per task and nothing else. Must be hidden from tasks.
    pub tasks_dir: PathBuf,
    /// Directory for launch records that must not survive a reboot, on a tmpfs. `None` stores them
    /// in the tasks' directories.
    pub launch_records_dir: Option<PathBuf>,
    /// Name of the base cgroup, such as `weft-3f2a`. Two runtimes on one machine need two.
    pub cgroup_base: String,
    /// The program with the `shim` and `task-init` subcommands.
    pub shim_program: PathBuf,
    /// Provides the time.
    pub now: Clock,
}

impl ProcessRuntimeConfig {
    /// Uses the running binary as the supervisor. It must dispatch `shim` and `task-init` to
    /// [`shim::main`](crate::shim::main).
    pub fn new(tasks_dir: PathBuf, cgroup_base: String, now: Clock) -> Self {
        Self {
            tasks_dir,
            launch_records_dir: None,
            cgroup_base,
            shim_program: PathBuf::from("/proc/self/exe"),
            now,
        }
    }
}

/// Time after which a starting task releases its permit even if it has not started, since a mount
/// may hang.
const START_PERMIT_TIMEOUT: Duration = Duration::from_secs(2);

/// Runs tasks as processes. Dropping it leaves them running; opening it again adopts them.
#[derive(Debug)]
pub struct ProcessRuntime {
    shared: Arc<Shared>,
    /// One watcher per running task. Watchers stop when the runtime is dropped; tasks do not.
    watchers: Arc<Watchers>,
    starts: StartLimiter,
}

/// Watches tasks until they exit.
#[derive(Debug, Default)]
struct Watchers(Mutex<JoinSet<()>>);

impl Watchers {
    fn add(&self, watcher: impl Future<Output = ()> + Send + 'static) {
        let mut watchers = self.0.lock();
        while watchers.try_join_next().is_some() {}
        watchers.spawn(watcher);
    }
}

#[derive(Debug)]
struct Shared {
    config: ProcessRuntimeConfig,
    cgroups: Cgroups,
    tasks: TaskTable<Entry>,
    ends: TeardownLimiter,
}

impl ProcessRuntime {
    /// Opens the task directories, adopts the tasks that are still running, and determines how the
    /// others exited. Must be called in a tokio runtime.
    #[boxed]
    pub async fn open(config: ProcessRuntimeConfig) -> Result<Self, RuntimeError> {
        let cgroups = Cgroups::detect(&config.cgroup_base)?;
        let shared = Arc::new(Shared {
            config,
            cgroups,
            tasks: TaskTable::new(),
            ends: TeardownLimiter::default(),
        });
        let runtime = Self {
            shared: Arc::clone(&shared),
            watchers: Arc::default(),
            starts: StartLimiter::default(),
        };
        let living = blocking(move || shared.adopt_all()).await?;
        for task in living {
            let watcher = supervise::watch(Arc::clone(&runtime.shared), task, None);
            runtime.watchers.add(watcher);
        }
        Ok(runtime)
    }

    /// Removes the base cgroup, for a node that leaves. Fails while there are tasks.
    pub fn remove_base_cgroup(&self) -> Result<(), RuntimeError> {
        Ok(self.shared.cgroups.remove_base()?)
    }
}

#[async_trait]
impl Runtime for ProcessRuntime {
    async fn prepare(&self, launch: TaskLaunch) -> Result<(), RuntimeError> {
        let shared = Arc::clone(&self.shared);
        blocking(move || shared.prepare(launch)).await
    }

    async fn start(&self, task: TaskId) -> Result<TaskObservation, RuntimeError> {
        let tasks = &self.shared.tasks;
        let started = |seen: &TaskObservation| *seen != TaskObservation::Starting;
        let client = tasks.wait_for_client(task).await?;
        let permit = self.starts.next().await;
        if tasks.begin_start(task)? {
            let (shared, watchers) = (Arc::clone(&self.shared), Arc::clone(&self.watchers));
            // All of this runs on the blocking thread, which finishes even if this future is
            // dropped. An unwatched supervisor would leave the task starting forever.
            blocking(move || match supervise::spawn(&shared, task, client) {
                Ok(shim) => {
                    info!(%task, "task supervised");
                    watchers.add(supervise::watch(shared, task, Some(shim)));
                    Ok(())
                }
                Err(error) => {
                    shared.tasks.set(task, TaskObservation::Prepared);
                    Err(error)
                }
            })
            .await?;
        }
        if let Ok(seen) = timeout(START_PERMIT_TIMEOUT, tasks.wait(task, started)).await {
            return seen;
        }
        drop(permit);
        tasks.wait(task, started).await
    }

    async fn stop(
        &self,
        task: TaskId,
        policy: StopPolicy,
    ) -> Result<TaskObservation, RuntimeError> {
        self.shared.tasks.clients.stopping(task, &self.shared.keeper(task));
        self.shared.stop(task, policy).await
    }

    async fn remove(&self, task: TaskId) -> Result<(), RuntimeError> {
        self.shared.remove(task).await
    }

    async fn check(
        &self,
        task: TaskId,
        command: &[String],
        timeout: Duration,
    ) -> Result<(), String> {
        self.shared.check(task, command, timeout).await
    }

    async fn update_resolv_conf(&self, task: TaskId, text: &str) -> Result<(), RuntimeError> {
        if self.shared.tasks.launch(task).is_none_or(|last| last.resolv_conf == text) {
            return Ok(());
        }
        let (shared, text) = (Arc::clone(&self.shared), text.to_owned());
        blocking(move || shared.update_resolv_conf(task, text)).await
    }

    fn listeners(&self, task: TaskId) -> Vec<SocketAddr> {
        match self.shared.tasks.observe().get(&task) {
            Some(TaskObservation::Running { pid, .. }) => own_listeners(*pid),
            Some(_) | None => Vec::new(),
        }
    }

    fn open_ports(&self, task: TaskId) -> BTreeSet<Port> {
        match self.shared.tasks.observe().get(&task) {
            Some(TaskObservation::Running { pid, .. }) => open_ports(*pid),
            Some(_) | None => BTreeSet::new(),
        }
    }

    fn predates_boot(&self, task: TaskId) -> bool {
        self.shared.tasks.with_entry(task, |entry| entry.predates_boot).unwrap_or(true)
    }

    fn observe(&self) -> BTreeMap<TaskId, TaskObservation> {
        self.shared.tasks.observe()
    }

    fn usage(&self) -> BTreeMap<TaskId, Usage> {
        let seen = self.shared.tasks.observe().into_iter();
        let running = seen.filter(|(_, seen)| matches!(seen, TaskObservation::Running { .. }));
        let usage = |task| self.shared.cgroups.usage(Group::Task(task));
        running.map(|(task, _)| (task, usage(task))).collect()
    }

    fn changes(&self) -> watch::Receiver<u64> {
        self.shared.tasks.changes()
    }

    fn access(&self, _: TaskId) -> Option<&dyn TaskAccess> {
        Some(self)
    }

    fn log_dir(&self, task: TaskId) -> Option<PathBuf> {
        self.shared.tasks.dir(task).ok().map(|dir| dir.path().to_owned())
    }

    async fn logs(&self, task: TaskId, query: LogQuery) -> Result<LogLines, RuntimeError> {
        let dir = self.shared.tasks.dir(task)?;
        log::stream(task, dir, query).await.map_err(|source| RuntimeError::Logs { task, source })
    }
}

impl Shared {
    fn prepare(&self, launch: TaskLaunch) -> Result<(), RuntimeError> {
        let task = launch.id;
        launch.check().map_err(|source| RuntimeError::Launch { task, source })?;
        if let Some(known) = self.tasks.launch(task) {
            // The node may have found its engine in the meantime.
            let engine_dirs = known.engine_dirs.clone();
            let next = TaskLaunch { engine_dirs, ..launch.without_files() };
            if *known != next {
                let has_started = self.tasks.observation(task)? != TaskObservation::Prepared;
                if has_started || !known.is_same_but_for_etc_files(&next) {
                    return Err(RuntimeError::Conflict(task));
                }
                let (dir, cgroups) = (self.task_dir(task), self.cgroups.clone());
                let record = LaunchRecord { launch: next, cgroups, files: launch.files.len() };
                dir.write_launch(&record, self.config.launch_records_dir.as_deref()).map_err(
                    |source| RuntimeError::Prepare { task, path: dir.path().to_owned(), source },
                )?;
                self.tasks.set_launch(task, record.launch)?;
            }
            self.tasks.hold_files(task, launch.files);
            return Ok(());
        }
        let variables = launch.variables.clone();
        if launch.preflight {
            let expanded = launch.clone().expanded(&variables).map_err(|error| error.to_string());
            expanded
                .and_then(|launch| preflight(&launch))
                .map_err(|why| RuntimeError::CannotStart { task, why: variables.mask(&why) })?;
        }
        let dir = self.task_dir(task);
        let failed = |source| RuntimeError::Prepare { task, path: dir.path().to_owned(), source };
        let limits = launch.limits;
        let files = launch.files.clone();
        let launch = launch.without_files();
        let record = LaunchRecord { launch, cgroups: self.cgroups.clone(), files: files.len() };
        let prepared = dir
            .create()
            .map_err(failed)
            .and_then(|()| Ok(self.cgroups.create(Group::Task(task), &limits)?))
            // The launch record comes last: a directory without it counts as not prepared.
            .and_then(|()| {
                let volatile_dir = self.config.launch_records_dir.as_deref();
                dir.write_variables(task, &variables, volatile_dir).map_err(failed)?;
                dir.write_launch(&record, volatile_dir).map_err(failed)
            });
        if let Err(error) = prepared {
            // Only the first error matters; leftovers are removed at the next start.
            let _ = self.cgroups.remove(Group::Task(task));
            let _ = fs::remove_dir_all(dir.path());
            return Err(error);
        }
        let launch = Arc::new(record.launch);
        self.tasks.insert(task, Entry::new(dir, launch, TaskObservation::Prepared));
        self.tasks.hold_files(task, files);
        Ok(())
    }
}

/// Lists the open ports in the network namespace of a process; empty if it has exited.
pub(crate) fn open_ports(pid: u32) -> BTreeSet<Port> {
    ports::open(pid).unwrap_or_default()
}

/// Lists the addresses that accept TCP connections in the network namespace of a process; empty if
/// it has exited.
pub(crate) fn tcp_listeners(pid: u32) -> Vec<SocketAddr> {
    ports::tcp_listeners(pid).unwrap_or_default()
}

/// The same, without the task's DNS resolver.
pub(crate) fn own_listeners(pid: u32) -> Vec<SocketAddr> {
    tcp_listeners(pid).into_iter().filter(|addr| is_of_program(addr.ip())).collect()
}

/// The same, of only the processes in its container.
pub(crate) fn held_listeners(pid: u32) -> Vec<SocketAddr> {
    ports::held_listeners(pid).unwrap_or_default()
}

/// Returns false for the task's DNS resolver, which has a loopback address of its own.
pub(crate) fn is_of_program(ip: IpAddr) -> bool {
    !ip.is_loopback() || ip == Ipv4Addr::LOCALHOST || ip.is_ipv6()
}

/// Runs file system operations on a blocking thread.
async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, RuntimeError> + Send + 'static,
) -> Result<T, RuntimeError> {
    match tokio::task::spawn_blocking(work).await {
        Ok(done) => done,
        Err(error) => std::panic::resume_unwind(
            error.try_into_panic().unwrap_or_else(|error| Box::new(io::Error::other(error))),
        ),
    }
}
