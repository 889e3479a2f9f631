//! Lists and restores the data of removed volumes, which nodes keep for a day. Pure.

use crate::error::ApiError;
use crate::node;
use std::collections::{BTreeMap, BTreeSet};
use weft_core::caller::Scope;
use weft_core::store::State;
use weft_core::transaction::Decision;
use weft_core::volume_jobs::{self, JobError, Planner, Replacement};
use weft_proto::command::Change;
use weft_proto::object::{JobVolume, Meta, Node, RemovedCopy, RemovedVolume, Volume, VolumeJob};
use weft_proto::spec::{DUMP_LABEL, VolumeSpec, stack_of};
use weft_proto::{NodeId, wire};

/// A copy of a removed volume, with its node.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Kept<'a> {
    pub(crate) node: &'a Node,
    pub(crate) copy: &'a RemovedCopy,
}

/// Lists the copies that the caller may see, oldest removal first.
pub(crate) fn visible<'a>(state: &'a State, scope: &Scope) -> Vec<Kept<'a>> {
    let mut all = Vec::new();
    for node in state.nodes() {
        for copy in &node.description.data.removed {
            if scope.has(&copy.volume.labels) && !node.is_deleting(&copy.volume.reference()) {
                all.push(Kept { node, copy });
            }
        }
    }
    all.sort_by_key(|it| (it.copy.volume.at, it.copy.at));
    all
}

/// Lists the removals whose data a node is to keep, but has not reported yet, as while it is down.
fn pending<'a>(
    state: &'a State,
    scope: &Scope,
) -> impl Iterator<Item = (&'a Node, &'a RemovedVolume)> {
    state
        .nodes()
        .flat_map(|node| node.volume_removals.values().map(move |order| (&**node, order)))
        .filter_map(|(node, order)| Some((node, order.keep.as_ref()?)))
        .filter(|(_, removed)| scope.has(&removed.labels))
}

/// Maps names to their last removal that can be undone.
pub(crate) fn latest<'a>(state: &'a State, scope: &Scope) -> BTreeMap<&'a str, &'a RemovedVolume> {
    let mut all: Vec<&RemovedVolume> =
        visible(state, scope).into_iter().map(|kept| &kept.copy.volume).collect();
    all.extend(pending(state, scope).map(|(_, removed)| removed));
    all.sort_by_key(|removed| removed.at);
    all.into_iter().map(|removed| (removed.name.as_str(), removed)).collect()
}

/// Says how to undo a removal.
pub(crate) fn way_back(removed: &RemovedVolume) -> String {
    format!("\"weft volume restore {}\" brings back the data that was removed", removed.reference())
}

/// Points to the data of removed volumes if a restore has found no backup of them.
pub(super) fn with_way_back(
    state: &State,
    scope: &Scope,
    names: &[String],
    error: JobError,
) -> JobError {
    let latest = latest(state, scope);
    match (error, names.iter().find_map(|name| latest.get(name.as_str()))) {
        (JobError::NotFound(text), Some(removed)) => {
            JobError::NotFound(format!("{text}; {}", way_back(removed)))
        }
        (error, _) => error,
    }
}

/// Asks before a restore takes backups that are older than the data which was removed under their names.
pub(super) fn check_none_newer(
    state: &State,
    scope: &Scope,
    job: &VolumeJob,
) -> Result<(), JobError> {
    let latest = latest(state, scope);
    for name in job.names() {
        let repository = job.target.and_then(|id| state.backup_repository(id, Some(name)));
        let backup = repository.and_then(|it| it.backups.last());
        let (Some(removed), Some(backup)) = (latest.get(name), backup) else { continue };
        // Whoever has restored it since has chosen already.
        let replaced_at = state.volume_named(name).and_then(|volume| volume.replaced_at);
        if removed.at > backup.at && Some(removed.at) > replaced_at {
            return Err(JobError::Refused(format!(
                "volume {name} was removed at {}, after its newest backup, from {}: {}, and \
                 --newest takes the backup",
                removed.at.rfc3339(),
                backup.at.rfc3339(),
                way_back(removed)
            )));
        }
    }
    Ok(())
}

/// Finds the copies of a removal by its reference, or of the last removal by the volume's name.
pub(super) fn find<'a>(
    state: &'a State,
    scope: &Scope,
    target: &str,
) -> Result<Vec<Kept<'a>>, JobError> {
    let mut all = visible(state, scope);
    let last = all.iter().rfind(|it| it.copy.volume.name == target);
    let reference = last.map_or(target.to_owned(), |it| it.copy.volume.reference());
    all.retain(|it| it.copy.volume.reference() == reference);
    if all.is_empty() {
        let is_target = |it: &RemovedVolume| it.reference() == target || it.name == target;
        if let Some((node, _)) = pending(state, scope).find(|(_, it)| is_target(it)) {
            return Err(JobError::Refused(format!(
                "node {} has not carried out the removal of {target} yet: try again when \"weft \
                 volume ls --removed\" lists it",
                node.description.hostname
            )));
        }
        return Err(JobError::NotFound(format!(
            "no node keeps {target}: \"weft volume ls --removed\" lists the removed volumes that \
             can be restored"
        )));
    }
    Ok(all)
}

/// Lists the copies for the API.
pub fn list(state: &State, scope: &Scope) -> Vec<wire::RemovedListing> {
    let listing = |kept: Kept<'_>| wire::RemovedListing {
        copy: Some(kept.copy.into()),
        hostname: kept.node.description.hostname.clone(),
    };
    visible(state, scope).into_iter().map(listing).collect()
}

/// Checks whether a restore is about removed volumes. A plain name means its backups if it has any.
pub(super) fn is_meant(
    state: &State,
    scope: &Scope,
    request: &wire::StartVolumeJobRequest,
) -> bool {
    let is_removed = |name: &String| {
        RemovedVolume::is_reference(name)
            || super::job::resolve(state, scope, name).is_err()
                && latest(state, scope).contains_key(name.as_str())
    };
    matches!(request.action.as_str(), "restore" | "recover")
        && request.volumes.iter().any(is_removed)
}

/// Plans the job that brings removed volumes back. The changes give them their records again.
pub(super) fn restore(
    planner: Planner<'_>,
    scope: &Scope,
    this: NodeId,
    request: &wire::StartVolumeJobRequest,
) -> Result<Decision<VolumeJob>, ApiError> {
    let state = planner.state;
    if request.at_ms != 0 || !request.target.is_empty() {
        let text = "--at and --from choose among backups: leave them out for a removed volume";
        return Err(JobError::Invalid(text.to_owned()).into());
    }
    let named_node = match request.node.as_str() {
        "" => None,
        text => Some(node::find(state, text, this)?.id),
    };
    let new_name = super::job::new_name(request)?;
    let mut nodes = BTreeSet::new();
    let mut volumes = Vec::new();
    let mut changes = Vec::new();
    for target in &request.volumes {
        let Kept { node, copy } = choose(find(state, scope, target)?, target, named_node)?;
        let origin = copy.volume.name.clone();
        let name = new_name.unwrap_or(&copy.volume.name);
        nodes.insert(node.id);
        volumes.push(JobVolume { origin, at: Some(copy.at), ..JobVolume::named(name) });
        if new_name.is_none() {
            changes.extend(record_again(planner, &copy.volume)?);
        }
    }
    if nodes.len() > 1 {
        let text = "the volumes were on different nodes: restore them one by one";
        return Err(JobError::Refused(text.to_owned()).into());
    }
    let node = nodes.pop_first();
    let wanted = Replacement { new_name, node, force: request.force, ..Replacement::default() };
    Ok(Decision { changes, outcome: volume_jobs::recover_copies(planner, volumes, wanted)? })
}

/// Takes the copy that tasks used last. Any other is for the user to choose.
fn choose<'a>(
    copies: Vec<Kept<'a>>,
    target: &str,
    node: Option<NodeId>,
) -> Result<Kept<'a>, JobError> {
    let current: Vec<_> = copies.iter().filter(|it| it.copy.is_current()).collect();
    let chosen = match (node, current.as_slice()) {
        (Some(node), _) => copies
            .iter()
            .filter(|it| it.node.id == node)
            .max_by_key(|it| (it.copy.is_current(), it.copy.at)),
        (None, [only]) => Some(*only),
        (None, _) => None,
    };
    chosen.copied().ok_or_else(|| {
        let describe = |it: &Kept<'_>| {
            let age = if it.copy.is_current() { "current" } else { "older" };
            format!("{} ({age})", it.node.description.hostname)
        };
        let nodes: Vec<String> = copies.iter().map(describe).collect();
        JobError::Refused(format!(
            "{target} has copies on {}: choose one with --from-node NODE",
            nodes.join(", ")
        ))
    })
}

/// Returns the record of a volume, unless its stack has a new one of that name already.
fn record_again(planner: Planner<'_>, removed: &RemovedVolume) -> Result<Option<Change>, JobError> {
    let name = &removed.name;
    if let Some(successor) = planner.state.volume_named(name) {
        if stack_of(&successor.spec.labels) != stack_of(&removed.labels) {
            return Err(JobError::Refused(format!(
                "a volume of another stack is called {name} now: restore this one with --as NAME"
            )));
        }
        return Ok(None);
    }
    let mut labels = removed.labels.clone();
    // A node has reported them, and must not be able to plant a command.
    labels.remove(DUMP_LABEL);
    Ok(Some(Change::create(Volume {
        meta: Meta::default(),
        id: weft_core::volumes::derived_id(&planner.id.to_string(), name),
        spec: VolumeSpec { name: name.clone(), labels, ..VolumeSpec::default() },
        slot: weft_core::volumes::slot_in_name(name).map(str::to_owned),
        copies: [].into(),
        dump_author: None,
        replaced_at: None,
        hostnames: removed.hostnames,
    })))
}
