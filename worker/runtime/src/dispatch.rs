//! Combines the runtimes of a node: host programs run as processes, and images as containers.

use crate::cgroup::Usage;
use crate::log::LogRotation;
use crate::{
    Hold, LogLines, LogQuery, Port, Runtime, RuntimeError, StopPolicy, TaskAccess, TaskLaunch,
    TaskObservation, VolumeStorage,
};
use async_trait::async_trait;
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::JoinSet;
use weft_proto::TaskId;
use weft_proto::object::{ContainerStatus, ForeignWriter};
use weft_proto::spec::{DataSource, HealthCheck};

/// Runs each task with the runtime for its kind.
#[derive(Debug)]
pub struct Runtimes {
    processes: Arc<dyn Runtime>,
    containers: Arc<dyn Runtime>,
    changes: watch::Receiver<u64>,
    /// Forwards the change notifications of both runtimes. Aborted on drop.
    _forwarders: JoinSet<()>,
}

impl Runtimes {
    /// Combines two runtimes. Must be called in a tokio runtime.
    pub fn new(processes: Arc<dyn Runtime>, containers: Arc<dyn Runtime>) -> Self {
        let (sender, changes) = watch::channel(0_u64);
        let mut forwarders = JoinSet::new();
        for runtime in [&processes, &containers] {
            let (mut from, to) = (runtime.changes(), sender.clone());
            forwarders.spawn(async move {
                while from.changed().await.is_ok() {
                    to.send_modify(|count| *count = count.wrapping_add(1));
                }
            });
        }
        Self { processes, containers, changes, _forwarders: forwarders }
    }

    /// Returns the runtime that has a task.
    fn of(&self, task: TaskId) -> &dyn Runtime {
        let prepares = self.containers.progress(task).is_some();
        if prepares || self.containers.has_task(task) {
            &*self.containers
        } else {
            &*self.processes
        }
    }
}

#[async_trait]
impl Runtime for Runtimes {
    async fn prepare(&self, launch: TaskLaunch) -> Result<(), RuntimeError> {
        match launch.image {
            Some(_) => self.containers.prepare(launch).await,
            None => {
                let engine_dirs = self.containers.data_dirs();
                self.processes.prepare(TaskLaunch { engine_dirs, ..launch }).await
            }
        }
    }

    async fn start(&self, task: TaskId) -> Result<TaskObservation, RuntimeError> {
        self.of(task).start(task).await
    }

    async fn stop(
        &self,
        task: TaskId,
        policy: StopPolicy,
    ) -> Result<TaskObservation, RuntimeError> {
        self.of(task).stop(task, policy).await
    }

    async fn remove(&self, task: TaskId) -> Result<(), RuntimeError> {
        self.of(task).remove(task).await
    }

    async fn check(
        &self,
        task: TaskId,
        command: &[String],
        timeout: Duration,
    ) -> Result<(), String> {
        self.of(task).check(task, command, timeout).await
    }

    async fn update_resolv_conf(&self, task: TaskId, text: &str) -> Result<(), RuntimeError> {
        self.of(task).update_resolv_conf(task, text).await
    }

    fn access(&self, task: TaskId) -> Option<&dyn TaskAccess> {
        self.of(task).access(task)
    }

    fn progress(&self, task: TaskId) -> Option<String> {
        self.containers.progress(task)
    }

    fn has_vanished(&self, task: TaskId) -> bool {
        self.containers.has_vanished(task)
    }

    fn hold(&self, task: TaskId) -> Option<Hold> {
        self.containers.hold(task)
    }

    fn predates_boot(&self, task: TaskId) -> bool {
        self.of(task).predates_boot(task)
    }

    async fn image_volumes(&self, task: TaskId) -> Option<Vec<String>> {
        self.containers.image_volumes(task).await
    }

    fn image_port(&self, task: TaskId) -> Option<u16> {
        self.containers.image_port(task)
    }

    fn container(&self, task: TaskId) -> Option<ContainerStatus> {
        self.containers.container(task)
    }

    fn image_health(&self, task: TaskId) -> Option<HealthCheck> {
        self.containers.image_health(task)
    }

    fn listeners(&self, task: TaskId) -> Vec<SocketAddr> {
        self.of(task).listeners(task)
    }

    fn held_listeners(&self, task: TaskId) -> Vec<SocketAddr> {
        self.of(task).held_listeners(task)
    }

    fn open_ports(&self, task: TaskId) -> BTreeSet<Port> {
        self.of(task).open_ports(task)
    }

    fn observe(&self) -> BTreeMap<TaskId, TaskObservation> {
        let mut seen = self.processes.observe();
        seen.append(&mut self.containers.observe());
        seen
    }

    fn usage(&self) -> BTreeMap<TaskId, Usage> {
        let mut usage = self.processes.usage();
        usage.append(&mut self.containers.usage());
        usage
    }

    fn data_dirs(&self) -> Vec<PathBuf> {
        self.containers.data_dirs()
    }

    fn changes(&self) -> watch::Receiver<u64> {
        self.changes.clone()
    }

    async fn volumes(&self) -> Option<BTreeMap<String, VolumeStorage>> {
        let mut names = self.processes.volumes().await?;
        names.append(&mut self.containers.volumes().await?);
        Some(names)
    }

    async fn create_volume(&self, name: &str) -> Result<VolumeStorage, String> {
        self.containers.create_volume(name).await
    }

    async fn check_volume_unused(&self, name: &str) -> Result<(), String> {
        self.containers.check_volume_unused(name).await
    }

    async fn foreign_writers(
        &self,
        only: Option<&BTreeSet<DataSource>>,
    ) -> Result<Vec<ForeignWriter>, String> {
        self.containers.foreign_writers(only).await
    }

    async fn remove_volume(&self, name: &str) -> Result<(), String> {
        self.processes.remove_volume(name).await?;
        self.containers.remove_volume(name).await
    }

    fn log_dir(&self, task: TaskId) -> Option<PathBuf> {
        self.processes.log_dir(task)
    }

    async fn log_rotation(&self, task: TaskId) -> Option<LogRotation> {
        self.of(task).log_rotation(task).await
    }

    async fn logs(&self, task: TaskId, query: LogQuery) -> Result<LogLines, RuntimeError> {
        self.of(task).logs(task, query).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::ImageLaunch;
    use crate::fake::{Call, FakeRuntime};
    use crate::fixture::task_id;
    use weft_proto::spec::{ContainerOptions, Image};

    fn image() -> ImageLaunch {
        ImageLaunch {
            name: "web.1".to_owned(),
            image: Image::of("web".parse().unwrap()),
            working_dir: None,
            stop_signal: None,
            stop_grace: Duration::ZERO,
            mounts: Vec::new(),
            slot: "web.1".to_owned(),
            options: ContainerOptions::default(),
            logins: Vec::new(),
            data_check: None,
            nested_volumes: Default::default(),
            service: None,
            labels: BTreeMap::new(),
        }
    }

    #[tokio::test]
    async fn each_task_stays_with_the_runtime_for_its_kind() {
        let kinds = [FakeRuntime::new(), FakeRuntime::new()].map(Arc::new);
        let [processes, containers] = kinds.clone();
        let both = Runtimes::new(processes, containers);
        let mut changes = both.changes();
        let process = TaskLaunch::new(task_id(1), vec!["true".to_owned()]);
        let mut container = TaskLaunch::new(task_id(2), Vec::new());
        container.image = Some(Box::new(image()));
        for launch in [process, container] {
            let task = launch.id;
            both.prepare(launch).await.unwrap();
            both.start(task).await.unwrap();
        }
        changes.changed().await.unwrap();
        assert_eq!(both.observe().len(), 2);
        both.remove(task_id(2)).await.unwrap();
        let ends = kinds.map(|kind| kind.take_calls().pop().unwrap());
        assert_eq!(ends, [Call::Start(task_id(1)), Call::Remove(task_id(2))]);
    }
}
