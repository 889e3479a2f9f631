//! Merges stack files as Docker Compose does: later files win, and lists are concatenated.

use crate::report::Report;
use crate::service::{mounts, ports};
use crate::yaml::{Content, Entry, Merging, Node};
use std::collections::{BTreeMap, BTreeSet};

/// Returns what makes two items of a list the same.
type Identity = fn(&Node) -> Option<String>;

/// How the values of a key are merged.
#[derive(Clone, Copy)]
enum Rule {
    /// Merge maps by key, and concatenate lists.
    Join,
    /// Use the later value.
    Replace,
    /// Merge maps whose options apply only to their own driver.
    Driver,
    /// Merge maps or `NAME=value` lists by name.
    Pairs,
    /// Merge maps or lists of names by name.
    Names,
    /// Like `Names`, but a name in a list stands for `condition: service_started`.
    Dependencies,
    /// Merge maps, where a scalar stands for `context`.
    Build,
    /// Merge list items by identity; the later item wins. A single item may be a scalar.
    Items(Identity),
    /// Merge maps or `NAME=address` lists.
    Hosts,
    /// Use the later list, whose items are merged into earlier ones with the same subnet.
    Subnets,
}

fn rule(path: &[&str]) -> Rule {
    let key = match path {
        ["networks", _, "ipam", "config"] => return Rule::Subnets,
        ["services", _, key @ ..] => key,
        [_, _, key @ "labels"] => std::slice::from_ref(key),
        _ => return Rule::Join,
    };
    match key {
        ["command" | "entrypoint"] | ["healthcheck", "test"] | ["ulimits", _] => Rule::Replace,
        // A name without a value replaces the earlier value too.
        ["environment" | "sysctls" | "annotations" | "labels", _]
        | ["deploy" | "build", "labels" | "args", _] => Rule::Replace,
        ["environment" | "sysctls" | "annotations" | "labels"]
        | ["deploy" | "build", "labels" | "args"] => Rule::Pairs,
        ["networks"] => Rule::Names,
        ["depends_on"] => Rule::Dependencies,
        ["build"] => Rule::Build,
        ["ports"] => Rule::Items(port),
        ["volumes"] => Rule::Items(mounts::identity),
        ["secrets"] => Rule::Items(|node| file(node, "/run/secrets")),
        ["configs"] => Rule::Items(|node| file(node, "")),
        ["devices"] => Rule::Items(device),
        ["env_file"] => Rule::Items(|node| text(node.get("path").unwrap_or(node))),
        ["tmpfs"] => Rule::Items(|node| Some(node.text()?.split(':').next()?.to_owned())),
        ["label_file" | "dns" | "dns_search" | "dns_opt"]
        | ["cap_add" | "cap_drop" | "expose" | "links" | "profiles"]
        | ["networks", _, "aliases"] => Rule::Items(text),
        ["extra_hosts"] => Rule::Hosts,
        ["logging"] => Rule::Driver,
        _ => Rule::Join,
    }
}

fn text(node: &Node) -> Option<String> {
    node.text().map(str::to_owned)
}

/// Returns the identity of a port, which does not depend on how it is published.
fn port(node: &Node) -> Option<String> {
    let mut node = node.clone();
    node.remove("mode");
    ports::identity(&node)
}

/// Returns the identity of a service's secret or config: its path in the container.
fn file(node: &Node, dir: &str) -> Option<String> {
    let name = node.get("target").or_else(|| node.get("source")).unwrap_or(node).text()?;
    Some(if name.starts_with('/') { name.to_owned() } else { format!("{dir}/{name}") })
}

/// Returns the identity of a device: its path in the container.
fn device(node: &Node) -> Option<String> {
    match node.text() {
        Some(short) => short.split(':').take(2).last().map(str::to_owned),
        None => text(node.get("target").or_else(|| node.get("source"))?),
    }
}

fn has_other_driver(earlier: &Node, later: &Node) -> bool {
    let driver = |node: &Node| text(node.get("driver")?);
    driver(earlier).zip(driver(later)).is_some_and(|(earlier, later)| earlier != later)
}

/// Merges a declaration, such as `["services", "web"]`, into the one that it extends or overrides.
pub(crate) fn merge_declaration(path: [&str; 2], base: Node, own: Node, report: &Report) -> Node {
    at(&path, settle(base), own, report)
}

/// Merges `later` into `earlier`. The result keeps its `!reset` and `!override` tags, since they
/// also apply to what it is merged into next, until it is [settled](settle).
pub(crate) fn merge(earlier: Node, later: Node, report: &Report) -> Node {
    at(&[], earlier, later, report)
}

/// Removes the values that are tagged `!reset`, and all tags.
pub(crate) fn settle(mut node: Node) -> Node {
    fn visit(node: &mut Node) -> bool {
        match &mut node.content {
            Content::Map(entries) => entries.retain_mut(|entry| visit(&mut entry.value)),
            Content::List(items) => items.retain_mut(visit),
            Content::Null | Content::Text { .. } => {}
        }
        std::mem::take(&mut node.merging) != Merging::Reset
    }
    visit(&mut node);
    node
}

fn at(path: &[&str], earlier: Node, later: Node, report: &Report) -> Node {
    if later.merging != Merging::Default || earlier.merging == Merging::Reset {
        return later;
    }
    let rule = rule(path);
    let (earlier, later) = match rule {
        Rule::Replace => return later,
        Rule::Driver if has_other_driver(&earlier, &later) => return later,
        Rule::Pairs => (as_map(earlier, true), as_map(later, true)),
        Rule::Names => (as_map(earlier, false), as_map(later, false)),
        Rule::Dependencies => (dependencies(earlier), dependencies(later)),
        Rule::Build => (under("context", earlier), under("context", later)),
        Rule::Items(_) => (as_list(earlier), as_list(later)),
        Rule::Hosts => (hosts(earlier), hosts(later)),
        Rule::Join | Rule::Driver | Rule::Subnets => (earlier, later),
    };
    let place = later.place.clone();
    match (earlier.content, later.content) {
        // A key without a value, such as `deploy:`, changes nothing.
        (content, Content::Null) => Node::new(earlier.place, content),
        (Content::Map(old), Content::Map(new)) => {
            Node::new(earlier.place, Content::Map(entries(path, old, new, report)))
        }
        (Content::List(old), Content::List(new)) => {
            Node::new(earlier.place, Content::List(items(rule, old, new, report)))
        }
        // A list with one item is often written as a scalar.
        (Content::List(mut items), text @ Content::Text { .. }) => {
            items.push(Node::new(place, text));
            Node::new(earlier.place, Content::List(items))
        }
        (text @ Content::Text { .. }, Content::List(mut items)) => {
            items.insert(0, Node::new(earlier.place, text));
            Node::new(place, Content::List(items))
        }
        (Content::Null | Content::Text { .. }, new) => Node::new(place, new),
        (old @ (Content::List(_) | Content::Map(_)), new) => {
            let old = Node::new(earlier.place, old);
            let new = Node::new(place, new);
            report.reject(
                &new.place,
                format!(
                    "{} is {} here and {} in {}: use the same form in both",
                    path.last().unwrap_or(&"the file"),
                    new.noun(),
                    old.noun(),
                    old.place
                ),
            );
            old
        }
    }
}

fn entries(path: &[&str], old: Vec<Entry>, new: Vec<Entry>, report: &Report) -> Vec<Entry> {
    let mut merged = old;
    let mut positions: BTreeMap<&str, Option<usize>> =
        new.iter().map(|entry| (entry.key.as_str(), None)).collect();
    for (at, known) in merged.iter().enumerate() {
        if let Some(position) = positions.get_mut(known.key.as_str()) {
            *position = Some(at);
        }
    }
    let positions: Vec<Option<usize>> = new.iter().map(|entry| positions[&*entry.key]).collect();
    for (entry, position) in new.into_iter().zip(positions) {
        match position.and_then(|at| merged.get_mut(at)) {
            Some(known) => {
                let earlier =
                    std::mem::replace(&mut known.value, Node::new(entry.place, Content::Null));
                known.value = at(&[path, &[&entry.key]].concat(), earlier, entry.value, report);
            }
            None => merged.push(entry),
        }
    }
    merged
}

fn items(rule: Rule, old: Vec<Node>, new: Vec<Node>, report: &Report) -> Vec<Node> {
    match rule {
        Rule::Items(identity) => replace_items(old, new, identity),
        Rule::Hosts => replace_items(old, new, text),
        Rule::Subnets => {
            let subnet = |node: &Node| text(node.get("subnet")?);
            let mut old: BTreeMap<_, Node> = old.into_iter().map(|n| (subnet(&n), n)).collect();
            let merged = new.into_iter().map(|item| match old.remove(&subnet(&item)) {
                Some(earlier) => merge(earlier, item, report),
                None => item,
            });
            merged.collect()
        }
        Rule::Join
        | Rule::Replace
        | Rule::Driver
        | Rule::Pairs
        | Rule::Names
        | Rule::Dependencies
        | Rule::Build => old.into_iter().chain(new).collect(),
    }
}

fn replace_items(old: Vec<Node>, new: Vec<Node>, identity: Identity) -> Vec<Node> {
    let mut merged = old;
    let known =
        merged.iter().enumerate().rev().filter_map(|(at, item)| Some((identity(item)?, at)));
    let mut positions: BTreeMap<String, usize> = known.collect();
    for item in new.into_iter().filter(|item| item.merging != Merging::Reset) {
        let end = merged.len();
        let at = identity(&item).map_or(end, |name| *positions.entry(name).or_insert(end));
        match merged.get_mut(at) {
            Some(known) => *known = item,
            None => merged.push(item),
        }
    }
    merged
}

/// Turns a list of `NAME=value` or of names into a map.
fn as_map(node: Node, pairs: bool) -> Node {
    let Content::List(items) = &node.content else {
        return node;
    };
    let mut entries: Vec<Entry> = Vec::new();
    let mut later = BTreeSet::new();
    for item in items.iter().rev().filter(|item| item.merging != Merging::Reset) {
        let Some(text) = item.text() else {
            return node;
        };
        let (key, value) = match text.split_once('=').filter(|_| pairs) {
            Some((key, value)) => (key, item.with_text(value)),
            None => (text, Node::new(item.place.clone(), Content::Null)),
        };
        if later.insert(key) {
            entries.push(Entry { key: key.to_owned(), place: item.place.clone(), value });
        }
    }
    entries.reverse();
    Node::new(node.place, Content::Map(entries))
}

/// Turns a list of services into a map of their conditions.
fn dependencies(node: Node) -> Node {
    let is_list = matches!(node.content, Content::List(_));
    let mut node = as_map(node, false);
    if let (true, Content::Map(entries)) = (is_list, &mut node.content) {
        for entry in entries {
            entry.value = under("condition", entry.value.with_text("service_started"));
        }
    }
    node
}

/// Turns a single value into a map with this key.
fn under(key: &str, value: Node) -> Node {
    if value.text().is_none() {
        return value;
    }
    let place = value.place.clone();
    Node::new(place.clone(), Content::Map(vec![Entry { key: key.to_owned(), place, value }]))
}

/// Turns a single value into a list.
fn as_list(node: Node) -> Node {
    match node.content {
        Content::Text { .. } => Node::new(node.place.clone(), Content::List(vec![node])),
        Content::Null | Content::List(_) | Content::Map(_) => node,
    }
}

/// Turns a map of host names into a list; each may have several addresses.
fn hosts(node: Node) -> Node {
    let Content::Map(entries) = &node.content else {
        return node;
    };
    let mut items = Vec::new();
    for entry in entries {
        let values = match &entry.value.content {
            Content::List(items) => items.as_slice(),
            Content::Null | Content::Text { .. } | Content::Map(_) => {
                std::slice::from_ref(&entry.value)
            }
        };
        let pair = |value: &Node| Some(value.with_text(format!("{}={}", entry.key, value.text()?)));
        items.extend(values.iter().filter_map(pair));
    }
    Node::new(node.place, Content::List(items))
}

#[cfg(test)]
#[path = "merge_tests.rs"]
mod tests;
