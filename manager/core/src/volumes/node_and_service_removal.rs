//! Updates the records of volumes when nodes and services are removed.

use crate::job_overlap::held_job;
use crate::store::State;
use crate::volumes::copies::SUPERSEDED;
use crate::volumes::image_declared::adopt;
use crate::volumes::lost_copies::{exists, set_lost};
use crate::volumes::{VolumeTable, held_storage, slot_in_name, usage, ways_back};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use weft_proto::command::Change;
use weft_proto::object::{
    BackupLocation, Content, DataChoice, LostCopy, Node, NodeState, Object, Service, Task, Volume,
};
use weft_proto::spec::{DataSource, is_protection_label};
use weft_proto::{NodeId, ServiceId, VolumeId};

/// What is lost with a node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Loss {
    /// Changes that take the node out of the records of its volumes.
    pub changes: Vec<Change>,
    /// Describes the volumes and bind mounts whose current data a service has there.
    pub missed: Vec<String>,
    /// The copies that tasks wait for, until the data is back or a user gives it up.
    pub awaited: Vec<LostCopy>,
    /// The volumes and bind mounts that have no backup and no spare copy.
    pub only_copies: Vec<String>,
    /// The commands that bring the others back.
    pub ways_back: Vec<String>,
    /// Describes its tasks that keep others off shared storage, or a job from running again.
    pub writers: Vec<String>,
    /// The services that are stopped, since their only writer of shared storage is there, or their job.
    pub stopped: BTreeSet<String>,
    /// Describes the spare copies on it, and the anonymous volumes that no service uses.
    pub spares: Vec<String>,
    /// Describes what no service needs now, and no other node has: volumes with data, and backups.
    pub unused: Vec<String>,
}

impl Loss {
    /// Checks whether a user has to confirm it.
    pub fn needs_force(&self) -> bool {
        !(self.missed.is_empty() && self.unused.is_empty() && self.writers.is_empty())
    }

    /// Tells a user how the tasks go on, and what else goes with the node.
    pub fn warnings(&self) -> Vec<String> {
        let mut warnings = Vec::new();
        let mut waiting =
            self.awaited.iter().filter(|it| self.missed.contains(&it.source.describe()));
        if let Some(first) = waiting.next() {
            let mut names = vec![first.source.describe()];
            names.extend(waiting.map(|it| it.source.describe()));
            let source = if names.len() == 1 { first.source.as_str() } else { "NAME" };
            let mut ways = self.ways_back.clone();
            ways.push("they start on the data if the machine joins again".to_owned());
            ways.push(format!("`weft volume use {source} NODE --empty` starts without it"));
            warnings.push(format!("tasks wait for {}: {}", names.join(", "), ways.join("; ")));
        }
        if !self.writers.is_empty() {
            warnings.push(format!(
                "{}, and other tasks take over now: make sure that the machine is switched off",
                self.writers.join(", ")
            ));
        }
        for service in &self.stopped {
            warnings.push(format!(
                "service {service} is stopped, since the machine may still run its task, and no second \
                 one may start: switch the machine off, and then run `weft service start {service}`"
            ));
        }
        let left = [self.unused.as_slice(), &self.spares].concat();
        if !left.is_empty() {
            warnings.push(format!("these are now only on the node's disk: {}", left.join(", ")));
        }
        warnings
    }

    /// Returns its changes, with one that only touches the cluster unless they change that anyway.
    pub fn with_guard(mut self, guard: Option<Change>) -> Vec<Change> {
        let is_cluster = |it: &Change| matches!(it, Change::Put { object: Object::Cluster(_), .. });
        let is_needed = !self.changes.iter().any(is_cluster);
        self.changes.extend(guard.filter(|_| is_needed));
        self.changes
    }
}

/// Returns what goes with a node that a user removes. That gives up the machine, and not its data.
pub fn without_node(state: &State, id: NodeId) -> Loss {
    let (_, changes) = lost_with(state, &[id]);
    let mut loss = Loss { changes, ..Loss::default() };
    for copy in state.node(id).into_iter().flat_map(|node| possible_data(state, node)) {
        let ways = ways_back(state, &copy.source, &[id]);
        if copy.was_empty && ways.is_empty() {
            continue;
        }
        let name = copy.source.as_str();
        let volume = state.volume_named(name);
        let is_placed = volume.and_then(|it| it.copies.get(&id)).is_some_and(|placed| {
            placed.slots.iter().any(|(service, _)| state.service(*service).is_some())
        });
        let list = if is_placed || copy.replicas.keys().any(|replica| exists(state, replica)) {
            &mut loss.missed
        } else if volume.is_some_and(|volume| volume.slot.is_none()) {
            &mut loss.unused
        } else {
            // No service gets the anonymous volume of a removed one again, so that holds no node.
            &mut loss.spares
        };
        list.push(copy.source.describe());
        if ways.is_empty() {
            loss.only_copies.push(name.to_owned());
        }
        loss.ways_back.extend(ways);
        loss.awaited.push(copy);
    }
    loss.changes.extend(set_lost(state, [state.lost_copies(), &loss.awaited].concat()));
    if let Some(node) = state.node(id) {
        loss.changes.extend(mark_outdated(state, node));
        let spares = node.description.data.spares.iter();
        loss.spares.extend(spares.map(|it| format!("{} copy of volume {}", it.role, it.volume)));
        let removed = node.description.data.removed.iter();
        loss.spares.extend(removed.map(|it| format!("removed volume {}", it.volume.reference())));
    }
    loss.unused.extend(backups_on(state, id));
    loss.writers =
        state.tasks_of_node(id).filter_map(|task| describe_writer(state, task)).collect();
    loss.spares.sort();
    loss.spares.dedup();
    loss
}

/// Returns what goes with a node that a user revokes. That cannot wait until the machine is switched
/// off, so the services that would start a second writer or run of a job beside it are stopped instead.
pub fn without_revoked_node(state: &State, id: NodeId) -> Loss {
    let mut loss = Loss { writers: Vec::new(), ..without_node(state, id) };
    for task in state.tasks_of_node(id) {
        let service = state.service(task.service).filter(|service| !service.stopped);
        match service {
            Some(service)
                if held_storage(state, task).is_some() || held_job(state, task).is_some() =>
            {
                if loss.stopped.insert(service.spec.name.to_string()) {
                    let stopped = Service { stopped: true, ..Service::clone(service) };
                    loss.changes.push(Change::update(stopped));
                }
            }
            _ => loss.writers.extend(describe_writer(state, task)),
        }
    }
    loss
}

fn describe_writer(state: &State, task: &Task) -> Option<String> {
    if let Some(source) = held_storage(state, task) {
        return Some(format!("{} may be writing to {}", task.name(), source.describe()));
    }
    let node = state.node(task.node?)?;
    (is_silent(node) && held_job(state, task).is_some())
        .then(|| format!("{} may still be running", task.name()))
}

fn is_silent(node: &Node) -> bool {
    node.status.state == NodeState::Down || node.is_away()
}

/// Describes the backups in the targets on the disk of a node.
fn backups_on(state: &State, node: NodeId) -> impl Iterator<Item = String> {
    let targets =
        state.backup_targets().filter(move |it| it.location == BackupLocation::Node(node));
    targets
        .filter(|target| {
            state.backup_repositories().any(|it| it.target == target.id && !it.backups.is_empty())
        })
        .map(|target| format!("the backups in target {}", target.name))
}

/// Returns the current copies on some nodes, and the changes that take these nodes out of the records
/// of volumes. A record outlives its last node, since it has the settings of backups and standby.
pub fn lost_with(state: &State, nodes: &[NodeId]) -> (Vec<LostCopy>, Vec<Change>) {
    let table = VolumeTable::new(state);
    let removed = nodes.iter().filter_map(|id| state.node(*id));
    let reported =
        removed.flat_map(|node| node.description.data.copies.keys().map(move |it| (node, it)));
    let lost: Vec<LostCopy> =
        reported.filter_map(|(node, source)| current_copy(&table, node, source, nodes)).collect();
    let change = |volume: &Arc<Volume>| {
        let mut rest = Volume::clone(volume);
        rest.copies.retain(|node, _| !nodes.contains(node));
        let is_needed = !rest.copies.is_empty()
            || rest.slot.is_none()
            || !rest.is_kept_by_node()
            || rest.spec.labels.keys().any(|key| is_protection_label(key))
            || lost.iter().any(|lost| lost.source.as_str() == rest.spec.name);
        if is_needed { Change::update(rest) } else { Change::remove(rest) }
    };
    let affected =
        state.volumes().filter(|it| nodes.iter().any(|node| it.copies.contains_key(node)));
    let changes = affected.map(change).collect();
    (lost, changes)
}

/// Returns the current copies on a node, as having data unless its reports rule that out.
fn possible_data(state: &State, node: &Node) -> Vec<LostCopy> {
    let table = VolumeTable::new(state);
    // What it lists and could not inspect may have data too.
    let listed = node.description.volumes.iter().filter(|name| state.volume_named(name).is_some());
    let mut sources: BTreeSet<DataSource> = listed.cloned().map(DataSource::Volume).collect();
    sources.extend(node.description.data.copies.keys().chain(node.data_choices.keys()).cloned());
    let describe = |source: &DataSource| {
        let mut copy = chosen_copy(&table, node, source)
            .or_else(|| current_copy(&table, node, source, &[node.id]))?;
        // A task may have written to it since the last report. Deployed files wait for no node.
        if is_silent(node)
            && !state.tasks_of_node(node.id).any(|it| it.spec.deploys_files_to(source))
        {
            copy.was_empty = false;
        }
        Some(copy)
    };
    sources.iter().filter_map(describe).collect()
}

/// Describes a node's copy if a user has chosen it. Even an empty one has the epochs by which it outranks
/// the data that was given up for it, and that may return with its machine.
fn chosen_copy(table: &VolumeTable<'_>, node: &Node, source: &DataSource) -> Option<LostCopy> {
    let copies = table.copies(source);
    let own =
        copies.all.iter().find(|it| it.node.id == node.id && it.is_chosen() && !it.had_data())?;
    let mut replicas = own.replicas.clone();
    replicas.retain(|replica, _| !copies.is_outdated_for(own, replica));
    let source = source.clone();
    let hostname = own.hostname().to_owned();
    (!replicas.is_empty()).then_some(LostCopy { source, hostname, replicas, was_empty: false })
}

/// Describes a node's copy of a source, if tasks would miss it.
fn current_copy(
    table: &VolumeTable<'_>,
    node: &Node,
    source: &DataSource,
    gone: &[NodeId],
) -> Option<LostCopy> {
    let (state, copies) = (table.state, table.copies(source));
    let own =
        copies.all.iter().find(|it| it.node.id == node.id && it.content != Content::Shared)?;
    let mut replicas = own.replicas.clone();
    replicas.retain(|replica, _| !copies.is_outdated_for(own, replica));
    let is_missed = match source {
        DataSource::Bind(_) => own.had_data() && replicas.keys().any(|it| exists(state, it)),
        DataSource::Volume(name) => {
            // What an image declares may not be recorded yet.
            let is_anonymous = match state.volume_named(name) {
                Some(volume) if volume.is_kept_by_node() => volume.slot.is_some(),
                None if slot_in_name(name).is_some() => true,
                Some(_) | None => return None,
            };
            let is_last = own.replicas.is_empty()
                && copies.all.iter().all(|it| gone.contains(&it.node.id) || !it.has_data());
            let may_be_written = own.in_use && !is_anonymous;
            own.had_data() && is_last || !replicas.is_empty() && (own.had_data() || may_be_written)
        }
    };
    let source = source.clone();
    let hostname = own.hostname().to_owned();
    is_missed.then_some(LostCopy { source, hostname, replicas, was_empty: !own.had_data() })
}

/// Marks the older copies of the replicas whose current ones are on a node. They would otherwise pass
/// for current.
fn mark_outdated(state: &State, node: &Node) -> Vec<Change> {
    let table = VolumeTable::new(state);
    let mut marked: BTreeMap<NodeId, Node> = BTreeMap::new();
    let used = node.description.data.copies.iter().filter(|(_, copy)| !copy.replicas.is_empty());
    for (source, _) in used {
        let copies = table.copies(source);
        let Some(own) = copies.all.iter().find(|copy| copy.node.id == node.id) else { continue };
        let current = own.replicas.keys().filter(|replica| !copies.is_outdated_for(own, replica));
        for replica in current {
            let older = copies.all.iter().filter(|copy| {
                copy.content == Content::Data && copies.is_outdated_for(copy, replica)
            });
            for copy in older {
                let other = marked.entry(copy.node.id).or_insert_with(|| copy.node.clone());
                let choice = other.data_choices.entry(source.clone()).or_insert(DataChoice {
                    id: state.revision().saturating_add(1),
                    replicas: BTreeMap::new(),
                });
                choice.replicas.insert(replica.clone(), SUPERSEDED);
            }
        }
    }
    marked.into_values().map(Change::update).collect()
}

/// Drops the slots of services that are gone or do not mount a volume any more, and adds volumes that only
/// their nodes know of. `drafts`: new and changed volumes, which it completes.
pub fn tidy(state: &State, drafts: &mut BTreeMap<VolumeId, Volume>) {
    adopt(state, drafts);
    for volume in state.volumes() {
        let gone = |(id, slot): &(ServiceId, u32)| {
            let service = state.service(*id);
            !service.is_some_and(|service| usage::has(service, *slot, &volume.spec.name))
        };
        if volume.copies.values().any(|copy| copy.slots.iter().any(gone)) {
            let draft = drafts.entry(volume.id).or_insert_with(|| Volume::clone(volume));
            for copy in draft.copies.values_mut() {
                copy.slots.retain(|slot| !gone(slot));
            }
        }
    }
    drafts.retain(|id, draft| state.volume(*id).is_none_or(|known| **known != *draft));
}
