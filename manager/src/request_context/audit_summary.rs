//! Summarizes changes in plain English, for the audit log. Pure.

use std::fmt::Write;
use weft_core::store::{Item, State};
use weft_proto::NodeId;
use weft_proto::command::Change;
use weft_proto::object::{Node, Object, ObjectKey, Service, UpdateState, User, Volume};
use weft_proto::spec::DUMP_LABEL;

/// Maximum number of objects to name; the others are counted.
const MAX_LISTED: usize = 4;

/// Summarizes `changes` to `state`: `created service web`, `changed node n2: availability drain`.
pub(super) fn of(state: &State, changes: &[Change]) -> String {
    // The cluster object's counters change along with other objects; that is only worth mentioning
    // alone.
    let changes_cluster = |change: &&Change| {
        state.cluster().is_some()
            && matches!(change, Change::Put { object, .. } if object.key() == ObjectKey::Cluster)
    };
    let others = changes.iter().filter(|change| !changes_cluster(change));
    let mut summary_parts: Vec<String> = others.filter_map(|one| step(state, one)).collect();
    if summary_parts.is_empty() {
        summary_parts.extend(changes.iter().find_map(|one| step(state, one)));
    }
    let more = summary_parts.len().saturating_sub(MAX_LISTED);
    summary_parts.truncate(MAX_LISTED);
    let mut summary = summary_parts.join(", ");
    if more > 0 {
        // Writing to a string cannot fail.
        let _ = write!(summary, " and {more} more");
    }
    summary
}

fn step(state: &State, change: &Change) -> Option<String> {
    match change {
        // The progress of a release is written along with each of its services.
        Change::Guard { .. }
        | Change::Put { object: Object::Release(_), .. }
        | Change::UpdateRelease(_) => None,
        Change::Delete { key, .. } => {
            let item = state.item(*key)?;
            Some(format!("removed {} {}", kind(*key), name(&item)))
        }
        Change::Put { object, .. } => {
            let key = object.key();
            if key == ObjectKey::Cluster {
                let verb = if state.cluster().is_some() { "changed" } else { "created" };
                return Some(format!("{verb} the cluster"));
            }
            let kind = kind(key);
            match state.item(key) {
                None => {
                    let new = Item::from(object.clone());
                    Some(format!("created {kind} {}{}", name(&new), detail(None, object)))
                }
                Some(old) => {
                    Some(format!("changed {kind} {}{}", name(&old), detail(Some(&old), object)))
                }
            }
        }
    }
}

/// Returns the object kind, which is the first word of the key's text.
fn kind(key: ObjectKey) -> String {
    let mut text = key.to_string();
    text.truncate(text.find(' ').unwrap_or(text.len()));
    text
}

fn name(item: &Item) -> String {
    match item.name() {
        name if name.is_empty() => item.key().to_string(),
        name => name,
    }
}

/// Names the changed fields where that is short, else nothing.
fn detail(old: Option<&Item>, new: &Object) -> String {
    let summary_parts = match (old, new) {
        (Some(Item::Node(old)), Object::Node(new)) => of_node(old, new),
        (Some(Item::Service(old)), Object::Service(new)) => {
            [of_service(old, new), new_dumps(Some(old), new)].concat()
        }
        (None, Object::Service(new)) => new_dumps(None, new),
        (Some(Item::Volume(old)), Object::Volume(new)) => of_volume(Some(old), new),
        (None, Object::Volume(new)) => of_volume(None, new),
        (Some(Item::User(old)), Object::User(new)) => of_user(old, new),
        (Some(Item::Network(old)), Object::Network(new)) => {
            let added = new.added_subnets.iter().skip(old.added_subnets.len());
            added.map(|subnet| format!("subnet {subnet}")).collect()
        }
        _ => Vec::new(),
    };
    if summary_parts.is_empty() {
        return String::new();
    }
    format!(": {}", summary_parts.join(", "))
}

fn of_node(old: &Node, new: &Node) -> Vec<String> {
    let mut summary_parts = Vec::new();
    if old.spec.availability != new.spec.availability {
        summary_parts.push(format!("availability {}", new.spec.availability));
    }
    if old.spec.role != new.spec.role {
        summary_parts.push(format!("role {}", new.spec.role));
    }
    if old.spec.labels != new.spec.labels {
        summary_parts.push("labels".to_owned());
    }
    if old.manager != new.manager
        && let Some(manager) = new.manager
    {
        summary_parts.push(format!("manager at {}", manager.addr));
    }
    summary_parts
}

fn of_service(old: &Service, new: &Service) -> Vec<String> {
    let mut summary_parts = Vec::new();
    if old.stopped != new.stopped {
        let word = if new.stopped { "stopped" } else { "started" };
        summary_parts.push(word.to_owned());
    }
    if let (Some(from), Some(to)) = (old.spec.mode.slots(), new.spec.mode.slots())
        && from != to
    {
        summary_parts.push(format!("from {from} to {to} replicas"));
    }
    if let Some(run) = new.run.filter(|_| new.run != old.run && new.spec == old.spec)
        && !run.closed
    {
        summary_parts.push(format!("run {} requested", run.iteration));
    }
    let has_begun = new.update != old.update;
    if has_begun && new.update.as_ref().is_some_and(|it| it.state == UpdateState::RollingBack) {
        summary_parts.push("rolled back".to_owned());
    }
    if old.spec.task != new.spec.task {
        let restarts = new.spec.with_force_update(old.spec.task.force_update).task == old.spec.task;
        summary_parts.push(if restarts { "restarted" } else { "tasks" }.to_owned());
    }
    if old.spec.ports != new.spec.ports {
        summary_parts.push("ports".to_owned());
    }
    if old.spec.labels != new.spec.labels {
        summary_parts.push("labels".to_owned());
    }
    summary_parts
}

/// Names the dump commands that the mounts of a service get.
fn new_dumps(old: Option<&Service>, new: &Service) -> Vec<String> {
    let known: Vec<String> = old.iter().flat_map(|old| old.spec.task.dump_keys()).collect();
    let added = new.spec.task.dump_keys().filter(|key| !known.contains(key));
    added.map(|key| format!("dump of {key}")).collect()
}

/// Names a dump command that is new, or has a new author.
fn of_volume(old: Option<&Volume>, new: &Volume) -> Vec<String> {
    let command = new.spec.labels.get(DUMP_LABEL);
    let before = old.map(|old| (old.spec.labels.get(DUMP_LABEL), old.dump_author));
    let set = command.filter(|_| before != Some((command, new.dump_author)));
    set.map(|command| format!("dump {command:?}")).into_iter().collect()
}

fn of_user(old: &User, new: &User) -> Vec<String> {
    let mut summary_parts = Vec::new();
    if old.role != new.role {
        summary_parts.push(format!("role {}", new.role));
    }
    if old.stack != new.stack {
        summary_parts.push(match &new.stack {
            Some(stack) => format!("only stack {stack}"),
            None => "no stack".to_owned(),
        });
    }
    if let Some(rule) = new.rule.as_ref().filter(|_| old.rule != new.rule) {
        summary_parts.push(format!("issuer {}", rule.issuer));
        summary_parts.extend(rule.claims.iter().map(ToString::to_string));
    } else if old.expires != new.expires {
        summary_parts.push("certificate renewed".to_owned());
    }
    if old.password != new.password {
        let what = if new.password.is_some() { "new password" } else { "password removed" };
        summary_parts.push(what.to_owned());
    } else if old.sessions != new.sessions {
        summary_parts.push("signed out".to_owned());
    }
    summary_parts
}

/// Returns a node's host name, from the state or from the changes that create it.
pub(super) fn node(state: &State, id: NodeId, changes: &[Change]) -> String {
    let known = state.node(id).map(|node| node.description.hostname.clone());
    let new = || {
        changes.iter().find_map(|change| match change {
            Change::Put { object: Object::Node(node), .. } if node.id == id => {
                Some(node.description.hostname.clone())
            }
            Change::Put { .. }
            | Change::Delete { .. }
            | Change::Guard { .. }
            | Change::UpdateRelease(_) => None,
        })
    };
    known.or_else(new).unwrap_or_else(|| id.short().to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_core::fixture::{cluster, network, node, service, state};
    use weft_proto::spec::Availability;

    #[test]
    fn changes_are_summarized_in_plain_english() {
        let state =
            state(vec![cluster().into(), node(1).into(), network(1).into(), service(1, 2).into()]);
        let summarize = |changes: Vec<Change>| of(&state, &changes);
        let counted = Change::update(cluster());
        assert_eq!(summarize(vec![counted.clone()]), "changed the cluster");
        let joined = vec![counted, Change::create(node(2))];
        let host = node(2).description.hostname;
        assert_eq!(summarize(joined), format!("created node {host}"));
        assert_eq!(summarize(vec![Change::remove(network(1))]), "removed network net1");
        let mut drained = node(1);
        drained.spec.availability = Availability::Drain;
        let host = node(1).description.hostname;
        assert_eq!(
            summarize(vec![Change::update(drained)]),
            format!("changed node {host}: availability drain")
        );
        let mut scaled = service(1, 2);
        scaled.spec.mode = weft_proto::spec::Mode::Replicated { replicas: 5 };
        assert_eq!(
            summarize(vec![Change::update(scaled)]),
            "changed service svc1: from 2 to 5 replicas"
        );
        let mut restarted = service(1, 2);
        restarted.spec.task.force_update += 1;
        assert_eq!(summarize(vec![Change::update(restarted)]), "changed service svc1: restarted");
        let many = (2..9).map(|n| Change::create(network(n))).collect();
        assert!(summarize(many).ends_with("created network net5 and 3 more"));
        assert_eq!(summarize(Vec::new()), "");
    }
}
