//! Removes volume records that refer to deleted nodes and services.

use crate::store::{Claim, State};
use crate::volumes::copies::SUPERSEDED;
use crate::volumes::image_declared::adopt;
use crate::volumes::{VolumeTable, pinning_volumes, usage};
use std::collections::BTreeMap;
use std::sync::Arc;
use weft_proto::command::Change;
use weft_proto::object::{Content, DataChoice, Node, Replica, Task, Volume};
use weft_proto::{NodeId, ServiceId, VolumeId};

/// What is lost with a node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Loss {
    /// Changes that remove the records of its volumes.
    pub changes: Vec<Change>,
    /// Volumes of which it has the last copy, and volumes and bind mounts with a replica's data.
    pub lost: Vec<String>,
    /// Those of them that a service waits for.
    pub missed: Vec<String>,
}

/// Returns what is lost when a node leaves the cluster.
pub fn without_node(state: &State, node: NodeId) -> Loss {
    let mut loss = Loss::default();
    for volume in state.volumes() {
        let Some(copy) = volume.copies.get(&node) else {
            continue;
        };
        let mut rest = Volume::clone(volume);
        rest.copies.remove(&node);
        let kept = volume.is_kept_by_node();
        let last = rest.copies.is_empty();
        loss.changes.push(if kept && last { Change::remove(rest) } else { Change::update(rest) });
        if !kept {
            continue;
        }
        let name = &volume.spec.name;
        let missed = copy.slots.iter().any(|(id, _)| state.service(*id).is_some());
        if missed {
            loss.missed.push(name.clone());
        }
        if missed || last && volume.slot.is_none() {
            loss.lost.push(name.clone());
        }
    }
    if let Some(node) = state.node(node) {
        without_current_copies(state, node, &mut loss);
    }
    for names in [&mut loss.lost, &mut loss.missed] {
        names.sort();
        names.dedup();
    }
    loss
}

/// Adds the data that replicas have used last on a node, and marks their older copies on other
/// nodes, which would otherwise pass for current.
fn without_current_copies(state: &State, node: &Node, loss: &mut Loss) {
    let table = VolumeTable::new(state);
    let mut marked: BTreeMap<NodeId, Node> = BTreeMap::new();
    let used = node.description.data.copies.iter().filter(|(_, copy)| !copy.replicas.is_empty());
    for (source, _) in used {
        let copies = table.copies(source);
        let Some(own) = copies.all.iter().find(|copy| copy.node.id == node.id) else { continue };
        let current = own.replicas.keys().filter(|replica| !copies.is_outdated_for(own, replica));
        for replica in current {
            let waits = |task: &Arc<Task>| {
                task.replica() == *replica
                    && pinning_volumes(state, task).iter().any(|name| name == source.as_str())
            };
            if own.has_data() && state.tasks_of_node(node.id).any(waits) && exists(state, replica) {
                loss.missed.push(source.to_string());
                loss.lost.push(source.to_string());
            }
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
    loss.changes.extend(marked.into_values().map(Change::update));
}

fn exists(state: &State, replica: &Replica) -> bool {
    state.holder(&Claim::ServiceName(replica.service.folded())).is_some()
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
