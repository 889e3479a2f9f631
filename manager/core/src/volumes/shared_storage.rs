//! Keeps a second writer off storage that all nodes reach: volumes of plugins, and network file systems.
//!
//! No node can see to that, so the managers count a task as a writer until its node reports that it has
//! stopped, or a user removes that node.

use crate::store::State;
use crate::volumes::scheduling_table::VolumeTable;
use crate::volumes::task_placement::Wait;
use crate::volumes::{driver_and_options, is_kept, replicas_mount_one};
use weft_proto::object::{
    Content, DataMount, Node, NodeState, RESCHEDULE_DELAY_LABEL, Service, Task,
};
use weft_proto::spec::DataSource;

/// Returns the shared storage on which no other task starts while this one may still run.
pub fn held_storage(state: &State, task: &Task) -> Option<DataSource> {
    written(state, task).into_iter().find(|source| wants_one_writer(state, task, source))
}

/// Returns the shared storage for which the tasks of a service wait for a node that is down.
pub fn written_alone(state: &State, service: &Service) -> Option<DataSource> {
    let task = Task::planned(service.id, &service.spec, 1);
    let is_alone = |mount: &DataMount<'_>| {
        mount.writable
            && state.nodes().any(|node| is_shared(state, node, mount))
            && wants_one_writer(state, &task, &mount.source)
    };
    task.data_mounts(None).into_iter().find(is_alone).map(|mount| mount.source)
}

/// Lists the shared storage that a task may be writing to.
fn written(state: &State, task: &Task) -> Vec<DataSource> {
    let Some(node) = task.node.and_then(|id| state.node(id)) else { return Vec::new() };
    if !task.may_have_run() || task.status.state.is_terminal() {
        return Vec::new();
    }
    let mounts = task.data_mounts(None).into_iter();
    mounts.filter(|it| it.writable && is_shared(state, node, it)).map(|it| it.source).collect()
}

fn is_shared(state: &State, node: &Node, mount: &DataMount<'_>) -> bool {
    let Some(volume) = mount.volume else {
        let copy = node.description.data.copies.get(&mount.source);
        return copy.is_some_and(|copy| copy.content == Content::Shared);
    };
    let name = mount.source.as_str();
    let (_, options) = driver_and_options(state, name, volume);
    let is_in_memory = options.get("type").is_some_and(|kind| kind == "tmpfs");
    !is_kept(state, name, volume) && !is_in_memory
}

/// Returns false if the task's service has several writers anyway, or accepts the risk of a second one
/// with its own reschedule delay.
fn wants_one_writer(state: &State, task: &Task, source: &DataSource) -> bool {
    state.service(task.service).is_none_or(|service| {
        !service.spec.labels.contains_key(RESCHEDULE_DELAY_LABEL)
            && !service.spec.mode.is_global()
            && !replicas_mount_one(service.id, &service.spec, source)
    })
}

impl VolumeTable<'_> {
    /// Makes a task wait while an earlier one may still write to its shared storage: one of its own
    /// service, or of a service that was removed or stopped.
    pub(super) fn check_shared_storage(&self, task: &Task) -> Result<(), Wait> {
        let state = self.state;
        let may_be_shared = |mount: &DataMount<'_>| {
            mount.volume.is_none_or(|volume| !is_kept(state, mount.source.as_str(), volume))
        };
        let is_earlier = |other: &&&Task| {
            let is_former = state.service(other.service).is_none_or(|service| service.stopped);
            other.id != task.id && (other.service == task.service || is_former)
        };
        for mount in task.data_mounts(None).iter().filter(|it| it.writable && may_be_shared(it)) {
            let mut earlier = self.unconfirmed().iter().filter(is_earlier);
            if wants_one_writer(state, task, &mount.source)
                && let Some(other) = earlier.find(|it| written(state, it).contains(&mount.source))
            {
                return Err(wait_for(state, other, &mount.source));
            }
        }
        Ok(())
    }
}

fn wait_for(state: &State, other: &Task, source: &DataSource) -> Wait {
    let node = other.node.and_then(|id| state.node(id));
    let Some(node) = node.filter(|node| node.status.state == NodeState::Down) else {
        return Wait::for_previous(other, source);
    };
    let host = &node.description.hostname;
    Wait::for_data(&format!(
        "{} may still write to {} on node {host}, which is down; start that node again, or switch \
         the machine off and run `weft node rm --force {host}`",
        other.name(),
        source.describe()
    ))
}
