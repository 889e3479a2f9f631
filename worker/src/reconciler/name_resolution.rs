//! Gives tasks their hosts file and resolv.conf, and keeps the latter in step with the node's.

use crate::task::{add_hosts, set_dns_options};
use std::collections::{BTreeMap, BTreeSet};
use tracing::warn;
use weft_desired::Desired;
use weft_proto::TaskId;
use weft_proto::error_chain::error_chain;
use weft_proto::object::Task;
use weft_runtime::{Runtime, TaskLaunch, TaskObservation};
use weft_worker_network::dns::ResolvConf;
use weft_worker_network::task_files;

/// Adds the hosts file and the resolv.conf of the `task` that has the network namespace.
pub(super) fn add_name_resolution(
    launch: &mut TaskLaunch,
    task: &Task,
    desired: &Desired,
    node: &ResolvConf,
) {
    if let Some(files) = task_files(desired, task.id, &launch.hostname, node) {
        (launch.hosts, launch.resolv_conf) = (files.hosts, files.resolv_conf);
    }
    let this = task.node.and_then(|id| desired.peers.get(&id));
    add_hosts(&mut launch.hosts, task, this.and_then(|this| this.slices().next()));
    set_dns_options(&mut launch.resolv_conf, task);
}

/// Which running tasks are known to have the node's search domains and, on its network, its resolvers.
#[derive(Debug, Default)]
pub(super) struct ResolvConfUpdates {
    node: ResolvConf,
    current: BTreeSet<TaskId>,
}

impl ResolvConfUpdates {
    /// Updates all others. The file may also have changed while a task started or the daemon was down.
    pub(super) async fn apply(
        &mut self,
        node: ResolvConf,
        desired: &Desired,
        seen: &BTreeMap<TaskId, TaskObservation>,
        runtime: &dyn Runtime,
    ) {
        if node != self.node {
            *self = Self { node, current: BTreeSet::new() };
        }
        let runs = |id: &TaskId| matches!(seen.get(id), Some(TaskObservation::Running { .. }));
        self.current.retain(runs);
        for task in desired.tasks.values() {
            if self.current.contains(&task.id) || !runs(&task.id) || !task.is_wanted() {
                continue;
            }
            let Some(owner) = desired.tasks.get(&task.network_task.unwrap_or(task.id)) else {
                continue;
            };
            let mut launch = TaskLaunch::new(task.id, Vec::new());
            add_name_resolution(&mut launch, owner, desired, &self.node);
            if let Err(error) = runtime.update_resolv_conf(task.id, &launch.resolv_conf).await {
                warn!(name = %task.name(), error = error_chain(&error), "the task keeps its DNS settings");
            }
            self.current.insert(task.id);
        }
    }
}
