//! Finds the copies of a volume that have its current data.

use crate::store::State;
use crate::volumes::VolumeTable;
use std::collections::BTreeSet;
use weft_proto::NodeId;
use weft_proto::object::{Content, DataEpoch, Replica};
use weft_proto::spec::DataSource;
use weft_proto::time::Timestamp;

/// A copy that tasks would use, or would wait for because it is lost.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CurrentCopy {
    /// Its node.
    pub node: NodeId,
    /// What it holds.
    pub content: Content,
    /// The replicas whose copy it is.
    pub replicas: BTreeSet<Replica>,
}

/// Lists the copies of a volume that have or had data, and are not outdated. Those that no replica
/// has used count only if there is no other.
pub fn current_copies(state: &State, name: &str) -> Vec<CurrentCopy> {
    let (table, source) = (VolumeTable::new(state), DataSource::Volume(name.to_owned()));
    let copies = table.copies(&source);
    let mut found: Vec<CurrentCopy> = copies
        .all
        .iter()
        .filter(|copy| copy.had_data() && !copies.is_outdated(copy))
        .map(|copy| {
            let own = copy.replicas.keys().filter(|one| !copies.is_outdated_for(copy, one));
            CurrentCopy {
                node: copy.node.id,
                content: copy.content,
                replicas: own.cloned().collect(),
            }
        })
        .collect();
    if found.iter().any(|copy| !copy.replicas.is_empty()) {
        found.retain(|copy| !copy.replicas.is_empty());
    }
    found
}

/// Lists the nodes whose copy of a volume was empty at their last report, while a task could write to
/// it. Only they know whether it still is.
pub(crate) fn nodes_that_may_have_written(state: &State, name: &str) -> Vec<NodeId> {
    let (table, source) = (VolumeTable::new(state), DataSource::Volume(name.to_owned()));
    let copies = table.copies(&source);
    let in_use = copies.all.iter().filter(|copy| copy.in_use && !copies.is_outdated(copy));
    in_use.map(|copy| copy.node.id).collect()
}

/// Returns the epoch for a copy that a user makes a replica's current one.
///
/// It is at least the time, because a state from a backup does not know the epochs that nodes have got
/// since, and one of those nodes may come back later.
pub fn chosen_epoch(state: &State, replica: &Replica, now: Timestamp) -> DataEpoch {
    let seconds = u64::try_from(now.as_millis() / 1_000).unwrap_or_default();
    highest_epoch(state, replica).next().max(DataEpoch(seconds))
}

/// Returns the highest epoch that a replica has anywhere, including that of a task or a job whose node
/// has not reported it yet.
fn highest_epoch(state: &State, replica: &Replica) -> DataEpoch {
    let on_nodes = state.nodes().flat_map(|node| {
        let reported = node.description.data.copies.values().map(|copy| &copy.replicas);
        let chosen = node.data_choices.values().map(|choice| &choice.replicas);
        reported.chain(chosen).filter_map(|epochs| epochs.get(replica).copied())
    });
    let of_tasks = state
        .tasks()
        .filter(|task| task.slot == replica.slot && task.service_name == replica.service)
        .filter_map(|task| task.data_epoch);
    let volumes = state.volume_jobs().flat_map(|job| &job.volumes);
    let of_jobs = volumes.filter_map(|volume| volume.replicas.get(replica).copied());
    let lost = state.lost_copies().iter().filter_map(|lost| lost.replicas.get(replica).copied());
    on_nodes.chain(of_tasks).chain(of_jobs).chain(lost).max().unwrap_or_default()
}
