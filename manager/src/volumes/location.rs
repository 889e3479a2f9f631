//! Finds the nodes where a task has its data, and records where new data is created.

use crate::store::State;
use crate::volumes::image_declared::reported_by;
use crate::volumes::is_kept;
use aws_lc_rs::digest::{SHA256, digest};
use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use weft_proto::object::{Feature, Meta, Node, Task, Volume, VolumeCopy};
use weft_proto::spec::{
    Labels, Mode, STACK_LABEL, VolumeSource, VolumeSpec, is_volume_name, stack_of,
};
use weft_proto::{NodeId, VolumeId};

/// The nodes on which a task's volumes allow it to run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Home {
    /// On any node: its data is nowhere yet, or can be reached from everywhere.
    Anywhere,
    /// On one of these nodes, which have this volume.
    On(BTreeSet<NodeId>, String),
    /// Preferably on one of these nodes. Its image declares volumes that the user did not request,
    /// and a stateless service must not wait for a dead node.
    Prefer(BTreeSet<NodeId>),
    /// On no node: two of its volumes are on different ones.
    Nowhere([(String, BTreeSet<NodeId>); 2]),
}

/// The volumes of a state, and what one round of scheduling changes about them.
#[derive(Debug)]
pub struct VolumeTable<'a> {
    state: &'a State,
    /// Nodes that have a volume, by its name, whether or not the cluster knows it.
    reported: OnceCell<BTreeMap<&'a str, BTreeSet<NodeId>>>,
    /// New and changed volumes by name.
    drafts: BTreeMap<String, Volume>,
    /// A manager of an older release would lose what is recorded.
    disabled: bool,
}

impl<'a> VolumeTable<'a> {
    /// Reads the volumes of a state.
    pub fn new(state: &'a State) -> Self {
        VolumeTable {
            state,
            reported: OnceCell::new(),
            drafts: BTreeMap::new(),
            disabled: state.manager_without(Feature::Volumes).is_some(),
        }
    }

    /// Returns where a task of a service may run. Tasks of global services have a node already.
    pub fn home(&self, task: &Task) -> Home {
        let mut found: Option<(BTreeSet<NodeId>, String)> = None;
        for (name, source) in task.volumes(None) {
            if !is_kept(self.state, &name, source) {
                continue;
            }
            let Some(nodes) = self.nodes_for(&name, task) else {
                continue;
            };
            found = match found {
                None => Some((nodes, name)),
                Some((before, first)) => {
                    let both: BTreeSet<NodeId> = before.intersection(&nodes).copied().collect();
                    if both.is_empty() {
                        return Home::Nowhere([(first, before), (name, nodes)]);
                    }
                    // Name the most restrictive volume as the reason.
                    let first = if both.len() < before.len() { name } else { first };
                    Some((both, first))
                }
            };
        }
        match found {
            Some((nodes, name)) => Home::On(nodes, name),
            None => self.declared(task).map_or(Home::Anywhere, Home::Prefer),
        }
    }

    /// Returns the nodes with data of a volume for this slot; `None` if it may start anywhere.
    fn nodes_for(&self, name: &str, task: &Task) -> Option<BTreeSet<NodeId>> {
        let copies: BTreeMap<NodeId, &VolumeCopy> = self
            .volume(name)
            .into_iter()
            .flat_map(|volume| &volume.copies)
            .filter(|(node, _)| self.state.node(**node).is_some())
            .map(|(node, copy)| (*node, copy))
            .collect();
        if copies.is_empty() {
            return self.reported().get(name).cloned();
        }
        let mut own =
            copies.iter().filter(|(_, copy)| copy.slots.contains(&(task.service, task.slot)));
        if let Some((node, _)) = own.next() {
            return Some([*node].into());
        }
        let used = |copy: &VolumeCopy| copy.slots.iter().any(|(id, _)| *id == task.service);
        let free: BTreeSet<NodeId> =
            copies.iter().filter(|(_, copy)| !used(copy)).map(|(node, _)| *node).collect();
        (!free.is_empty()).then_some(free)
    }

    /// Returns the node with the volumes that an image declared for the slot's last task.
    fn declared(&self, task: &Task) -> Option<BTreeSet<NodeId>> {
        task.spec.image.as_ref()?;
        let prefix = format!("{}-", task.volume_prefix());
        let from = (Bound::Included(prefix.as_str()), Bound::Unbounded);
        let nodes: BTreeSet<NodeId> = self
            .reported()
            .range::<str, _>(from)
            .take_while(|(name, _)| name.starts_with(&prefix))
            .flat_map(|(_, nodes)| nodes)
            .copied()
            .collect();
        if nodes.len() < 2 {
            return (!nodes.is_empty()).then_some(nodes);
        }
        // It has moved before: the newest data counts.
        let last = self
            .state
            .tasks_of_service(task.service)
            .filter(|other| other.slot == task.slot && other.id != task.id)
            .max_by_key(|other| other.meta.created_at);
        Some(
            last.and_then(|last| last.node)
                .filter(|n| nodes.contains(n))
                .map_or(nodes, |node| [node].into()),
        )
    }

    fn reported(&self) -> &BTreeMap<&'a str, BTreeSet<NodeId>> {
        self.reported.get_or_init(|| reported_by(self.state))
    }

    fn volume(&self, name: &str) -> Option<&Volume> {
        self.drafts.get(name).or_else(|| self.state.volume_named(name).map(|volume| &**volume))
    }

    /// Records that a task with a node uses its volumes there. Changes nothing if that is known.
    pub fn record(&mut self, task: &Task) {
        let Some(node) = task.node.and_then(|id| self.state.node(id)).filter(|_| !self.disabled)
        else {
            return;
        };
        let hostname = node.description.hostname.as_str();
        // Tasks of jobs have no successors, and those of global services have no choice of node. A
        // volume that is named after the node does not pin a task either.
        let service = self.state.service(task.service);
        let chooses =
            service.is_some_and(|service| matches!(service.spec.mode, Mode::Replicated { .. }));
        let anywhere = task.volumes(None);
        let volumes = task.volumes(Some((node.id, hostname)));
        for (name, source) in volumes.into_iter().filter(|(name, _)| is_volume_name(name)) {
            let chooses = chooses && anywhere.iter().any(|(other, _)| *other == name);
            let known = self.volume(&name);
            let done = |known: &Volume| !chooses || self.is_bound(known, task);
            if known.is_some_and(|known| known.copies.contains_key(&node.id) && done(known)) {
                continue;
            }
            let mut volume =
                known.cloned().unwrap_or_else(|| self.new_volume(&name, source, task, node));
            let bound = self.is_bound(&volume, task);
            let copy = volume.copies.entry(node.id).or_default();
            if chooses && !bound {
                copy.slots.insert((task.service, task.slot));
            }
            self.drafts.insert(name, volume);
        }
    }

    /// Checks whether the slot of a task keeps data on a node of the cluster.
    fn is_bound(&self, volume: &Volume, task: &Task) -> bool {
        volume.home(task.service, task.slot).is_some_and(|node| self.state.node(node).is_some())
    }

    fn new_volume(&self, name: &str, source: &VolumeSource, task: &Task, node: &Node) -> Volume {
        let expand = |labels: &Labels| -> Labels {
            let filled = |text: &String| task.expand(text, node.id, &node.description.hostname);
            labels.iter().map(|(key, text)| (key.clone(), filled(text))).collect()
        };
        // Nodes with a pre-existing volume of this name keep it for other slots.
        let there = self.reported().get(name).into_iter().flatten();
        Volume {
            meta: Meta::default(),
            id: new_id(name, task),
            spec: VolumeSpec {
                name: name.to_owned(),
                driver: source.driver.clone(),
                options: expand(&source.driver_options),
                labels: self.with_stack(expand(&source.labels), task),
            },
            slot: source.name.is_none().then(|| task.name()),
            copies: there.map(|node| (*node, VolumeCopy::default())).collect(),
        }
    }

    /// Adds the label of the service's stack, which decides who may see the volume.
    fn with_stack(&self, mut labels: Labels, task: &Task) -> Labels {
        let service = self.state.service(task.service);
        let stack = service.and_then(|service| stack_of(&service.spec.labels));
        if let (None, Some(stack)) = (stack_of(&labels), stack) {
            labels.insert(STACK_LABEL.to_owned(), stack.to_owned());
        }
        labels
    }

    /// Returns the new and changed volumes.
    pub fn into_drafts(self) -> BTreeMap<VolumeId, Volume> {
        self.drafts.into_values().map(|volume| (volume.id, volume)).collect()
    }
}

/// Derives the ID of a volume from the first task that mounts it, whose own is random.
fn new_id(name: &str, task: &Task) -> VolumeId {
    let hash = digest(&SHA256, format!("volume {} {name}", task.id).as_bytes());
    let bits = hash.as_ref().first_chunk::<16>();
    VolumeId::from_entropy(bits.map_or(0, |bits| u128::from_be_bytes(*bits)))
}
