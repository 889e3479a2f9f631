//! Removes volume records that refer to deleted nodes and services.

use crate::store::State;
use crate::volumes::image_declared::adopt;
use crate::volumes::usage;
use std::collections::BTreeMap;
use weft_proto::command::Change;
use weft_proto::object::Volume;
use weft_proto::{NodeId, ServiceId, VolumeId};

/// What is lost with a node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Loss {
    /// Changes that remove the records of its volumes.
    pub changes: Vec<Change>,
    /// Names of the volumes for which it has the last copy, or the copy of a service's replica.
    pub lost: Vec<String>,
    /// Those of them that a service waits for.
    pub missed: Vec<String>,
}

/// Returns what is lost when a node leaves the cluster. Volumes that only an image declared do not count.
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
    loss.lost.sort();
    loss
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
