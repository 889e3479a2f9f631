//! Finds how far a command line that clap has refused names a command. Its errors do not say that.

use clap::Command;

/// A command line, split after its last known command.
pub(super) struct CommandLine<'a> {
    pub(super) command: &'a Command,
    /// The names of the commands, without `weft`, and with aliases resolved.
    pub(super) path: Vec<&'a str>,
    /// The words from the first one that is neither a command nor an option.
    pub(super) rest: &'a [&'a str],
}

impl<'a> CommandLine<'a> {
    pub(super) fn read(root: &'a Command, words: &'a [&'a str]) -> Self {
        let mut line = CommandLine { command: root, path: Vec::new(), rest: words };
        while let Some((word, rest)) = line.rest.split_first() {
            if let Some(command) = line.command.find_subcommand(word) {
                line.command = command;
                line.path.push(command.get_name());
                line.rest = rest;
            } else if is_global_option(root, word) {
                // Each of them has a value, which may look like a command.
                line.rest = rest.get(1..).unwrap_or_default();
            } else if word.starts_with('-') {
                line.rest = rest;
            } else {
                break;
            }
        }
        line
    }
}

fn is_global_option(root: &Command, word: &str) -> bool {
    let Some(name) = word.strip_prefix("--") else { return false };
    root.get_arguments().any(|arg| arg.is_global_set() && arg.get_long() == Some(name))
}
