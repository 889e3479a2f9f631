//! Finds the object that a user refers to by name, ID, or a unique prefix of the ID.

use crate::error::ApiError;
use crate::error_kind::{Classify, ErrorKind};
use std::fmt::Display;
use std::sync::Arc;
use weft_core::admission::{self, Refusal};
use weft_core::caller::Scope;
use weft_core::store::{Claim, State};
use weft_proto::object::{Network, Node, ObjectKey, SecretOrConfig, Service, Volume};
use weft_proto::spec::{Labels, SecretOrConfigKind};

/// Maximum number of candidates that an error lists.
const MAX_LISTED: usize = 5;

/// Describes a target that does not identify a single object.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum TargetError {
    #[error("missing {kind}: give its name or identifier")]
    Empty { kind: &'static str },
    #[error("there is no {kind} {target:?}: {hint}")]
    NotFound { kind: &'static str, target: String, hint: String },
    #[error(
        "{target:?} is ambiguous, it matches several {kind}s: {candidates}; give more of the \
         identifier"
    )]
    Ambiguous { kind: &'static str, target: String, candidates: String },
    #[error("several nodes are called {hostname:?}: {nodes}; give an identifier instead")]
    SameHostname { hostname: String, nodes: String },
}

impl Classify for TargetError {
    fn kind(&self) -> ErrorKind {
        match self {
            TargetError::NotFound { .. } => ErrorKind::NotFound,
            TargetError::Empty { .. }
            | TargetError::Ambiguous { .. }
            | TargetError::SameHostname { .. } => ErrorKind::InvalidArgument,
        }
    }
}

/// Rejects an object without the label of the caller's stack.
pub(crate) fn check_stack(
    scope: &Scope,
    kind: &'static str,
    labels: &Labels,
) -> Result<(), ApiError> {
    match scope.only() {
        Some(stack) if !scope.has(labels) => {
            Err(Refusal::OtherStack { kind, stack: stack.clone() }.into())
        }
        Some(_) | None => Ok(()),
    }
}

/// Finds a service. Services outside `scope` are treated as absent.
pub fn service(state: &State, scope: &Scope, target: &str) -> Result<Arc<Service>, ApiError> {
    let mine = |service: &Arc<Service>| scope.has(&service.spec.labels);
    if let Some(service) = exact_service(state, target).filter(mine) {
        return Ok(service);
    }
    let all = state.services().filter(|service| mine(service)).map(|service| {
        let name = service.spec.name.to_string();
        (service.id, name, service)
    });
    Ok(find("service", target, all)?.clone())
}

/// Finds a service by its full ID or name: without a scan, and with the same result whatever other
/// services exist.
pub fn exact_service(state: &State, target: &str) -> Option<Arc<Service>> {
    let target = target.trim();
    if let Some(service) = target.parse().ok().and_then(|id| state.service(id)) {
        return Some(service.clone());
    }
    match state.holder(&Claim::ServiceName(target.parse().ok()?)) {
        Some(ObjectKey::Service(id)) => state.service(id).cloned(),
        Some(_) | None => None,
    }
}

/// Finds a network. Networks outside `scope` are treated as absent.
pub(crate) fn network(
    state: &State,
    scope: &Scope,
    target: &str,
) -> Result<Arc<Network>, TargetError> {
    let mine = |network: &Arc<Network>| scope.has(&network.spec.labels) && !network.is_removed();
    if let Some(network) = exact_network(state, target).filter(mine) {
        return Ok(network);
    }
    let all = state.networks().filter(|network| mine(network)).map(|network| {
        let name = network.spec.name.to_string();
        (network.id, name, network)
    });
    find("network", target, all).cloned()
}

/// Finds a network for a service, which may also be one that is lent to the caller's stack.
pub(crate) fn network_to_use(
    state: &State,
    scope: &Scope,
    target: &str,
) -> Result<Arc<Network>, TargetError> {
    exact_network(state, target)
        .filter(|found| !found.is_removed() && admission::knows_network(state, scope, found))
        .map_or_else(|| network(state, scope, target), Ok)
}

fn exact_network(state: &State, target: &str) -> Option<Arc<Network>> {
    let target = target.trim();
    if let Some(network) = target.parse().ok().and_then(|id| state.network(id)) {
        return Some(network.clone());
    }
    match state.holder(&Claim::NetworkName(target.parse().ok()?)) {
        Some(ObjectKey::Network(id)) => state.network(id).cloned(),
        Some(_) | None => None,
    }
}

/// Finds a volume. Volumes outside `scope` are treated as absent.
pub(crate) fn volume(
    state: &State,
    scope: &Scope,
    target: &str,
) -> Result<Arc<Volume>, TargetError> {
    let mine = |volume: &&Arc<Volume>| scope.has(&volume.spec.labels);
    if let Some(volume) = state.volume_named(target.trim()).filter(mine) {
        return Ok(volume.clone());
    }
    let all =
        state.volumes().filter(mine).map(|volume| (volume.id, volume.spec.name.clone(), volume));
    find("volume", target, all).cloned()
}

/// Finds a secret or config for a service, which may also be one that is lent to the caller's stack.
pub(crate) fn file_to_use(
    state: &State,
    scope: &Scope,
    kind: SecretOrConfigKind,
    target: &str,
) -> Result<Arc<SecretOrConfig>, TargetError> {
    // The error must not tell whether others have one.
    secret_or_config(state, &Scope::Root, kind, target)
        .ok()
        .filter(|found| admission::knows_file(state, scope, found))
        .map_or_else(|| secret_or_config(state, scope, kind, target), Ok)
}

/// Finds a secret or config. Those outside `scope`, and those of the cluster itself, are treated as absent.
pub fn secret_or_config(
    state: &State,
    scope: &Scope,
    kind: SecretOrConfigKind,
    target: &str,
) -> Result<Arc<SecretOrConfig>, TargetError> {
    let mine = |found: &&Arc<SecretOrConfig>| {
        found.kind == kind && !found.is_internal() && scope.has(&found.spec.labels)
    };
    let id = target.trim().parse().ok();
    if let Some(found) = id.and_then(|id| state.secret_or_config(id)).filter(mine) {
        return Ok(found.clone());
    }
    let name = target.trim().parse().ok().map(|name| Claim::SecretOrConfigName(kind, name));
    if let Some(ObjectKey::SecretOrConfig(_, id)) = name.and_then(|name| state.holder(&name))
        && let Some(found) = state.secret_or_config(id).filter(mine)
    {
        return Ok(found.clone());
    }
    let all = state
        .secrets_and_configs()
        .filter(mine)
        .map(|found| (found.id, found.spec.name.to_string(), found));
    let noun = match kind {
        SecretOrConfigKind::Secret => "secret",
        SecretOrConfigKind::Config => "config",
    };
    find(noun, target, all).cloned()
}

/// Finds a node. Host names need not be unique: a reinstalled machine joins under its old one.
pub fn node(state: &State, target: &str) -> Result<Arc<Node>, ApiError> {
    let target = target.trim();
    let mut same = state.nodes().filter(|n| n.description.hostname == target);
    if let (Some(one), Some(other)) = (same.next(), same.next())
        && !state.nodes().any(|node| node.id.as_str() == target)
    {
        let candidates = [one, other]
            .into_iter()
            .chain(same)
            .map(|node| format!("{} ({})", node.id, node.status.state));
        let nodes = first_few(candidates.collect());
        let hostname = shortened(target);
        return Err(TargetError::SameHostname { hostname, nodes }.into());
    }
    let all = state.nodes().map(|node| {
        let name = node.description.hostname.clone();
        (node.id, name, node)
    });
    Ok(find("node", target, all)?.clone())
}

/// Finds the target among `all` (ID, name, object). A full ID takes precedence over a name, so that
/// a name cannot shadow a stored ID, and a name takes precedence over a prefix.
pub fn find<I: Display, T>(
    kind: &'static str,
    target: &str,
    all: impl Iterator<Item = (I, String, T)>,
) -> Result<T, TargetError> {
    let target = target.trim();
    if target.is_empty() {
        return Err(TargetError::Empty { kind });
    }
    let mut all: Vec<(String, String, T)> =
        all.map(|(id, name, object)| (id.to_string(), name, object)).collect();
    if let Some(at) = all.iter().position(|(id, _, _)| id == target) {
        return Ok(all.swap_remove(at).2);
    }
    let names: Vec<String> = all.iter().map(|(_, name, _)| name.clone()).collect();
    // Maximum number of names are unique regardless of case; those of secrets, configs and nodes
    // need not be.
    let exact = names.iter().any(|name| name == target);
    let is_meant = |name: &str| name == target || (!exact && name.eq_ignore_ascii_case(target));
    let (named, rest): (Vec<_>, Vec<_>) = all.into_iter().partition(|(_, name, _)| is_meant(name));
    let mut fitting = if named.is_empty() {
        rest.into_iter().filter(|(id, _, _)| id.starts_with(target)).collect()
    } else {
        named
    };
    match (fitting.pop(), fitting.len()) {
        (Some((_, _, object)), 0) => Ok(object),
        (None, _) => Err(TargetError::NotFound {
            kind,
            target: shortened(target),
            hint: hint(kind, target, names),
        }),
        (Some(last), _) => {
            fitting.push(last);
            let candidates = fitting.into_iter().map(|(id, name, _)| format!("{id} ({name})"));
            Err(TargetError::Ambiguous {
                kind,
                target: shortened(target),
                candidates: first_few(candidates.collect()),
            })
        }
    }
}

/// Truncates what the caller sent, to keep messages short.
fn shortened(target: &str) -> String {
    target.chars().take(80).collect()
}

/// Suggests existing names, the most similar first.
fn hint(kind: &str, target: &str, mut names: Vec<String>) -> String {
    names.sort();
    names.dedup();
    let target = target.to_lowercase();
    let near: Vec<String> = names.iter().filter(|name| is_near(&target, name)).cloned().collect();
    if names.is_empty() {
        format!("there are no {kind}s yet")
    } else if near.is_empty() {
        format!("there are {}", first_few(names))
    } else {
        format!("did you mean {}?", first_few(near))
    }
}

fn first_few(mut texts: Vec<String>) -> String {
    let more = texts.len().saturating_sub(MAX_LISTED);
    texts.truncate(MAX_LISTED);
    let listed = texts.join(", ");
    if more == 0 { listed } else { format!("{listed} and {more} more") }
}

/// Checks whether two names are similar: one contains the other, or they differ by at most two
/// edits.
fn is_near(target: &str, name: &str) -> bool {
    let contained = name.contains(target) || (name.len() > 2 && target.contains(name));
    contained || (target.chars().count() <= 64 && name.len() > 3 && distance(target, name) <= 2)
}

/// Computes the Levenshtein distance.
fn distance(a: &str, b: &str) -> usize {
    let b: Vec<char> = b.chars().collect();
    let mut row: Vec<usize> = (0..=b.len()).collect();
    for (i, x) in a.chars().enumerate() {
        let mut next = vec![i + 1];
        for (j, y) in b.iter().enumerate() {
            let changed = row.get(j).copied().unwrap_or(usize::MAX) + usize::from(x != *y);
            let removed = row.get(j + 1).copied().unwrap_or(usize::MAX) + 1;
            let added = next.last().copied().unwrap_or(usize::MAX) + 1;
            next.push(changed.min(removed).min(added));
        }
        row = next;
    }
    row.last().copied().unwrap_or(usize::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn three(target: &str) -> Result<u8, TargetError> {
        let all = [("abc1", "web", 1u8), ("abd2", "redis", 2), ("xyz3", "abc", 3)];
        let all = all.into_iter().map(|(id, name, n)| (id, name.to_owned(), n));
        find("service", target, all)
    }

    #[test]
    fn name_id_or_unique_prefix_finds_the_object() {
        assert_eq!(three("web"), Ok(1));
        assert_eq!(three("abd2"), Ok(2));
        assert_eq!(three("x"), Ok(3));
        assert_eq!(three(" redis\n"), Ok(2));
        assert_eq!(three("Redis"), Ok(2));
    }

    #[test]
    fn case_matters_only_if_both_spellings_exist() {
        let both =
            || [("1", "key", 1), ("2", "Key", 2)].map(|(id, name, n)| (id, name.to_owned(), n));
        assert_eq!(find("secret", "Key", both().into_iter()), Ok(2));
        let error = find("secret", "KEY", both().into_iter()).unwrap_err();
        assert!(matches!(error, TargetError::Ambiguous { .. }));
    }

    #[test]
    fn name_wins_over_an_id_prefix_but_not_over_a_full_id() {
        assert_eq!(three("abc"), Ok(3));
        let all = [("one", "two", 1), ("two", "one", 2)];
        let all = all.map(|(id, name, n)| (id, name.to_owned(), n));
        assert_eq!(find("network", "one", all.into_iter()), Ok(1));
    }

    #[test]
    fn ambiguous_prefix_lists_the_candidates() {
        assert_eq!(
            three("ab").unwrap_err().to_string(),
            "\"ab\" is ambiguous, it matches several services: abc1 (web), abd2 (redis); give more of the \
             identifier"
        );
    }

    #[test]
    fn not_found_error_suggests_existing_names() {
        let error = |target| three(target).unwrap_err().to_string();
        assert_eq!(error("redsi"), "there is no service \"redsi\": did you mean redis?");
        assert_eq!(error("nginx"), "there is no service \"nginx\": there are abc, redis, web");
        let none = find("node", "n1", std::iter::empty::<(&str, String, ())>());
        assert_eq!(
            none.unwrap_err().to_string(),
            "there is no node \"n1\": there are no nodes yet"
        );
        assert!(matches!(three("  "), Err(TargetError::Empty { .. })));
    }

    #[test]
    fn nodes_with_the_same_host_name_need_an_id() {
        let all = || [("a1", 1u8), ("b2", 2)].into_iter().map(|(id, n)| (id, "host".to_owned(), n));
        let error = find("node", "host", all()).unwrap_err();
        assert!(matches!(error, TargetError::Ambiguous { .. }));
        assert_eq!(find("node", "b", all()), Ok(2));
    }

    proptest! {
        #[test]
        fn no_target_makes_the_search_panic(target: String) {
            let _ = three(&target);
        }
    }
}
