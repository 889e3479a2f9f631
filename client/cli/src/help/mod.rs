//! Parses the command line, and adds what clap cannot do itself: groups of commands in
//! `weft --help`, and tips for those who know Docker.

mod command_line;
mod docker_commands;
#[cfg(test)]
mod tests;
mod tips;
mod usage_error;

use clap::{Command, Parser};
use std::fmt::Write;

/// Commands that are in no group are listed last.
const GROUPS: [(&str, &[&str]); 6] = [
    ("Application commands", &["stack", "service", "job", "route", "run", "exec", "cp", "forward"]),
    (
        "Resource commands",
        &["volume", "backup", "secret", "config", "network", "dns", "image", "registry"],
    ),
    (
        "Monitoring commands",
        &["status", "problem", "top", "console", "stats", "events", "notify", "explain", "doctor"],
    ),
    ("Cluster commands", &["node", "cluster", "init", "join", "leave", "daemon"]),
    ("Access commands", &["context", "user", "issuer", "login", "logout", "audit", "docker"]),
    ("Other commands", &[]),
];

const FIRST_STEPS: &str = "
  weft node add root@a root@b root@c   # make a cluster of these servers, over SSH
  weft stack deploy shop               # deploy the Compose file of this directory
  weft status                          # see whether anything is wrong
  weft help stack deploy               # read about a command";

/// Parses the command line like [`Parser::parse`], with the grouped help.
pub fn parse<Cli: Parser>() -> Cli {
    let mut root = grouped(Cli::command());
    let mut matches = root.try_get_matches_from_mut(std::env::args_os()).unwrap_or_else(|error| {
        let args: Vec<_> = std::env::args_os().skip(1).collect();
        let words: Vec<_> = args.iter().map(|arg| arg.to_str().unwrap_or_default()).collect();
        usage_error::improve(&root, &words, error).exit()
    });
    Cli::from_arg_matches_mut(&mut matches).unwrap_or_else(|error| error.format(&mut root).exit())
}

fn grouped(root: Command) -> Command {
    let visible = || root.get_subcommands().filter(|command| !command.is_hide_set());
    let width = visible().map(|command| command.get_name().len()).max().unwrap_or_default();
    let is_grouped = |name| GROUPS.iter().any(|(_, names)| names.contains(&name));
    let (header, literal) = (root.get_styles().get_header(), root.get_styles().get_literal());
    let mut template = "{about-with-newline}\n{usage-heading} {usage}\n".to_owned();
    // Writing to a String does not fail.
    let _ = writeln!(template, "\n{header}First steps:{header:#}{FIRST_STEPS}");
    for (heading, names) in GROUPS {
        let listed = names.iter().filter_map(|name| root.find_subcommand(name));
        let others =
            visible().filter(|command| names.is_empty() && !is_grouped(command.get_name()));
        let _ = writeln!(template, "\n{header}{heading}:{header:#}");
        for command in listed.chain(others) {
            let (name, about) =
                (command.get_name(), command.get_about().cloned().unwrap_or_default());
            let _ = writeln!(template, "  {literal}{name:width$}{literal:#}  {about}");
        }
    }
    let _ = write!(template, "\n{header}Global options:{header:#}\n{{options}}");
    root.help_template(template)
}
