//! Groups the commands in `weft --help` by purpose, which clap cannot do itself.

use clap::{Command, Parser};
use std::fmt::Write;

/// Commands that are in no group are listed last.
const GROUPS: [(&str, &[&str]); 6] = [
    ("Application commands", &["stack", "service", "route", "run", "exec", "cp", "forward"]),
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

/// Parses the command line like [`Parser::parse`], with the grouped help.
pub fn parse<Cli: Parser>() -> Cli {
    let mut root = grouped(Cli::command());
    let mut matches = root.get_matches_mut();
    Cli::from_arg_matches_mut(&mut matches).unwrap_or_else(|error| error.format(&mut root).exit())
}

fn grouped(root: Command) -> Command {
    let visible = || root.get_subcommands().filter(|command| !command.is_hide_set());
    let width = visible().map(|command| command.get_name().len()).max().unwrap_or_default();
    let is_grouped = |name| GROUPS.iter().any(|(_, names)| names.contains(&name));
    let (header, literal) = (root.get_styles().get_header(), root.get_styles().get_literal());
    let mut template = "{about-with-newline}\n{usage-heading} {usage}\n".to_owned();
    for (heading, names) in GROUPS {
        let listed = names.iter().filter_map(|name| root.find_subcommand(name));
        let others =
            visible().filter(|command| names.is_empty() && !is_grouped(command.get_name()));
        // Writing to a String does not fail.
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_visible_command_is_listed_once() {
        let command = |name| Command::new(name).about("Does it");
        let commands =
            [command("new"), command("service"), command("stack"), command("man").hide(true)];
        let help = grouped(Command::new("weft").subcommands(commands)).render_help().to_string();
        assert!(
            help.contains("Application commands:\n  stack    Does it\n  service  Does it\n\n"),
            "{help}"
        );
        assert!(help.contains("Other commands:\n  new      Does it\n\n"), "{help}");
    }
}
