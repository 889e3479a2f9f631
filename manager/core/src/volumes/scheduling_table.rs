//! Holds what one round of scheduling knows about data, and records where tasks are placed.

use crate::store::State;
use crate::volumes::copies::Copies;
use crate::volumes::image_declared::reported_by;
use crate::volumes::is_replicated;
use crate::volumes::sharing::Sharers;
use aws_lc_rs::digest::{SHA256, digest};
use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use weft_proto::object::{
    Author, DataEpoch, Meta, NestedVolumes, Node, NodeState, Replica, Task, Volume, VolumeCopy,
};
use weft_proto::spec::{
    DataSource, Labels, STACK_LABEL, VolumeSource, VolumeSpec, is_volume_name, stack_of,
};
use weft_proto::{NodeId, ServiceId, VolumeId};

/// The data of a state, and what one round of scheduling changes about it.
#[derive(Debug)]
pub struct VolumeTable<'a> {
    pub(super) state: &'a State,
    /// Nodes that have a volume, by its name, whether or not the cluster knows it.
    reported: OnceCell<BTreeMap<&'a str, BTreeSet<NodeId>>>,
    /// The highest epoch of each replica, and the nodes on which it has that.
    epochs: OnceCell<BTreeMap<&'a Replica, (DataEpoch, BTreeSet<NodeId>)>>,
    unconfirmed: OnceCell<Vec<&'a Task>>,
    /// New and changed volumes by name.
    drafts: BTreeMap<String, Volume>,
    /// The sources of data of the tasks that this round has placed.
    placed: BTreeSet<(DataSource, ServiceId, NodeId)>,
    /// Their slots and nodes.
    pub(super) assigned: Vec<(ServiceId, u32, NodeId)>,
    sharers: OnceCell<Sharers>,
}

impl<'a> VolumeTable<'a> {
    /// Reads the volumes of a state.
    pub fn new(state: &'a State) -> Self {
        VolumeTable {
            state,
            reported: OnceCell::new(),
            epochs: OnceCell::new(),
            unconfirmed: OnceCell::new(),
            drafts: BTreeMap::new(),
            placed: BTreeSet::new(),
            assigned: Vec::new(),
            sharers: OnceCell::new(),
        }
    }

    pub(super) fn copies<'b>(&'b self, source: &'b DataSource) -> Copies<'b> {
        Copies::of(self.state, source, self.volume(source.as_str()))
    }

    /// Lists the volumes that images have declared for the task's slot, on any node.
    pub(super) fn image_volumes(&self, task: &Task) -> Vec<DataSource> {
        if task.spec.image.is_none() {
            return Vec::new();
        }
        let prefix = task.volume_prefix();
        let on_nodes = self
            .state
            .data_names()
            .range::<str, _>((Bound::Included(prefix.as_str()), Bound::Unbounded))
            .map(String::as_str)
            .take_while(|name| name.starts_with(&prefix));
        let lost = self.state.lost_copies().iter().map(|lost| lost.source.as_str());
        let names: BTreeSet<&str> = on_nodes
            .chain(lost.filter(|name| name.starts_with(&prefix)))
            .filter(|name| task.keeps_image_volume(name))
            .collect();
        names.into_iter().map(|name| DataSource::Volume(name.to_owned())).collect()
    }

    /// Lists the tasks with mounts that the cluster no longer counts on, and that may still run.
    pub(super) fn unconfirmed(&self) -> &[&'a Task] {
        self.unconfirmed.get_or_init(|| {
            let state = self.state;
            let is_given_up = |task: &Task, node: &Node| {
                !task.is_wanted()
                    || node.status.state == NodeState::Down
                    || state.service(task.service).is_none_or(|service| service.stopped)
            };
            state
                .tasks()
                .filter(|task| !task.spec.mounts.is_empty() && !task.status.state.is_terminal())
                .filter(|task| {
                    let node = task.node.and_then(|id| state.node(id));
                    node.is_some_and(|node| is_given_up(task, node))
                })
                .map(|task| &**task)
                .collect()
        })
    }

    /// Checks whether a service can write to a source. Readers alone have no reason to be together.
    pub(super) fn has_writer(&self, source: &DataSource) -> bool {
        let ids = self.state.data_sources().services_with(source);
        ids.filter_map(|id| self.state.service(id))
            .flat_map(|service| Task::all_planned(service.id, &service.spec))
            .any(|task| task.data_mounts(None).iter().any(|it| it.writable && it.source == *source))
    }

    /// Lists the nodes on which other services mount the same source, since they are meant to share
    /// it. The record of a volume still names the old nodes while replacements are prepared.
    pub(super) fn placed_with(&self, source: &DataSource, task: &Task) -> BTreeSet<NodeId> {
        let is_other = |id: &ServiceId| {
            let service = self.state.service(*id);
            *id != task.service && service.is_some_and(|service| !service.spec.mode.is_global())
        };
        let mut others =
            self.state.data_sources().services_with(source).filter(is_other).peekable();
        if others.peek().is_none() {
            return BTreeSet::new();
        }
        let running = others
            .flat_map(|service| self.state.tasks_of_service(service))
            .filter(|other| other.is_wanted())
            .filter_map(|other| other.node);
        let placed = self.placed.iter().filter(|(other, id, _)| other == source && is_other(id));
        let mut nodes: BTreeSet<NodeId> = running.chain(placed.map(|(_, _, node)| *node)).collect();
        // Replicas still spread.
        let own = self.state.tasks_of_service(task.service).filter(|own| own.slot != task.slot);
        let placed = self.placed.iter().filter(|(_, id, _)| *id == task.service);
        let own = own.filter(|own| own.is_wanted()).filter_map(|own| own.node);
        for node in own.chain(placed.map(|(_, _, node)| *node)) {
            nodes.remove(&node);
        }
        nodes
    }

    /// Returns the epoch for a task that has just got its node: that of its replica, or the next one
    /// if the replica's newest data is not on that node.
    pub fn epoch(&self, task: &Task) -> Option<DataEpoch> {
        let may_have_data = task.spec.image.is_some() || !task.spec.mounts.is_empty();
        if !may_have_data || !is_replicated(self.state, task) {
            return None;
        }
        let epochs = self.epochs.get_or_init(|| {
            let mut epochs: BTreeMap<_, (DataEpoch, BTreeSet<NodeId>)> = BTreeMap::new();
            for node in self.state.nodes() {
                let reported = node.description.data.copies.values().map(|copy| &copy.replicas);
                let chosen = node.data_choices.values().map(|choice| &choice.replicas);
                for (replica, epoch) in reported.chain(chosen).flatten() {
                    let (newest, nodes) = epochs.entry(replica).or_default();
                    if epoch > newest {
                        (*newest, *nodes) = (*epoch, BTreeSet::new());
                    }
                    if epoch == newest {
                        nodes.insert(node.id);
                    }
                }
            }
            epochs
        });
        // Replicas for which an empty copy was chosen must see that this one's data is later.
        let mut first = DataEpoch::default().next();
        for (source, _) in self.sources(task) {
            let mut empty = self.copies(&source).all;
            empty.retain(|it| {
                it.is_chosen() && !it.had_data() && !it.replicas.contains_key(&task.replica())
            });
            first = empty
                .iter()
                .flat_map(|it| it.replicas.values())
                .fold(first, |first, at| first.max(at.next()));
        }
        Some(match epochs.get(&task.replica()) {
            Some((newest, nodes)) if nodes.iter().eq(&task.node) => first.max(*newest),
            Some((newest, _)) => first.max(newest.next()),
            None => first,
        })
    }

    /// Decides whether the node of a task compares the `VOLUME`s of its image with those of the last one.
    pub fn checks_image_volumes(&self, task: &Task) -> bool {
        let is_guarded = self.state.service(task.service).is_some_and(|service| {
            !service.spec.mode.is_job() && service.update.as_ref().is_none_or(|it| !it.forced)
        });
        is_guarded
            && task.spec.image.is_some()
            && !(task.spec.mounts.is_empty() && self.image_volumes(task).is_empty())
    }

    /// Decides what becomes of the `VOLUME`s below the mounts of a task. Its node cannot tell which
    /// anonymous volumes are on their way to it, or which ones its replica has left elsewhere.
    pub fn nested_volumes(&self, task: &Task) -> NestedVolumes {
        let has_mounts = task.spec.image.is_some() && !task.spec.mounts.is_empty();
        if !has_mounts || !self.state.is_finalized() {
            return NestedVolumes::Separate;
        }
        let except = self.image_volumes(task).iter().map(ToString::to_string).collect();
        NestedVolumes::Merged { except }
    }

    pub(super) fn sharers(&self) -> &Sharers {
        self.sharers.get_or_init(|| Sharers::of(self.state))
    }

    /// Checks whether the slot of a task has been placed on a copy of a volume before.
    pub(super) fn has_slot(&self, volume: &DataSource, task: &Task) -> bool {
        self.volume(volume.as_str()).is_some_and(|it| it.home(task.service, task.slot).is_some())
    }

    fn reported(&self) -> &BTreeMap<&'a str, BTreeSet<NodeId>> {
        self.reported.get_or_init(|| reported_by(self.state))
    }

    fn volume(&self, name: &str) -> Option<&Volume> {
        self.drafts.get(name).or_else(|| self.state.volume_named(name).map(|volume| &**volume))
    }

    /// Records that this round has given a task its node.
    pub fn assign(&mut self, task: &Task) {
        self.assigned.extend(task.node.map(|node| (task.service, task.slot, node)));
        self.record(task);
    }

    /// Records that a task with a node uses its volumes there. Changes nothing if that is known.
    pub fn record(&mut self, task: &Task) {
        let Some(node) = task.node.and_then(|id| self.state.node(id)) else {
            return;
        };
        let hostname = node.description.hostname.as_str();
        let mounts = task.data_mounts(None).into_iter();
        self.placed.extend(mounts.map(|mount| (mount.source, task.service, node.id)));
        // Tasks of jobs have no successors, and those of global services have no choice of node. A
        // volume that is named after the node does not pin a task either.
        let chooses = is_replicated(self.state, task);
        let slot = (task.service, task.slot);
        let anywhere = task.volumes(None);
        let volumes = task.volumes(Some((node.id, hostname)));
        for (name, source) in volumes.into_iter().filter(|(name, _)| is_volume_name(name)) {
            let chooses = chooses && anywhere.iter().any(|(other, _)| *other == name);
            let known = self.volume(&name);
            let home = known.and_then(|known| known.home(task.service, task.slot));
            let binds =
                chooses && home.is_none_or(|home| home != node.id && !self.stays(task, home));
            if !binds && known.is_some_and(|known| known.copies.contains_key(&node.id)) {
                continue;
            }
            let mut volume =
                known.cloned().unwrap_or_else(|| self.new_volume(&name, source, task, node));
            // A volume that was created in advance gets its data only now.
            if volume.copies.is_empty() && task.hostnames.are_task_names() {
                volume.hostnames = task.hostnames;
            }
            volume.copies.entry(node.id).or_default();
            if binds {
                volume.copies.retain(|other, copy| {
                    let left = copy.slots.remove(&slot) && copy.slots.is_empty();
                    if *other == node.id {
                        copy.slots.insert(slot);
                    }
                    !left || self.may_have(*other, &name)
                });
            }
            self.drafts.insert(name, volume);
        }
    }

    /// Checks whether another task of the slot is still to run on a node. Until it has stopped, its
    /// data counts as being there.
    fn stays(&self, task: &Task, node: NodeId) -> bool {
        self.state.tasks_of_node(node).any(|other| {
            (other.service, other.slot) == (task.service, task.slot) && other.is_wanted()
        })
    }

    /// Returns false if a node is known not to have a volume.
    fn may_have(&self, node: NodeId, name: &str) -> bool {
        self.state.node(node).is_some_and(|node| {
            let description = &node.description;
            description.volumes.contains(name)
                || description.data.copies.contains_key(&DataSource::Volume(name.to_owned()))
        })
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
            id: derived_id(task.id.as_str(), name),
            spec: VolumeSpec {
                name: name.to_owned(),
                driver: source.driver.clone(),
                options: expand(&source.driver_options),
                labels: self.with_stack(expand(&source.labels), task),
            },
            slot: source.name.is_none().then(|| task.name()),
            replaced_at: None,
            dump_author: self.dump_author(source, task),
            hostnames: task.hostnames,
            copies: there.map(|node| (*node, VolumeCopy::default())).collect(),
        }
    }

    /// Returns who gave a mount its dump command. One that is filled in from the service's labels has
    /// no single author.
    fn dump_author(&self, source: &VolumeSource, task: &Task) -> Option<Author> {
        let is_plain = |key: &String| task.spec.template_labels.is_empty() || !key.contains("{{");
        let key = source.dump_key().filter(is_plain)?;
        self.state.service(task.service)?.dump_authors.get(&key).copied()
    }

    /// Adds the label of the service's stack, which decides who may see the volume. It does not make
    /// the stack its owner: only a mount's own label does.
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

/// Derives the ID of a volume from something unique that causes it, such as the ID of its first task.
pub fn derived_id(cause: &str, name: &str) -> VolumeId {
    let hash = digest(&SHA256, format!("volume {cause} {name}").as_bytes());
    let bits = hash.as_ref().first_chunk::<16>();
    VolumeId::from_entropy(bits.map_or(0, |bits| u128::from_be_bytes(*bits)))
}
