//! Finds the services that share volumes, and says where they do not share their files.
//!
//! A volume is shared if two services mount it. The replicas of one service alone would each have the
//! copy of their node, which its author has to ask for.

use crate::shared_network;
use crate::store::State;
use crate::volumes::{current_copies, is_kept, replicas_mount_one};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use weft_proto::object::{Node, Service, StepGoal, StepState, Task};
use weft_proto::spec::{DataSource, RUN_LABEL, ServiceSpec, TaskSpec};
use weft_proto::{NodeId, ServiceId};

/// A replica that mounts volumes. Where all replicas mount the same ones, the first stands for them.
#[derive(Debug)]
pub(super) struct Sharer {
    pub(super) task: Task,
    pub(super) stands_for_all: bool,
    pub(super) is_spread: bool,
    /// Its author has asked for separate files on each node.
    wants_own_copies: bool,
    volumes: BTreeSet<DataSource>,
}

/// Who mounts which volumes.
#[derive(Debug, Default)]
pub(super) struct Sharers {
    all: Vec<Sharer>,
    by_volume: BTreeMap<DataSource, Vec<usize>>,
}

impl Sharers {
    pub(super) fn of(state: &State) -> Self {
        let mounts = |spec: &ServiceSpec| {
            !spec.task.mounts.is_empty()
                && !spec.mode.is_global()
                && !spec.labels.contains_key(RUN_LABEL)
        };
        // A release writes its services one by one, and the last may be what connects the others.
        let open = state.releases().filter(|it| it.started && !it.state.has_ended());
        let coming = open
            .flat_map(|release| release.steps())
            .filter(|step| step.goal == StepGoal::Deploy && step.state == StepState::Pending)
            .map(|step| (step.id, &step.spec));
        let specs = state.services().map(|it| (it.id, &it.spec)).chain(coming);
        let specs: BTreeMap<ServiceId, &ServiceSpec> = specs.filter(|it| mounts(it.1)).collect();
        let mut sharers = Sharers::default();
        for (id, spec) in specs {
            let of_slot = |slot| volumes(state, &Task::planned(id, spec, slot));
            let stands_for_all = of_slot(1) == of_slot(2);
            let is_spread = spread_by(spec).is_some();
            for task in
                Task::all_planned(id, spec).take(if stands_for_all { 1 } else { usize::MAX })
            {
                let volumes = volumes(state, &task);
                for volume in &volumes {
                    sharers.by_volume.entry(volume.clone()).or_default().push(sharers.all.len());
                }
                sharers.all.push(Sharer {
                    task,
                    stands_for_all,
                    is_spread,
                    wants_own_copies: wants_own_copies(spec),
                    volumes,
                });
            }
        }
        sharers
    }

    /// Lists who mounts a volume, if that includes another service than the task's.
    fn with(&self, task: &Task, volume: &DataSource) -> Vec<usize> {
        let mut found = self.by_volume.get(volume).cloned().unwrap_or_default();
        let sharer = |at: &usize| &self.all[*at].task;
        // The volumes of containers and of processes are separate.
        found.retain(|at| sharer(at).spec.runtime == task.spec.runtime);
        // Every node gets the files that a stack deploys.
        let differs = !task.spec.deploys_files_to(volume)
            || found.iter().any(|at| writes(sharer(at), volume));
        let has_other = found.iter().any(|at| sharer(at).service != task.service);
        if has_other && differs { found } else { Vec::new() }
    }

    /// Returns the replicas that shared volumes connect with a task, the nearest first, each with the
    /// volume by which it was reached.
    pub(super) fn group(&self, state: &State, task: &Task) -> Vec<(&Sharer, DataSource)> {
        let mut seen = volumes(state, task);
        let mut queue: Vec<(&Task, DataSource)> =
            seen.iter().map(|it| (task, it.clone())).collect();
        let mut group = Vec::new();
        while !queue.is_empty() {
            for (from, volume) in std::mem::take(&mut queue) {
                for sharer in self.with(from, &volume).into_iter().map(|at| &self.all[at]) {
                    group.push((sharer, volume.clone()));
                    let further = sharer.volumes.iter().filter(|_| !sharer.is_spread);
                    let new = further.filter(|it| seen.insert((*it).clone()));
                    queue.extend(new.map(|it| (&sharer.task, it.clone())));
                }
            }
        }
        group
    }
}

impl Sharer {
    /// Lists its tasks that have a node, and are to run.
    pub(super) fn placed<'a>(
        &'a self,
        state: &'a State,
    ) -> impl Iterator<Item = (&'a Task, &'a Node)> {
        state
            .tasks_of_service(self.task.service)
            .filter(|it| it.is_wanted() && (self.stands_for_all || it.slot == self.task.slot))
            .filter_map(|it| Some((&**it, &**state.node(it.node?)?)))
    }

    /// Returns the nodes on which its tasks use a volume.
    fn nodes_with(&self, state: &State, volume: &DataSource) -> BTreeSet<NodeId> {
        // A replacement is prepared elsewhere while its volume moves.
        let uses = |task: &Task| task.replaces.is_none() && volumes(state, task).contains(volume);
        self.placed(state).filter(|(task, _)| uses(task)).map(|(_, node)| node.id).collect()
    }

    /// Returns the nodes on which replicas of its service write to a volume, or have left data before
    /// it was scaled down; none if it has asked for several copies.
    fn copies_of_replicas(&self, state: &State, volume: &DataSource) -> BTreeSet<NodeId> {
        let has_several = state.volume_named(volume.as_str()).is_some_and(|it| it.copies.len() > 1);
        if !has_several || self.wants_own_copies || !writes(&self.task, volume) {
            return BTreeSet::new();
        }
        let mut nodes = self.nodes_with(state, volume);
        for copy in current_copies(state, volume.as_str()) {
            if copy.replicas.iter().any(|replica| replica.service == self.task.service_name) {
                nodes.insert(copy.node);
            }
        }
        nodes
    }
}

/// Returns the volumes in the spec of a task whose data is on a node.
pub(super) fn volumes(state: &State, task: &Task) -> BTreeSet<DataSource> {
    let mounts = task.data_mounts(None).into_iter();
    let kept = mounts
        .filter(|it| it.volume.is_some_and(|volume| is_kept(state, it.source.as_str(), volume)));
    kept.map(|mount| mount.source).collect()
}

/// Returns the setting by which a user has put the tasks of a service on several nodes.
pub(super) fn spread_by(spec: &ServiceSpec) -> Option<&'static str> {
    let (task, Some(replicas)) = (&spec.task, spec.mode.slots()) else {
        return Some("global mode");
    };
    [
        (task.max_per_node.is_some_and(|most| most.get() < replicas), "limit of replicas per node"),
        (!task.preferences.is_empty(), "placement preference"),
        (!task.host_ports.is_empty(), "host ports"),
        (task.options.host_network, "host network"),
    ]
    .into_iter()
    .find_map(|(spreads, setting)| (spreads && replicas > 1).then_some(setting))
}

/// Checks whether a service has asked for separate files on each node. Other settings that spread its
/// tasks say nothing about their data.
pub(super) fn wants_own_copies(spec: &ServiceSpec) -> bool {
    let Some(replicas) = spec.mode.slots() else { return true };
    spec.task.max_per_node.is_some_and(|most| most.get() < replicas)
}

/// Checks whether a spec allows a node, whatever the state of that is.
pub(super) fn allows(spec: &TaskSpec, node: &Node) -> bool {
    spec.constraints.iter().all(|constraint| node.meets(constraint))
        && spec.image.iter().all(|image| image.runs_on(&node.description.arch))
}

/// Lists the volumes in which the replicas of a service could get other files on each node, although it
/// has not asked for that. The state need not have the service yet.
pub fn scattered_volumes(state: &State, service: &Service) -> Vec<DataSource> {
    let spec = &service.spec;
    let task = Task::planned(service.id, spec, 1);
    let mut own = Vec::from_iter(volumes(state, &task));
    own.retain(|volume| replicas_mount_one(service.id, spec, volume));
    // A joiner runs where its owner does, so it has no choice of nodes.
    let owner = shared_network::owner(state, spec);
    let is_allowed = |node: &&Arc<Node>| {
        allows(&spec.task, node) && owner.is_none_or(|owner| allows(&owner.spec.task, node))
    };
    if own.is_empty() || wants_own_copies(spec) || state.nodes().filter(is_allowed).count() < 2 {
        return Vec::new();
    }
    let sharers = Sharers::of(state);
    own.retain(|volume| {
        let users = sharers.by_volume.get(volume).into_iter().flatten();
        let others: Vec<&Task> = users
            .map(|at| &sharers.all[*at].task)
            .filter(|it| it.service != service.id && it.spec.runtime == task.spec.runtime)
            .collect();
        let is_written = writes(&task, volume) || others.iter().any(|it| writes(it, volume));
        let stays_with_others = !others.is_empty()
            && spread_by(spec).is_none()
            && current_copies(state, volume.as_str()).len() < 2;
        is_written && !stays_with_others
    });
    own
}

fn writes(task: &Task, volume: &DataSource) -> bool {
    task.data_mounts(None).iter().any(|it| it.writable && it.source == *volume)
}

/// Lists the volumes that stand for other data on several nodes although nobody has asked for that, with
/// the host names of those nodes.
pub fn split_volumes(state: &State) -> Vec<(String, Vec<&str>)> {
    let sharers = Sharers::of(state);
    let split = |(volume, users): (&DataSource, &Vec<usize>)| {
        let shared = sharers.with(&sharers.all[*users.first()?].task, volume);
        let shared: Vec<&Sharer> = shared.iter().map(|at| &sharers.all[*at]).collect();
        let suits_all = |node: &Arc<Node>| {
            shared.iter().all(|it| !it.wants_own_copies && allows(&it.task.spec, node))
        };
        let mut nodes: BTreeSet<NodeId> =
            shared.iter().flat_map(|it| it.nodes_with(state, volume)).collect();
        if nodes.len() < 2 || !state.nodes().any(suits_all) {
            let mut each =
                users.iter().map(|at| sharers.all[*at].copies_of_replicas(state, volume));
            nodes = each.find(|nodes| nodes.len() > 1)?;
        }
        let hosts =
            nodes.iter().filter_map(|id| Some(state.node(*id)?.description.hostname.as_str()));
        Some((volume.to_string(), hosts.collect()))
    };
    sharers.by_volume.iter().filter_map(split).collect()
}

/// Tells a user where the volumes of a service have separate files, or keep its replicas together.
pub fn sharing_notes(state: &State, service: &Service) -> Vec<String> {
    let (spec, name) = (&service.spec, &service.spec.name);
    let [task, second] = [1, 2].map(|slot| Task::planned(service.id, spec, slot));
    let own = volumes(state, &task);
    if own.is_empty() || state.nodes().nth(1).is_none() || spec.labels.contains_key(RUN_LABEL) {
        return Vec::new();
    }
    let sharers = Sharers::of(state);
    let note = |volume: &DataSource| {
        let users = sharers.with(&task, volume);
        let is_replicated = spec.mode.slots() > Some(1) && volumes(state, &second).contains(volume);
        let suits_all =
            |node: &Node| users.iter().all(|at| allows(&sharers.all[*at].task.spec, node));
        let why = match spread_by(spec).filter(|_| is_replicated || spec.mode.is_global()) {
            _ if users.is_empty() => return None,
            Some(setting) => format!("{name} is spread by its {setting}"),
            None if !state.nodes().any(|node| suits_all(node)) => {
                "constraints keep the services that mount it apart".to_owned()
            }
            None if current_copies(state, volume.as_str()).len() > 1 => {
                "its copies are never merged".to_owned()
            }
            None if is_replicated => {
                return Some(format!(
                    "all replicas of {name} run on one node, because another service shares volume \
                     {volume}; max_replicas_per_node spreads them, each with its node's own files"
                ));
            }
            None => return None,
        };
        Some(format!("volume {volume} has separate files on each node: {why}"))
    };
    own.iter().filter_map(note).collect()
}
