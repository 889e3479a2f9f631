//! Finds the volumes that belong together, the tasks that use them, and the nodes that can have them.

use crate::membership::recovery_check;
use crate::store::State;
use crate::volume_jobs::error::{JobError, refuse};
use crate::volumes::{
    CurrentCopy, current_copies, mounts_volume, moves_with, nodes_that_may_have_written,
};
use std::collections::BTreeSet;
use std::sync::Arc;
use weft_proto::NodeId;
use weft_proto::object::{BackupTarget, Content, JobKind, JobPhase, Node, NodeState, Task};
use weft_proto::spec::{Availability, DataSource, Runtime, is_volume_name, stack_of};

/// Names of volumes.
pub(super) type Names = BTreeSet<String>;

pub(super) fn hostname(state: &State, node: NodeId) -> String {
    state.node(node).map_or_else(|| node.to_string(), |node| node.description.hostname.clone())
}

pub(super) fn responds(node: &Node) -> bool {
    node.status.state == NodeState::Ready
        && !node.is_away()
        && !node.is_awaited()
        && !node.is_ahead()
}

pub(super) fn is_down(state: &State, node: NodeId) -> bool {
    state.node(node).is_none_or(|node| node.status.state == NodeState::Down)
}

/// Checks that a node can take part in a job now.
pub(super) fn check_node(state: &State, id: NodeId) -> Result<(), JobError> {
    let host = hostname(state, id);
    match state.node(id) {
        Some(node) if node.status.state == NodeState::Ready && recovery_check::holds(state, id) => {
            refuse!("node {host} is on hold after the cluster's recovery: see \"weft status\"")
        }
        // A daemon that is restarting takes its job up when it is back.
        Some(node) if node.status.state == NodeState::Ready => Ok(()),
        Some(_) | None => refuse!("node {host} is down"),
    }
}

fn ready_managers(state: &State) -> impl Iterator<Item = &Arc<Node>> {
    state.nodes().filter(|node| node.manager.is_some() && responds(node))
}

/// Checks whether a manager can back the cluster's state up now.
pub fn has_ready_manager(state: &State) -> bool {
    ready_managers(state).next().is_some()
}

/// Chooses the manager that works with a target.
pub(super) fn manager_for(state: &State, target: &BackupTarget) -> Result<NodeId, JobError> {
    // The last one that succeeded has reached the target, and has a cache of it.
    let succeeded = |node: NodeId| {
        state.volume_jobs().any(|job| {
            (job.kind, job.target, job.from)
                == (JobKind::ClusterBackup, Some(target.id), Some(node))
                && job.phase != JobPhase::Failed
        })
    };
    let Some(manager) = ready_managers(state).min_by_key(|node| (!succeeded(node.id), node.number))
    else {
        refuse!("no manager is ready");
    };
    Ok(manager.id)
}

/// Returns the only current copy of a volume, if it has one.
pub(super) fn only_copy(state: &State, name: &str) -> Result<Option<CurrentCopy>, JobError> {
    if state.volume_named(name).is_some_and(|volume| !volume.is_kept_by_node()) {
        refuse!("volume {name} is on shared storage, which Weft does not copy");
    }
    let mut copies = current_copies(state, name);
    if copies.len() > 1 {
        let nodes: Vec<String> = copies.iter().map(|copy| hostname(state, copy.node)).collect();
        refuse!(
            "volume {name} has different data on {}: give each replica its own volume, as in \
             source={name}-{{{{.Task.Slot}}}}",
            nodes.join(" and ")
        );
    }
    Ok(copies.pop())
}

/// Returns the node of a copy whose data can be read now.
pub(super) fn readable(
    state: &State,
    name: &str,
    copy: Option<CurrentCopy>,
) -> Result<NodeId, JobError> {
    let Some(copy) = copy else { refuse!("volume {name} is empty, so there is nothing to copy") };
    check_node(state, copy.node)?;
    if copy.content != Content::Data {
        let (host, content) = (hostname(state, copy.node), copy.content.name());
        refuse!(
            "volume {name} on node {host} is {content}: \"weft volume inspect {name}\" shows its copies"
        );
    }
    Ok(copy.node)
}

/// Returns the node that has the data of a volume, or may have got the first since its last report.
pub(super) fn readable_or_in_use(state: &State, name: &str) -> Result<NodeId, JobError> {
    let copy = only_copy(state, name)?;
    if copy.is_some() {
        return readable(state, name, copy);
    }
    match nodes_that_may_have_written(state, name).as_slice() {
        [] => readable(state, name, None),
        [node] => check_node(state, *node).map(|()| *node),
        [..] => refuse!(
            "several nodes use volume {name}, and none has reported data in it yet: \"weft volume \
             inspect {name}\" shows its copies"
        ),
    }
}

/// Lists a task for every slot of a service that has to be on the node of one of the volumes.
pub(super) fn users(state: &State, names: &Names) -> Vec<Task> {
    let may_mount = state.services().filter(|service| {
        let task = &service.spec.task;
        task.image.is_some() || !task.mounts.is_empty() || task.options.is_in_shared_network()
    });
    may_mount
        .flat_map(|service| Task::all_planned(service.id, &service.spec))
        .filter(|task| names.iter().any(|name| moves_with(state, task, name)))
        .collect()
}

/// Lists the tasks that have a node, have not ended, and mount one of the volumes.
pub(super) fn live_tasks<'a>(
    state: &'a State,
    names: impl Iterator<Item = &'a str> + Clone,
) -> impl Iterator<Item = &'a Arc<Task>> {
    let live = state.tasks().filter(|task| task.node.is_some() && !task.status.state.is_terminal());
    live.filter(move |task| names.clone().any(|name| mounts_volume(state, task, name)))
}

/// Adds the volumes that tasks use together with `names`, among those in `candidates`.
pub(super) fn closure(state: &State, mut names: Names, candidates: &Names) -> Names {
    loop {
        let tasks = users(state, &names);
        let used = |name: &&String| tasks.iter().any(|task| mounts_volume(state, task, name));
        let more: Vec<String> = candidates.difference(&names).filter(used).cloned().collect();
        if more.is_empty() {
            return names;
        }
        names.extend(more);
    }
}

/// Returns the volumes on a node that its tasks use together with `name`. They do not use outdated copies.
pub(super) fn on_node(state: &State, name: &str, node: NodeId) -> Names {
    let copies = state.node(node).into_iter().flat_map(|node| &node.description.data.copies);
    let local = copies.filter_map(|(source, copy)| {
        let name = source.as_str();
        let is_used = || match copy.content {
            Content::Shared | Content::Absent => false,
            Content::Empty => true,
            Content::Data
            | Content::Special
            | Content::Missing
            | Content::Emptied
            | Content::Replaced => current_copies(state, name).iter().any(|it| it.node == node),
        };
        (matches!(source, DataSource::Volume(_)) && is_volume_name(name) && is_used())
            .then(|| name.to_owned())
    });
    closure(state, Names::from([name.to_owned()]), &local.collect())
}

/// Returns why the tasks of some volumes cannot run on a node.
pub(super) fn misfit(node: &Node, users: &[Task]) -> Option<String> {
    let host = &node.description.hostname;
    if node.spec.availability != Availability::Active {
        return Some(format!("the availability of node {host} is {}", node.spec.availability));
    }
    users.iter().find_map(|task| {
        let service = &task.service_name;
        let unmet = task.spec.constraints.iter().find(|constraint| !node.meets(constraint));
        if let Some(constraint) = unmet {
            return Some(format!(
                "service {service} has the constraint {constraint}, which node {host} does not meet"
            ));
        }
        let runs = node.description.runtimes.contains(&task.spec.runtime)
            && task.spec.image.iter().all(|image| image.runs_on(&node.description.arch));
        (!runs).then(|| format!("node {host} cannot run the image of service {service}"))
    })
}

/// Chooses a node for volumes among those that are `allowed`: the one with the least data.
pub(super) fn choose_node(
    state: &State,
    names: &Names,
    allowed: impl Fn(&Node) -> bool,
) -> Option<NodeId> {
    let users = users(state, names);
    let load = |node: &&Arc<Node>| {
        let data = &node.description.data;
        let arriving = state.open_jobs().filter(|job| job.is_active() && job.to == Some(node.id));
        let copies = data.copies.values().filter(|copy| copy.content == Content::Data);
        // Only tasks tell whether a volume is for containers. A node with an engine takes both kinds.
        let may_refuse =
            users.is_empty() && !node.description.runtimes.contains(&Runtime::Container);
        (may_refuse, copies.count() + data.spares.len() + arriving.count(), node.number)
    };
    state
        .nodes()
        .filter(|node| responds(node))
        .filter(|node| allowed(node) && misfit(node, &users).is_none())
        .min_by_key(load)
        .map(|node| node.id)
}

/// Returns the stack that all of the volumes belong to.
pub(super) fn stack(state: &State, names: &Names) -> Option<String> {
    let mut stacks = names.iter().map(|name| stack_of(&state.volume_named(name)?.spec.labels));
    let first = stacks.next()??;
    stacks.all(|other| other == Some(first)).then(|| first.to_owned())
}
