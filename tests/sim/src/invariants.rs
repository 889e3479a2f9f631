//! Checks the invariants of the state and of the group of managers.

use crate::cluster::Cluster;
use crate::manager::node_id;
use crate::worker::WorkerHost;
use std::collections::{BTreeMap, BTreeSet};
use tokio::time::Instant;
use weft_core::store::State;
use weft_proto::object::{NodeState, Task};
use weft_proto::task_state::{DesiredState, TaskState};
use weft_proto::wire;

/// The first violated invariant of a state: a unique resource with two owners (I4).
pub fn broken(state: &State) -> Option<String> {
    let mut held: BTreeMap<String, String> = BTreeMap::new();
    let mut twice = None;
    let mut hold = |what: String, who: String| {
        if let Some(other) = held.insert(what.clone(), who.clone())
            && other != who
        {
            twice.get_or_insert(format!("{what} belongs to {other} and {who} (I4)"));
        }
    };
    for node in state.nodes() {
        hold(format!("node number {}", node.number), node.id.to_string());
        if let Some(manager) = node.manager {
            hold(format!("raft id {}", manager.raft_id), node.id.to_string());
        }
    }
    for network in state.networks() {
        let who = network.id.to_string();
        hold(format!("VNI {}", network.vni), who.clone());
        for subnet in network.subnets().all() {
            hold(format!("subnet {subnet}"), who.clone());
        }
        hold(format!("network name {}", network.spec.name), who);
    }
    for service in state.services() {
        let who = service.id.to_string();
        hold(format!("service name {}", service.spec.name), who.clone());
        for (network, vip) in &service.vips {
            hold(format!("address {vip} of network {network}"), who.clone());
        }
        for port in service.ports.iter().filter(|port| port.published.is_some()) {
            let number = port.published.unwrap_or(0);
            hold(format!("port {number}/{}", port.protocol), who.clone());
        }
    }
    for task in state.tasks().filter(|task| !task.status.state.is_terminal()) {
        let who = task.id.to_string();
        for (network, addr) in &task.addresses {
            hold(format!("address {addr} of network {network}"), who.clone());
        }
        if let Some(addr) = task.ingress_addr {
            hold(format!("ingress address {addr}"), who.clone());
        }
        // All services here use stop-first updates, in which a replacement waits for its slot.
        if task.is_wanted() && task.replaces.is_none() {
            hold(format!("slot {} of {}", task.slot, task.service), who);
        }
    }
    twice
}

/// The first violated invariant of the managers: two leaders in one term, or a leader that lacks
/// committed entries.
pub fn disagreement(cluster: &Cluster) -> Option<String> {
    let now = Instant::now();
    let statuses = cluster.all_running().into_iter().map(|running| {
        let status = running.raft.status().borrow().clone();
        (running, status)
    });
    let statuses: Vec<_> = statuses.collect();
    let applied = statuses.iter().map(|(_, status)| status.last_applied).max();
    let (applied, mut leaders) = (applied.unwrap_or(0), BTreeMap::new());
    for (running, status) in &statuses {
        if status.is_leader
            && let Some(other) = leaders.insert((status.term, status.me.raft_id), &running.who)
        {
            return Some(format!("{other} and {} are leaders in the same term", running.who));
        }
    }
    let newest = statuses
        .iter()
        .filter(|(_, status)| status.holds_lease(now))
        .max_by_key(|(_, status)| status.term)?;
    // Applied entries are committed, so the newest leader must have them.
    let term = statuses.iter().map(|(_, status)| status.term).max();
    if Some(newest.1.term) == term && newest.1.last_log < applied {
        let (who, last) = (&newest.0.who, newest.1.last_log);
        return Some(format!("{who} leads with {last} entries, {applied} were applied (I1)"));
    }
    None
}

/// The first difference from the desired state (I8).
pub fn unconverged(cluster: &Cluster) -> Option<String> {
    let all = cluster.all_running();
    if all.len() < cluster.members().len() {
        return Some("not all managers run".to_owned());
    }
    let views: Vec<_> = all.iter().map(|running| running.store.view()).collect();
    let first = views.first()?;
    let behind = views.iter().find(|view| view.revision() != first.revision());
    if let Some(behind) = behind {
        let (one, other) = (first.revision(), behind.revision());
        return Some(format!("managers are at revisions {one} and {other}"));
    }
    for worker in cluster.workers() {
        let place = worker.lock().place;
        let node = first.node(node_id(place))?;
        if node.status.state != NodeState::Ready {
            return Some(format!("node {} is {}", place.0, node.status.state));
        }
    }
    if let Some(open) = first.releases().find(|release| !release.state.has_ended()) {
        return Some(format!("release {} is {}", open.number, open.state));
    }
    first.services().find_map(|service| {
        let spec = wire::ServiceSpec::from(&service.spec);
        let replicas = spec.replicated.map_or(0, |mode| mode.replicas);
        let tasks: Vec<&Task> = first.tasks_of_service(service.id).map(|t| &**t).collect();
        let running = |task: &&&Task| {
            task.status.state == TaskState::Running && task.desired == DesiredState::Running
        };
        let slots: BTreeSet<u32> = tasks.iter().filter(running).map(|task| task.slot).collect();
        let live = tasks.iter().filter(|task| !task.status.state.is_terminal());
        let (slots, live) = (slots.len(), live.count());
        let wanted = replicas as usize;
        (slots != wanted || live != wanted).then(|| {
            let name = &service.spec.name;
            let states: Vec<String> = tasks
                .iter()
                .map(|task| format!("{}:{}>{:?}", task.slot, task.status.state, task.desired))
                .collect();
            format!("{name} has {slots} of {replicas} replicas, {live} live tasks: {states:?}")
        })
    })
}

/// A task that runs without being shown so, or the reverse (S3).
pub fn untruth(cluster: &Cluster) -> Option<String> {
    let view = cluster.all_running().first()?.store.view();
    cluster.workers().iter().find_map(|worker| untruth_about(&view, &worker.lock()))
}

/// The same for one worker.
pub fn untruth_about(state: &State, worker: &WorkerHost) -> Option<String> {
    let shown: BTreeSet<_> = state
        .tasks_of_node(node_id(worker.place))
        .filter(|task| task.status.state == TaskState::Running)
        .map(|task| (task.id, task.service_name.to_string()))
        .collect();
    let running = worker.processes().into_iter().map(|it| (it.task, it.service)).collect();
    let differs @ (task, service) = shown.symmetric_difference(&running).next()?;
    let what = match shown.contains(differs) {
        true => "is shown as running, and does not run",
        false => "runs, and is not shown as running",
    };
    Some(format!("task {task} of {service} on worker {} {what} (S3)", worker.place.0))
}
