//! Leads from a habit of Docker to the command of Weft. Clap goes by spelling, and would suggest
//! `logout` for `logs`.

use crate::help::command_line::CommandLine;
use crate::help::docker_commands::{COMMANDS, FLAGS, NAMESAKES};
use clap::error::ContextKind;
use clap::{Command, Error};

/// Verbs that mean the same.
const SYNONYMS: [&[&str]; 4] = [
    &["create", "add"],
    &["rm", "remove", "delete"],
    &["ls", "list"],
    &["inspect", "info", "show"],
];

/// Returns a tip for a line whose next word is no command.
pub(super) fn for_command(root: &Command, line: &CommandLine<'_>) -> Option<String> {
    let (word, later) = line.rest.split_first()?;
    if !line.path.is_empty() {
        let group = line.path.join(" ");
        return row(&format!("{group} {word}"))
            .or_else(|| synonym(line.command, &group, word))
            .or_else(|| in_group(root, &group, word));
    }
    // Options may come first, as in `compose -f FILE up`.
    later
        .iter()
        .find_map(|verb| in_group(root, word, verb))
        .or_else(|| row(word))
        .or_else(|| groups_with(root, word))
}

/// Returns a tip for a flag that the command does not have.
pub(super) fn for_flag(line: &CommandLine<'_>, unknown: &str) -> Option<String> {
    let path = line.path.join(" ");
    let found =
        FLAGS.iter().find(|(command, flags, _)| *command == path && flags.contains(&unknown));
    found.map(|(_, _, tip)| (*tip).to_owned())
}

/// Returns a tip for a flag without a value that was given one, as in Docker's `--detach=false`.
pub(super) fn for_switch(error: &Error) -> Option<String> {
    let flag = error.get(ContextKind::InvalidArg)?;
    match error.get(ContextKind::InvalidValue)?.to_string().as_str() {
        "true" => Some(format!("write only '{flag}'")),
        "false" => Some(format!("that is the default: leave out '{flag}=false'")),
        _ => None,
    }
}

/// Returns a tip for a command that has another purpose in Docker.
pub(super) fn for_namesake(line: &CommandLine<'_>) -> Option<String> {
    let found = NAMESAKES.iter().find(|(command, _)| line.path == [*command]);
    found.map(|(_, tip)| (*tip).to_owned())
}

fn row(command: &str) -> Option<String> {
    let found = COMMANDS.iter().find(|(commands, _)| commands.contains(&command));
    found.map(|(_, tip)| (*tip).to_owned())
}

fn in_group(root: &Command, group: &str, verb: &str) -> Option<String> {
    if let Some(tip) = row(&format!("{group} {verb}")) {
        return Some(tip);
    }
    match group {
        "swarm" => {
            root.find_subcommand("cluster")?.find_subcommand(verb)?;
            Some(format!("use 'weft cluster {verb}'"))
        }
        "stack" => in_group(root, "compose", verb),
        "service" => in_group(root, "container", verb),
        // Docker has most of their commands at its top level too.
        "compose" | "container" | "image" | "system" => {
            row(verb).or_else(|| root.find_subcommand(verb).map(|_| format!("use 'weft {verb}'")))
        }
        _ => None,
    }
}

fn synonym(command: &Command, group: &str, verb: &str) -> Option<String> {
    let verbs = SYNONYMS.iter().find(|verbs| verbs.contains(&verb))?;
    let known = verbs.iter().find_map(|verb| command.find_subcommand(verb))?;
    Some(format!("use 'weft {group} {}'", known.get_name()))
}

/// Names the groups that have a command which was given without one.
fn groups_with(root: &Command, verb: &str) -> Option<String> {
    /// A verb that most groups have needs only some examples.
    const MAX_NAMED: usize = 3;
    let commands: Vec<_> = root
        .get_subcommands()
        .filter(|group| group.find_subcommand(verb).is_some())
        .map(|group| format!("'weft {} {verb}'", group.get_name()))
        .take(MAX_NAMED)
        .collect();
    if commands.is_empty() {
        return None;
    }
    Some(format!("use {}", commands.join(" or ")))
}
