//! Tells users how to get back data that is out of reach, by commands that work in the present state.

use crate::store::State;
use crate::volumes::lost_copies::spares;
use crate::volumes::{current_copies, nodes_that_may_have_written};
use std::cmp::Reverse;
use weft_proto::NodeId;
use weft_proto::object::{BackupLocation, BackupRecord, Node, NodeState, SpareCopy, SpareRole};
use weft_proto::spec::DataSource;

fn is_down(node: &Node) -> bool {
    node.status.state == NodeState::Down
}

/// Returns the node with a volume's current data, if that is down. Only `--force` replaces such data.
pub(crate) fn silent_home<'a>(state: &'a State, name: &str) -> Option<&'a Node> {
    let mut homes = Vec::from_iter(current_copies(state, name).into_iter().map(|copy| copy.node));
    // A node that is cut off cannot report the first write to a volume.
    if homes.is_empty() {
        homes = nodes_that_may_have_written(state, name);
    }
    homes.into_iter().filter_map(|id| state.node(id)).map(|node| &**node).find(|node| is_down(node))
}

/// Lists the spare copies that could take the place of a volume's data: not those that went down with it.
pub fn spare_copies<'a>(state: &'a State, name: &'a str) -> Vec<(&'a Node, &'a SpareCopy)> {
    let mut all: Vec<_> = spares(state, name).collect();
    if !all.is_empty()
        && let Some(home) = silent_home(state, name)
    {
        all.retain(|(node, _)| node.id != home.id);
    }
    all
}

/// Formats `weft volume ARGUMENTS`, which replaces the data of a volume, and what that does.
fn replacing(state: &State, name: &str, arguments: &str, effect: &str) -> String {
    match silent_home(state, name).map(|node| &node.description.hostname) {
        Some(host) => {
            format!("with {host} switched off, `weft volume {arguments} --force` {effect}")
        }
        None => format!("`weft volume {arguments}` {effect}"),
    }
}

/// Says how a spare copy takes the place of a volume's data, and how old it is.
pub fn way_to_spare(state: &State, node: &Node, spare: &SpareCopy) -> String {
    let (name, host, at) = (&spare.volume, &node.description.hostname, spare.at.rfc3339());
    let take = format!("restore {name} --from-node {host}");
    let (arguments, effect) = match spare.role {
        SpareRole::Standby => {
            (format!("promote {name}"), format!("fails over to its standby on {host}, from {at}"))
        }
        SpareRole::Retired => (take, format!("takes its retired copy from {at}")),
        SpareRole::Diverged => (take, format!("takes its diverged copy, put aside at {at}")),
    };
    let when = if is_down(node) { format!(", once {host} is up") } else { String::new() };
    replacing(state, name, &arguments, &format!("{effect}{when}"))
}

fn newest_backup<'a>(state: &'a State, name: &str, gone: &[NodeId]) -> Option<&'a BackupRecord> {
    let is_gone = |id| {
        state.backup_target(id).is_some_and(
            |it| matches!(it.location, BackupLocation::Node(node) if gone.contains(&node)),
        )
    };
    state
        .backup_repositories()
        .filter(|one| one.volume.as_deref() == Some(name) && !is_gone(one.target))
        .filter_map(|one| one.backups.last())
        .max_by_key(|backup| backup.at)
}

fn way_to_backup(state: &State, name: &str, backup: &BackupRecord) -> String {
    let effect = format!("restores its backup from {}", backup.at.rfc3339());
    let has_options = state.volume_named(name).is_some_and(|it| !it.spec.options.is_empty());
    if backup.dump || has_options {
        return format!("`weft volume restore {name} --as NAME` {effect} into a new volume");
    }
    let is_passed = spare_copies(state, name).iter().any(|(_, spare)| spare.at > backup.at);
    let newest = if is_passed { " --newest" } else { "" };
    replacing(state, name, &format!("restore {name}{newest}"), &effect)
}

/// Lists the commands that bring a source's data back without the nodes that are `gone`: one for each
/// kind of copy, that with the newest data first.
pub fn ways_back(state: &State, source: &DataSource, gone: &[NodeId]) -> Vec<String> {
    let DataSource::Volume(name) = source else { return Vec::new() };
    let replaced_at = state.volume_named(name).and_then(|volume| volume.replaced_at);
    let spares = spare_copies(state, name);
    let mut ways = Vec::new();
    for role in [SpareRole::Standby, SpareRole::Retired, SpareRole::Diverged] {
        let own = spares.iter().filter(|(node, it)| it.role == role && !gone.contains(&node.id));
        let Some((node, spare)) = own.max_by_key(|(node, it)| (!is_down(node), it.at)) else {
            continue;
        };
        // Data that was replaced comes last, since that may have had a reason.
        let was_replaced = role == SpareRole::Diverged
            || role == SpareRole::Retired && replaced_at > Some(spare.at);
        ways.push((was_replaced, spare.at, way_to_spare(state, node, spare)));
    }
    if let Some(backup) = newest_backup(state, name, gone) {
        ways.push((false, backup.at, way_to_backup(state, name, backup)));
    }
    ways.sort_by_key(|(was_replaced, at, _)| (*was_replaced, Reverse(*at)));
    ways.into_iter().map(|(_, _, way)| way).collect()
}

/// Says how tasks go on whose data is out of reach. `replica` is empty, or the option that names theirs.
pub fn advice(state: &State, source: &DataSource, replica: &str) -> String {
    let mut ways = ways_back(state, source, &[]);
    if ways.is_empty() {
        // A cluster that was restored has yet to list what its targets have.
        let is_sure = matches!(source, DataSource::Bind(_))
            || state.backup_targets().all(|target| target.is_writable());
        ways.push(
            if is_sure { "there is no other copy" } else { "no other copy is known" }.to_owned(),
        );
    }
    format!(
        "{}; `weft volume use {source} NODE{replica} --empty` starts without the data",
        ways.join("; ")
    )
}
