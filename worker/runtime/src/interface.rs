//! Defines the interface of a task runtime.

use crate::cgroup::Usage;
use crate::log::LogRotation;
use crate::{
    Hold, LogLines, LogQuery, RuntimeError, StopPolicy, TaskAccess, TaskLaunch, TaskObservation,
};
use async_trait::async_trait;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;
use tokio::sync::watch;
use weft_proto::TaskId;
use weft_proto::object::{ContainerStatus, ForeignWriter};
use weft_proto::spec::{DataSource, HealthCheck, Protocol};

/// A port that a program listens on.
pub type Port = (Protocol, u16);

/// Where the files of a volume are.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum VolumeStorage {
    /// In a directory that belongs to the volume.
    Directory(PathBuf),
    /// In a directory that the volume's options bind it to.
    Device(PathBuf),
    /// On a network file system, with a plugin, or in memory.
    Shared,
    /// On a disk that is mounted only while the volume is in use.
    Opaque,
}

/// Runs tasks on this machine.
///
/// All operations are idempotent: they can be repeated after they failed or were canceled.
/// [`observe`] is authoritative; [`changes`] only signals when to call it.
///
/// [`observe`]: Runtime::observe
/// [`changes`]: Runtime::changes
#[async_trait]
pub trait Runtime: fmt::Debug + Send + Sync {
    /// Prepares a task: everything that can be done before its command is executed. Repeating it
    /// with the same configuration is fine, and before the start also with another `/etc/hosts` or
    /// `/etc/resolv.conf`. Any other configuration for the same ID is rejected.
    async fn prepare(&self, launch: TaskLaunch) -> Result<(), RuntimeError>;

    /// Starts a prepared task, and returns when its command was executed. If it could not be, the
    /// observation is `Exited` with `NotStarted`, which is not an error. Does nothing if the task
    /// was started before.
    async fn start(&self, task: TaskId) -> Result<TaskObservation, RuntimeError>;

    /// Stops a task: sends the stop signal, kills it after the grace period, and returns how it
    /// exited. A task that never started is recorded as `NotStarted`.
    async fn stop(&self, task: TaskId, policy: StopPolicy)
    -> Result<TaskObservation, RuntimeError>;

    /// Kills a task, and removes everything it has, including its logs. Removing an unknown task
    /// succeeds.
    async fn remove(&self, task: TaskId) -> Result<(), RuntimeError>;

    /// Executes a command in a running task, with the same isolation as the task's own. Its
    /// processes are killed after `timeout`.
    ///
    /// # Errors
    /// The command failed or could not be executed; the message for users has its exit code and
    /// last output.
    async fn check(
        &self,
        task: TaskId,
        command: &[String],
        timeout: Duration,
    ) -> Result<(), String>;

    /// Gives a running task another `/etc/resolv.conf`, unless it has changed or mounted that itself.
    async fn update_resolv_conf(&self, _task: TaskId, _text: &str) -> Result<(), RuntimeError> {
        Ok(())
    }

    /// Returns the interface for exec, file copies and port forwarding; `None` if the task's
    /// runtime has none.
    fn access(&self, _task: TaskId) -> Option<&dyn TaskAccess> {
        None
    }

    /// Describes a preparation that takes long, such as pulling an image; `None` if there is none.
    fn progress(&self, _task: TaskId) -> Option<String> {
        None
    }

    /// Checks whether the process of a task that is observed as running has exited. Its exit code may
    /// still follow.
    fn has_vanished(&self, _task: TaskId) -> bool {
        false
    }

    /// Returns the hold on a task whose container is being stopped, or was, through the Docker API.
    fn hold(&self, _task: TaskId) -> Option<Hold> {
        None
    }

    /// Checks whether a task that it has was prepared before the machine's last boot.
    fn predates_boot(&self, _task: TaskId) -> bool {
        false
    }

    /// Returns the health check that the task's image defines, if any.
    fn image_health(&self, _task: TaskId) -> Option<HealthCheck> {
        None
    }

    /// Returns the lowest TCP port that the image of a task exposes, if this runtime prepared it.
    fn image_port(&self, _task: TaskId) -> Option<u16> {
        None
    }

    /// Returns the `VOLUME`s that the image of a task declares; `None` if that is unknown.
    async fn image_volumes(&self, _task: TaskId) -> Option<Vec<String>> {
        None
    }

    /// Returns the container of a task, once its ID is known.
    fn container(&self, _task: TaskId) -> Option<ContainerStatus> {
        None
    }

    /// Lists the ports on which a running task accepts traffic from other machines; empty if it
    /// does not run.
    fn open_ports(&self, task: TaskId) -> BTreeSet<Port>;

    /// Lists the addresses on which a running task accepts TCP connections, also on loopback.
    fn listeners(&self, _task: TaskId) -> Vec<SocketAddr> {
        Vec::new()
    }

    /// The same, without those of other containers in its network namespace. This takes longer.
    fn held_listeners(&self, task: TaskId) -> Vec<SocketAddr> {
        self.listeners(task)
    }

    /// Lists all tasks with their observed states.
    fn observe(&self) -> BTreeMap<TaskId, TaskObservation>;

    /// Checks whether a task is among those.
    fn has_task(&self, task: TaskId) -> bool {
        self.observe().contains_key(&task)
    }

    /// Reads the resource usage of each running task. Blocks for a few microseconds per task.
    fn usage(&self) -> BTreeMap<TaskId, Usage> {
        BTreeMap::new()
    }

    /// Subscribes to a counter that changes whenever the result of [`Runtime::observe`] does, and
    /// when the container engine creates or removes a volume.
    fn changes(&self) -> watch::Receiver<u64>;

    /// Lists the directories in which a container engine keeps the files of its tasks.
    fn data_dirs(&self) -> Vec<PathBuf> {
        Vec::new()
    }

    /// Lists the volumes that the runtime keeps, by name; `None` while they are not known.
    async fn volumes(&self) -> Option<BTreeMap<String, VolumeStorage>> {
        Some(BTreeMap::new())
    }

    /// Creates a volume of the container engine unless it exists, and returns where its files are.
    ///
    /// # Errors
    /// There is no engine, or it fails; the message is for users.
    async fn create_volume(&self, _name: &str) -> Result<VolumeStorage, String> {
        Err("this node has no container engine".to_owned())
    }

    /// Checks that no container refers to a volume.
    ///
    /// # Errors
    /// One does, or the runtime cannot be reached; the message is for users.
    async fn check_volume_unused(&self, _name: &str) -> Result<(), String> {
        Ok(())
    }

    /// Lists the containers that are no tasks, once for each source that they can write to: any, or
    /// `only` these.
    ///
    /// # Errors
    /// The runtime cannot be reached; the message is for users.
    async fn foreign_writers(
        &self,
        _only: Option<&BTreeSet<DataSource>>,
    ) -> Result<Vec<ForeignWriter>, String> {
        Ok(Vec::new())
    }

    /// Deletes a volume with its data. Deleting an unknown one succeeds.
    ///
    /// # Errors
    /// It is in use, or the runtime cannot be reached; the message is for users.
    async fn remove_volume(&self, _name: &str) -> Result<(), String> {
        Ok(())
    }

    /// Returns the directory of a task's log files, if they have the format of [`crate::log`].
    fn log_dir(&self, _task: TaskId) -> Option<PathBuf> {
        None
    }

    /// Returns how the log of a task is rotated.
    async fn log_rotation(&self, task: TaskId) -> Option<LogRotation> {
        Some(LogRotation { dir: self.log_dir(task)?, json: None })
    }

    /// Reads the logs of a task, oldest line first.
    async fn logs(&self, task: TaskId, query: LogQuery) -> Result<LogLines, RuntimeError>;
}
