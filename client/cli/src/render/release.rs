//! Formats the releases of a stack.

use crate::render::{table, time};
use serde::Serialize;
use std::collections::BTreeMap;
use weft_client::release;
use weft_client::terminal_text::one_line;
use weft_proto::object::StepAction;
use weft_proto::time::Timestamp;
use weft_proto::wire;

/// Digits of a commit in a table, as git shows them.
const SHORT_COMMIT: usize = 7;
/// Maximum number of changed services that a table names.
const MAX_SERVICES: usize = 4;

/// A release in a list. The keys of its JSON are stable.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct ReleaseRow {
    number: u64,
    state: String,
    kind: String,
    /// Of a rollback: the release that first had its content.
    restores: Option<u64>,
    created_at: String,
    author: String,
    commit: String,
    message: String,
    changes: Vec<ChangeRow>,
    /// Images with their digests, by service.
    images: BTreeMap<String, String>,
    /// Why it waits, or has not succeeded.
    reason: String,
    /// Why there is no rollback to it; null if there is.
    cannot_return: Option<String>,
    #[serde(skip)]
    at: Timestamp,
}

/// The change of one service. The keys of its JSON are stable.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct ChangeRow {
    service: String,
    action: String,
    keys: Vec<String>,
}

impl From<wire::ServiceDifference> for ChangeRow {
    fn from(wire::ServiceDifference { service, action, keys }: wire::ServiceDifference) -> Self {
        ChangeRow { service, action, keys }
    }
}

impl From<wire::ReleaseListing> for ReleaseRow {
    fn from(listed: wire::ReleaseListing) -> Self {
        let reasons = release::reasons(&listed);
        let at = Timestamp::from_millis(listed.at_ms);
        let images = listed.steps.into_iter().filter(|step| !step.image.is_empty());
        ReleaseRow {
            number: listed.number,
            state: listed.state,
            kind: listed.kind,
            restores: listed.restores,
            created_at: time::rfc3339(at),
            author: listed.author,
            commit: listed.commit,
            message: listed.message,
            changes: listed.changes.into_iter().map(ChangeRow::from).collect(),
            images: images.map(|step| (step.service, step.image)).collect(),
            reason: reasons.join("; "),
            cannot_return: Some(listed.cannot_return).filter(|why| !why.is_empty()),
            at,
        }
    }
}

/// Formats the history, followed by what has gone wrong with its releases.
pub(crate) fn table(rows: &[ReleaseRow], stack: &str, now: Timestamp) -> String {
    let line = |row: &ReleaseRow| {
        let (hash, suffix) = row.commit.split_at(row.commit.find('-').unwrap_or(row.commit.len()));
        [
            row.number.to_string(),
            row.state.clone(),
            row.restores.map_or(row.kind.clone(), |number| format!("{} to {number}", row.kind)),
            time::ago(now, row.at),
            row.author.clone(),
            hash.chars().take(SHORT_COMMIT).chain(suffix.chars()).collect(),
            changed_services(&row.changes, stack),
            row.message.lines().next().unwrap_or_default().to_owned(),
        ]
    };
    let heading = ["RELEASE", "STATE", "KIND", "CREATED", "AUTHOR", "COMMIT", "CHANGES", "MESSAGE"];
    let note = |row: &ReleaseRow| match (row.reason.as_str(), &row.cannot_return) {
        ("", Some(why)) if row.state.parse() == Ok(weft_proto::object::ReleaseState::Succeeded) => {
            Some(format!("\n{}: no rollback to it, because {}", row.number, one_line(why)))
        }
        ("", _) => None,
        (reason, _) => Some(format!("\n{}: {}", row.number, one_line(reason))),
    };
    let table = table::table(heading, rows.iter().map(line));
    let notes: String = rows.iter().filter_map(note).collect();
    if notes.is_empty() { table } else { format!("{}\n{notes}", table.trim_end()) }
}

fn changed_services(changes: &[ChangeRow], stack: &str) -> String {
    let name = |change: &ChangeRow| {
        let sign = match change.action.parse() {
            Ok(StepAction::Create) => "+",
            Ok(StepAction::Remove | StepAction::Stop) => "-",
            Ok(_) | Err(_) => "",
        };
        format!(
            "{sign}{}",
            change.service.strip_prefix(&format!("{stack}_")).unwrap_or(&change.service)
        )
    };
    let mut names: Vec<String> = changes.iter().take(MAX_SERVICES).map(name).collect();
    names.extend(
        (changes.len() > MAX_SERVICES).then(|| format!("{} more", changes.len() - MAX_SERVICES)),
    );
    names.join(", ")
}

/// Formats the change of a service, with one line for each key.
pub(crate) fn change(action: &str, service: &str, keys: &[String]) -> String {
    let kind = if action.parse() == Ok(StepAction::Resume) {
        "the paused update of service"
    } else {
        "service"
    };
    let lines = [format!("{action} {kind} {service}")].into_iter().chain(keys.iter().cloned());
    Vec::from_iter(lines.map(|line| one_line(&line))).join("\n  ")
}

/// Formats changes, each after `prefix`.
pub(crate) fn changes(prefix: &str, rows: &[ChangeRow]) -> String {
    let line =
        |row: &ChangeRow| format!("{prefix}{}", change(&row.action, &row.service, &row.keys));
    Vec::from_iter(rows.iter().map(line)).join("\n")
}
