//! Lists who uses a volume.

use crate::store::State;
use crate::volumes::image_declared::owner;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;
use weft_proto::object::{Node, NodeState, Service, Task};
use weft_proto::spec::{Labels, MountSource, VolumeSource};
use weft_proto::{Name, NodeId};

/// What uses a volume, as far as the caller may see it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum VolumeUser {
    /// A service of another stack.
    HiddenService,
    /// A task of another stack.
    HiddenTask,
    /// A service.
    Service(Name),
    /// A task, by its name.
    Task(String),
}

impl fmt::Display for VolumeUser {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::HiddenService => f.write_str("a service outside of your stack"),
            Self::HiddenTask => f.write_str("a task outside of your stack"),
            Self::Service(name) => write!(f, "service {name}"),
            Self::Task(name) => write!(f, "task {name}"),
        }
    }
}

/// Returns the users of all volumes by name: services that mount them, in a slot that they have now, and
/// other tasks that have not ended, like `task db.1`. Services are named if the caller `sees` their labels.
pub fn users(
    state: &State,
    sees: impl Fn(&Labels) -> bool,
) -> BTreeMap<String, BTreeSet<VolumeUser>> {
    let named = |service: &Service| {
        if sees(&service.spec.labels) {
            VolumeUser::Service(service.spec.name.clone())
        } else {
            VolumeUser::HiddenService
        }
    };
    let mut users: BTreeMap<String, BTreeSet<VolumeUser>> = BTreeMap::new();
    for service in state.services().filter(|service| mounts(service)) {
        let slots = slots(state, service).into_iter();
        for name in slots.flat_map(|slot| names(state, service, slot)) {
            users.entry(name).or_default().insert(named(service));
        }
    }
    // Volumes declared by images are not in any spec.
    for volume in state.volumes().filter(|volume| volume.slot.is_some()) {
        let name = &volume.spec.name;
        let owner = owner(state, name);
        if let Some((service, _)) = owner.filter(|(service, slot)| *slot <= slots_now(service)) {
            users.entry(name.clone()).or_default().insert(named(service));
        }
    }
    let live = state.tasks().filter(|task| {
        !task.spec.mounts.is_empty() && task.node.is_some() && !task.status.state.is_terminal()
    });
    for task in live {
        let node = task.node.and_then(|id| state.node(id));
        // A task that should stop, on a node that is down, is assumed to use nothing.
        let responses = |node: &Node| node.status.state != NodeState::Down && !node.is_away();
        let Some(node) = node.filter(|node| task.is_wanted() || responses(node)) else {
            continue;
        };
        let place = (node.id, node.description.hostname.as_str());
        let service = state.service(task.service);
        // The stack of a removed service's task is no longer known.
        let labels = service.map(|service| service.spec.labels.clone());
        let (service, own) = if sees(&labels.unwrap_or_default()) {
            (VolumeUser::Service(task.service_name.clone()), VolumeUser::Task(task.name()))
        } else {
            (VolumeUser::HiddenService, VolumeUser::HiddenTask)
        };
        for (name, _) in task.volumes(Some(place)) {
            let users = users.entry(name).or_default();
            if !users.contains(&service) {
                users.insert(own.clone());
            }
        }
    }
    users
}

/// Returns the names of a slot's volumes: on all nodes, where they depend on the node.
fn names(state: &State, service: &Service, slot: u32) -> Vec<String> {
    let task = Task::planned(service.id, &service.spec, slot);
    let name = |(name, _): (String, &VolumeSource)| name;
    let anywhere = task.volumes(None);
    if anywhere.len() == task.volumes(Some((NodeId::FIRST, ""))).len() {
        return anywhere.into_iter().map(name).collect();
    }
    let on = |node: &Arc<Node>| {
        let place = (node.id, node.description.hostname.as_str());
        task.volumes(Some(place)).into_iter().map(name).collect::<Vec<_>>()
    };
    // The slots of global services are the numbers of nodes, and each has a task on its own.
    let is_global = service.spec.mode.slots().is_none();
    let own = |node: &&Arc<Node>| !is_global || u32::from(node.number.get()) == slot;
    state.nodes().filter(own).flat_map(on).collect()
}

/// Checks whether a slot of a service has a volume of this name, or gets it back by a rollback.
pub(super) fn has(service: &Service, slot: u32, name: &str) -> bool {
    let specs = [Some(&service.spec), service.previous.as_deref()];
    specs.into_iter().flatten().any(|spec| {
        let task = Task::planned(service.id, spec, slot);
        task.volumes(None).into_iter().any(|(other, _)| other == name)
    })
}

fn slots_now(service: &Service) -> u32 {
    // The slots of global services are the numbers of nodes.
    service.spec.mode.slots().unwrap_or(u32::MAX)
}

fn mounts(service: &Service) -> bool {
    service.spec.task.mounts.iter().any(|mount| matches!(mount.source, MountSource::Volume(_)))
}

/// Returns the slots that have their own volume names. A service without tasks still keeps its
/// data.
fn slots(state: &State, service: &Service) -> Vec<u32> {
    let mut mounts = service.spec.task.mounts.iter();
    let by_slot = mounts.any(|mount| match &mount.source {
        MountSource::Volume(volume) => volume.name.as_ref().is_none_or(|name| name.contains("{{")),
        MountSource::Bind(_) | MountSource::Tmpfs(_) => false,
    });
    match (by_slot, service.spec.mode.slots()) {
        (false, _) => vec![1],
        (true, Some(slots)) => (1..=slots.max(1)).collect(),
        // Those of global services are the numbers of nodes.
        (true, None) => state.nodes().map(|node| node.number.get().into()).collect(),
    }
}
