//! Decides where in the files a secret variable may be used.

use crate::report::{Place, Report};
use crate::variables::marker;
use crate::yaml::{Content, Node};

/// The keys in which a variable stays secret, for messages.
pub(super) const ALLOWED: &str =
    "environment, env_file, command, entrypoint, healthcheck.test and the content of secrets";

/// Rejects the secret variables that are anywhere else in the merged files.
pub(crate) fn check(tree: &Node, report: &Report) {
    visit(tree, &[], report);
}

/// Rejects the secret variables of a text that is used in `key`.
pub(crate) fn refuse(text: &str, key: &str, place: &Place, report: &Report) {
    for name in marker::names(text) {
        let text = format!(
            "secret variable {name} cannot be used in {key}, where it would not stay secret: it \
             works in {ALLOWED}; if it is no secret, set it in .env or with --env-file instead"
        );
        report.reject(place, text);
    }
}

fn visit(node: &Node, path: &[&str], report: &Report) {
    if is_allowed(path) {
        return;
    }
    match &node.content {
        Content::Map(entries) => {
            for entry in entries {
                visit(&entry.value, &[path, &[entry.key.as_str()]].concat(), report);
            }
        }
        Content::List(items) => items.iter().for_each(|item| visit(item, path, report)),
        Content::Text { text, .. } if marker::is_in(text) => {
            refuse(text, &path.join("."), &node.place, report);
        }
        Content::Null | Content::Text { .. } => {}
    }
}

fn is_allowed(path: &[&str]) -> bool {
    match path {
        ["services", _, "environment" | "command" | "entrypoint"]
        | ["services", _, "healthcheck", "test"]
        | ["secrets", _, "content"] => true,
        // Extensions are not deployed, and hold the anchors that services share.
        [key] | ["services", _, key] => key.starts_with("x-"),
        _ => false,
    }
}

/// Replaces each marker of a tree by what `with` returns for its name.
pub(crate) fn replace(node: &mut Node, with: fn(&str) -> String) {
    match &mut node.content {
        Content::Map(entries) => entries.iter_mut().for_each(|it| replace(&mut it.value, with)),
        Content::List(items) => items.iter_mut().for_each(|item| replace(item, with)),
        Content::Text { text, .. } => *text = marker::replace(text, with),
        Content::Null => {}
    }
}
