//! Works out which data a user has chosen with a command that succeeded.

use crate::data_life::model::{Model, Promise};
use crate::data_life::observation::{Backup, Name, Records, service_of, volume_named};
use chrono::DateTime;

/// The data that a task may find in a volume.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Choice {
    pub(super) any_of: Vec<Records>,
    /// What other data would violate.
    pub(super) promise: Promise,
}

impl Choice {
    pub(super) fn of(any_of: impl IntoIterator<Item = Records>) -> Self {
        Choice { any_of: any_of.into_iter().collect(), promise: Promise::RightData }
    }
}

/// Returns the word after an option.
pub(super) fn option<'a>(words: &[&'a str], name: &str) -> Option<&'a str> {
    words.iter().skip_while(|word| **word != name).nth(1).copied()
}

/// Returns the volumes that a command names before its first option.
fn volumes(arguments: &[&str]) -> Vec<Name> {
    arguments.iter().map_while(|word| volume_named(word)).collect()
}

/// Notes the effect of a command, by what was seen before it.
pub(super) fn note(model: &mut Model, words: &[&str]) {
    match words {
        ["volume", "restore", rest @ ..] if !rest.contains(&"--as") => {
            for volume in volumes(rest) {
                let choice = match option(rest, "--from-node") {
                    Some(node) => Choice::of(copies(model, volume, true, Some(node))),
                    None => restored(model, volume, rest),
                };
                model.choose(volume, choice);
            }
        }
        // While the task runs, it is a move.
        ["volume", "promote", name, ..] if model.seen.task_with(name).is_none() => {
            for volume in service_of(name).1 {
                model.allow(volume, copies(model, volume, true, None));
            }
        }
        ["volume", "use", name, node, rest @ ..] => {
            let Some(volume) = volume_named(name) else { return };
            let mut any_of = copies(model, volume, false, Some(node));
            any_of.extend(rest.contains(&"--empty").then(Records::new));
            model.known_to_state.remove(volume);
            model.choose(volume, Choice::of(any_of));
        }
        ["volume", "cancel", rest @ ..] => {
            volumes(rest).into_iter().for_each(|volume| model.allow(volume, [Records::new()]));
        }
        ["volume", "rm", rest @ ..] => volumes(rest).into_iter().for_each(|it| model.give_up(it)),
        ["backup", "rm", _, id, ..] => {
            model.seen.backups.retain(|backup| !backup.id.starts_with(id));
            model.vanished.retain(|backup| !backup.id.starts_with(id));
        }
        ["backup", "target", "update", target, "--forget-missing"]
        | ["backup", "target", "rm", target, ..] => {
            model.vanished.retain(|backup| backup.target != *target);
        }
        _ => {}
    }
}

fn copies(model: &Model, volume: Name, is_spare: bool, machine: Option<&str>) -> Vec<Records> {
    let all = model.seen.copies_of(volume).filter(|copy| copy.is_spare == is_spare);
    all.filter(|copy| machine.is_none_or(|machine| copy.machine == machine))
        .map(|copy| copy.records.clone())
        .collect()
}

/// Returns what a restore with these arguments must put into a volume. A backup that has vanished
/// counts, because passing over it needs a question too.
pub(super) fn restored(model: &Model, volume: Name, arguments: &[&str]) -> Choice {
    let until = option(arguments, "--at").and_then(|time| DateTime::parse_from_rfc3339(time).ok());
    let from = option(arguments, "--from");
    let fits = |backup: &&Backup| {
        until.is_none_or(|until| backup.at <= until.timestamp_millis())
            && from.is_none_or(|from| backup.target == from)
    };
    let all: Vec<&Backup> = model.seen.backups.iter().chain(&model.vanished).filter(fits).collect();
    let own = || all.iter().filter(|backup| backup.volume == volume);
    let newest = own().max_by_key(|backup| backup.at);
    // With a time, volumes that are named together may get the last instant that they share.
    let is_shared = |backup: &&&Backup| {
        let has = |name: &Name| all.iter().any(|it| it.volume == *name && it.at == backup.at);
        until.is_some() && volumes(arguments).iter().all(has)
    };
    let shared = own().filter(is_shared).max_by_key(|backup| backup.at);
    let any_of = newest.into_iter().chain(shared).map(|backup| backup.records.clone()).collect();
    Choice { any_of, promise: Promise::NewestBackup }
}
