//! Merges stack files as Docker Compose does: later files win, and lists are concatenated.

use crate::report::Report;
use crate::yaml::{Content, Entry, Merging, Node};
use crate::{mounts, ports};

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
    /// Merge list items by identity; the later item wins.
    Items(fn(&Node) -> Option<String>),
    /// Merge lists, where a single item may be written as a scalar.
    Lists,
    /// Merge maps or `NAME=address` lists.
    Hosts,
}

fn rule(path: &[&str]) -> Rule {
    match path {
        ["services", _, "command" | "entrypoint"]
        | ["services", _, "healthcheck", "test"]
        | ["services", _, "ulimits", _] => Rule::Replace,
        ["services", _, "environment" | "sysctls" | "annotations"] | [.., "labels" | "args"] => {
            Rule::Pairs
        }
        ["services", _, "networks" | "depends_on"] => Rule::Names,
        ["services", _, "ports"] => Rule::Items(ports::identity),
        ["services", _, "volumes"] => Rule::Items(mounts::identity),
        ["services", _, "secrets" | "configs"] => Rule::Items(file),
        ["services", _, "env_file" | "label_file" | "dns" | "dns_search" | "dns_opt" | "tmpfs"] => {
            Rule::Lists
        }
        ["services", _, "extra_hosts"] => Rule::Hosts,
        ["services", _, "logging"] => Rule::Driver,
        ["networks", _, "ipam", "config"] => Rule::Items(subnet),
        _ => Rule::Join,
    }
}

/// Returns the identity of a service's secret or config: its target path.
fn file(node: &Node) -> Option<String> {
    node.get("target").or_else(|| node.get("source")).unwrap_or(node).text().map(str::to_owned)
}

fn has_other_driver(earlier: &Node, later: &Node) -> bool {
    let driver = |node: &Node| node.get("driver")?.text().map(str::to_owned);
    driver(earlier).zip(driver(later)).is_some_and(|(earlier, later)| earlier != later)
}

fn subnet(node: &Node) -> Option<String> {
    node.get("subnet")?.text().map(str::to_owned)
}

/// Merges service `name` into the one that it extends.
pub(crate) fn merge_service(name: &str, base: Node, service: Node, report: &Report) -> Node {
    at(&["services", name], base, service, report)
}

/// Merges `later` into `earlier`.
pub(crate) fn merge(earlier: Node, later: Node, report: &Report) -> Node {
    at(&[], earlier, later, report)
}

fn at(path: &[&str], earlier: Node, later: Node, report: &Report) -> Node {
    let rule = rule(path);
    let replaces = match rule {
        Rule::Replace => true,
        Rule::Driver => has_other_driver(&earlier, &later),
        Rule::Join | Rule::Pairs | Rule::Names | Rule::Items(_) | Rule::Lists | Rule::Hosts => {
            false
        }
    };
    if replaces || later.merging == Merging::Override {
        return later;
    }
    let (earlier, later) = match rule {
        Rule::Pairs => (as_map(earlier, true), as_map(later, true)),
        Rule::Names => (as_map(earlier, false), as_map(later, false)),
        Rule::Lists => (as_list(earlier), as_list(later)),
        Rule::Hosts => (hosts(earlier), hosts(later)),
        Rule::Join | Rule::Replace | Rule::Driver | Rule::Items(_) => (earlier, later),
    };
    let place = later.place.clone();
    match (earlier.content, later.content) {
        // A key without a value, such as `deploy:`, changes nothing.
        (content, Content::Null) => Node::new(earlier.place, content),
        (Content::Map(old), Content::Map(new)) => {
            Node::new(earlier.place, Content::Map(entries(path, old, new, report)))
        }
        (Content::List(old), Content::List(new)) => {
            let items = match rule {
                Rule::Items(identity) => replace_items(old, new, identity),
                // Remove duplicates.
                Rule::Lists | Rule::Hosts => {
                    replace_items(old, new, |item| item.text().map(str::to_owned))
                }
                Rule::Join | Rule::Replace | Rule::Driver | Rule::Pairs | Rule::Names => {
                    old.into_iter().chain(new).collect()
                }
            };
            Node::new(earlier.place, Content::List(items))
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
    for entry in new {
        let found = merged.iter().position(|known| known.key == entry.key);
        match (found, entry.value.merging) {
            (Some(found), Merging::Reset) => {
                merged.remove(found);
            }
            (None, Merging::Reset) => {}
            (Some(found), Merging::Default | Merging::Override) => {
                let known = merged.remove(found);
                let mut path = path.to_vec();
                path.push(&entry.key);
                let value = at(&path, known.value, entry.value, report);
                merged.insert(found, Entry { value, ..known });
            }
            (None, Merging::Default | Merging::Override) => merged.push(entry),
        }
    }
    merged
}

fn replace_items(
    old: Vec<Node>,
    new: Vec<Node>,
    identity: fn(&Node) -> Option<String>,
) -> Vec<Node> {
    let mut merged = old;
    for item in new {
        let name = identity(&item);
        let same = |known: &Node| name.is_some() && identity(known) == name;
        match merged.iter().position(same) {
            Some(found) => merged[found] = item,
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
    for item in items {
        let Some(text) = item.text() else {
            return node;
        };
        let (key, value) = match text.split_once('=').filter(|_| pairs) {
            Some((key, value)) => (key, item.with_text(value)),
            None => (text, Node::new(item.place.clone(), Content::Null)),
        };
        entries.retain(|known| known.key != key);
        entries.push(Entry { key: key.to_owned(), place: item.place.clone(), value });
    }
    Node::new(node.place, Content::Map(entries))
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
