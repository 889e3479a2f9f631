//! Spells unquoted numbers, booleans and dates as Docker passes them on: `0755` is 493, and `1.10`
//! is 1.1. Where Docker accepts only strings, the text stays as it is.

use crate::report::Report;
use crate::yaml::{Content, Node, Typed};

/// Keys of a service whose values are numbers. `mode` is missing, since it is read as octal.
const NUMBERS: [&str; 22] = [
    "cpus",
    "group_add",
    "hard",
    "max_attempts",
    "max_failure_ratio",
    "max_replicas_per_node",
    "mem_limit",
    "mem_reservation",
    "memory",
    "oom_score_adj",
    "parallelism",
    "pids",
    "pids_limit",
    "ports",
    "published",
    "replicas",
    "retries",
    "scale",
    "shm_size",
    "size",
    "soft",
    "target",
];

/// Respells the scalars of a document.
pub(crate) fn respell(tree: &mut Node, report: &Report) {
    visit(tree, &[], report);
}

fn visit(node: &mut Node, path: &[&str], report: &Report) {
    match &mut node.content {
        Content::Map(entries) => {
            for entry in entries {
                visit(&mut entry.value, &[path, &[entry.key.as_str()]].concat(), report);
            }
        }
        Content::List(items) => items.iter_mut().for_each(|item| visit(item, path, report)),
        Content::Text { text, plain: true } => {
            let Some((new, surprises)) = spelling(text, path).filter(|(new, _)| new != text) else {
                return;
            };
            if let (true, Some(name)) = (surprises, path.last()) {
                // The value may be a password.
                let text = format!(
                    "the value of {name} is read as a number, a boolean or a date, as in Docker, \
                     which changes its spelling: put it in quotes to keep it"
                );
                report.hint(&node.place, text);
            }
            *text = new;
        }
        Content::Null | Content::Text { .. } => {}
    }
}

/// Returns the spelling of the scalar at `path`, and whether a change deserves a hint.
fn spelling(text: &str, path: &[&str]) -> Option<(String, bool)> {
    let typed = Typed::of(text)?;
    let is_number = match path {
        ["services", _, "environment" | "labels" | "sysctls" | "annotations", _]
        | ["services", _, "deploy", "labels", _]
        | ["services", _, "logging", "options", _]
        | ["networks" | "volumes" | "secrets" | "configs", _, "labels" | "driver_opts", _] => {
            return Some((typed.to_string(), true));
        }
        ["services", _, "ulimits", _] => true,
        ["services", _, "secrets" | "configs" | "storage_opt", ..] => false,
        ["services", _, .., key] => NUMBERS.contains(key),
        _ => false,
    };
    match typed {
        Typed::Integer(number) if is_number => {
            Some((number.to_string(), text.parse().is_ok_and(|decimal: i128| decimal != number)))
        }
        Typed::Float(number) if is_number && text.contains(['e', 'E', '_']) => {
            Some((number.to_string(), false))
        }
        Typed::Bool(_) | Typed::Integer(_) | Typed::Float(_) | Typed::Time(_) => None,
    }
}
