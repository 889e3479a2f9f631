//! Checks that every released command and flag is still accepted. `tests/interfaces` lists them.

use super::Cli;
use clap::{Command, CommandFactory};
use std::collections::BTreeSet;

const RELEASED: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../tests/interfaces/commands.txt");

/// Adds a line for a command, and for each way to write one of its flags, as in `weft node ls --filter
/// VALUE`. Hidden ones count too. A flag of all commands is listed only where it is declared.
fn add_lines(command: &Command, path: &str, lines: &mut BTreeSet<String>) {
    lines.insert(path.to_owned());
    for arg in command.get_arguments().filter(|arg| !arg.is_global_set() || path == "weft") {
        let longs = arg.get_long().into_iter().chain(arg.get_all_aliases().unwrap_or_default());
        let shorts =
            arg.get_short().into_iter().chain(arg.get_all_short_aliases().unwrap_or_default());
        let values = arg.get_num_args().unwrap();
        for flag in longs.map(|it| format!("--{it}")).chain(shorts.map(|it| format!("-{it}"))) {
            lines.extend((values.min_values() == 0).then(|| format!("{path} {flag}")));
            lines.extend(values.takes_values().then(|| format!("{path} {flag} VALUE")));
        }
    }
    for inner in command.get_subcommands().filter(|it| it.get_name() != "help") {
        for name in [inner.get_name()].into_iter().chain(inner.get_all_aliases()) {
            add_lines(inner, &format!("{path} {name}"), lines);
        }
    }
}

fn lines_of(mut root: Command) -> BTreeSet<String> {
    root.build();
    let mut lines = BTreeSet::new();
    add_lines(&root, "weft", &mut lines);
    lines.retain(|line| !line.ends_with(" --help") && !line.ends_with(" -h"));
    lines
}

#[test]
fn every_released_command_and_flag_is_still_accepted() {
    let today = lines_of(Cli::command());
    let text = std::fs::read_to_string(RELEASED).unwrap();
    let released: BTreeSet<String> = text.lines().map(str::to_owned).collect();
    if std::env::var_os("WEFT_RECORD").is_some() {
        let all: Vec<&str> = released.union(&today).flat_map(|line| [line, "\n"]).collect();
        std::fs::write(RELEASED, all.concat()).unwrap();
    }
    let gone: Vec<_> = released.difference(&today).collect();
    assert!(!released.is_empty() && gone.is_empty(), "keep these, if need be hidden: {gone:#?}");
}

#[test]
fn a_flag_that_is_renamed_or_loses_its_value_changes_a_line() {
    let with = |arg| lines_of(Command::new("weft").arg(arg));
    let flag = || clap::Arg::new("a").long("quiet");
    assert!(!with(flag()).is_subset(&with(flag().long("silent"))));
    assert!(!with(flag()).is_subset(&with(flag().action(clap::ArgAction::SetTrue))));
    assert!(with(flag()).is_subset(&with(flag().long("silent").alias("quiet"))));
}
