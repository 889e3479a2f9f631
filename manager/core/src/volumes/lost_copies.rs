//! Keeps track of data that was lost with its node.
//!
//! Nodes report their own copies, so the cluster has to remember those of a node that it removes.
//! Such a copy counts like one on a node that stays down: its replicas wait, until a copy with as high
//! an epoch appears or a user gives the data up.

use crate::store::{Claim, State};
use crate::volumes::{VolumeTable, current_copies};
use std::collections::BTreeMap;
use weft_proto::command::Change;
use weft_proto::object::{Cluster, LostCopy, Node, Replica, SpareCopy};
use weft_proto::spec::DataSource;

/// Returns the lost copies of a source that nothing has replaced, with the replicas that still wait.
pub fn awaited(state: &State, source: &DataSource) -> Vec<LostCopy> {
    if state.lost_copies().iter().all(|lost| lost.source != *source) {
        return Vec::new();
    }
    VolumeTable::new(state).copies(source).lost
}

/// Returns a record for each volume that was empty when a cluster's state was backed up, other than
/// those that are `lost`. It may have got data and a backup since, which only its targets can tell. And
/// one for each that had data, which may have moved.
pub fn possibly_lost(state: &State, lost: &[LostCopy]) -> Vec<LostCopy> {
    let names =
        || state.volumes().filter(|it| it.is_kept_by_node()).map(|volume| &volume.spec.name);
    let is_empty = |name: &&String| {
        lost.iter().all(|lost| lost.source.as_str() != *name)
            && current_copies(state, name).is_empty()
    };
    let record = |name: &String| LostCopy {
        source: DataSource::Volume(name.clone()),
        hostname: String::new(),
        replicas: BTreeMap::new(),
        was_empty: true,
    };
    names()
        .filter(is_empty)
        .map(record)
        .chain(names().filter_map(|name| expected(state, name, lost)))
        .collect()
}

/// Returns a record by which the replicas of a named volume wait, should its data have left its node
/// since. Any copy replaces it, other than those that were outdated already.
fn expected(state: &State, name: &str, lost: &[LostCopy]) -> Option<LostCopy> {
    state.volume_named(name).filter(|volume| volume.slot.is_none())?;
    let (table, source) = (VolumeTable::new(state), DataSource::Volume(name.to_owned()));
    let copies = table.copies(&source);
    let least = |replica: Replica| {
        let outdated = copies.all.iter().filter(|copy| copies.is_outdated_for(copy, &replica));
        let highest = outdated.filter_map(|copy| copy.replicas.get(&replica)).max().copied();
        (replica, highest.unwrap_or_default().next())
    };
    let is_lost = |replica: &Replica| {
        lost.iter().any(|it| it.source == source && it.replicas.contains_key(replica))
    };
    let current = current_copies(state, name).into_iter().flat_map(|copy| copy.replicas);
    let replicas: BTreeMap<_, _> = current.filter(|it| !is_lost(it)).map(least).collect();
    let source = source.clone();
    (!replicas.is_empty()).then(|| LostCopy {
        source,
        hostname: String::new(),
        replicas,
        was_empty: false,
    })
}

/// Returns the change that leaves the cluster with these lost copies, unless it has them.
pub fn set_lost(state: &State, lost_copies: Vec<LostCopy>) -> Option<Change> {
    let cluster = state.cluster().filter(|cluster| cluster.lost_copies != lost_copies)?;
    Some(Change::update(Cluster { lost_copies, ..Cluster::clone(cluster) }))
}

/// Returns the change that ends the wait for some sources: for the replicas that have `chosen` other
/// data, and for those whose service is gone.
pub fn end_wait(
    state: &State,
    sources: &[&str],
    chosen: impl Fn(&Replica) -> bool,
) -> Option<Change> {
    let mut rest = state.lost_copies().to_vec();
    rest.retain_mut(|lost| {
        if !sources.contains(&lost.source.as_str()) {
            return true;
        }
        lost.replicas.retain(|replica, _| !chosen(replica) && exists(state, replica));
        !lost.replicas.is_empty()
    });
    set_lost(state, rest)
}

pub(super) fn exists(state: &State, replica: &Replica) -> bool {
    state.holder(&Claim::ServiceName(replica.service.folded())).is_some()
}

/// Lists the spare copies of a volume, other than those that their nodes are to delete.
pub(super) fn spares<'a>(
    state: &'a State,
    name: &'a str,
) -> impl Iterator<Item = (&'a Node, &'a SpareCopy)> {
    let keeps = move |node: &&Node| !node.is_deleting(name);
    state.nodes().map(|node| &**node).filter(keeps).flat_map(move |node| {
        let own = node.description.data.spares.iter().filter(move |spare| spare.volume == name);
        own.map(move |spare| (node, spare))
    })
}

/// Describes a lost copy, as in `volume db was on node n1, which was removed`.
pub fn describe_lost(lost: &LostCopy) -> String {
    format!("{} {}", lost.source.describe(), fate(lost))
}

/// Says what has become of a lost copy, as in `was on node n1, which was removed`.
pub fn fate(lost: &LostCopy) -> String {
    match lost.hostname.as_str() {
        "" if !lost.was_empty => {
            "has been moved or deleted since the cluster's state was saved (a node that has \
             joined since may have it)"
                .to_owned()
        }
        "" => "may have had data that the cluster's restored state does not know of".to_owned(),
        host => format!("was on node {host}, which was removed"),
    }
}
