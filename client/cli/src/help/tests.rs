//! Tests the help, and the tips of usage errors.

use super::command_line::CommandLine;
use super::docker_commands::{COMMANDS, FLAGS, NAMESAKES};
use super::*;
use crate::test_cli::Cli;
use clap::CommandFactory;
use clap::error::ErrorKind;

/// The commands of Docker 28 and Compose 2, by their group.
const DOCKER: [(&str, &str); 12] = [
    (
        "",
        "attach bake build builder buildx checkpoint commit compose config container context cp \
         create diff events exec export history image images import info inspect kill load login \
         logout logs manifest network node pause plugin port ps pull push rename restart rm rmi run \
         save search secret service stack start stats stop swarm system tag top trust unpause update \
         version volume wait",
    ),
    ("", COMPOSE),
    ("compose", COMPOSE),
    ("stack", COMPOSE),
    ("", SWARM),
    ("swarm", SWARM),
    (
        "container",
        "attach commit cp create diff exec export inspect kill logs ls pause port prune rename \
         restart rm run start stats stop top unpause update wait",
    ),
    ("image", "build history import inspect load ls prune pull push rm save tag"),
    ("network", "connect create disconnect inspect ls prune rm"),
    ("volume", "create inspect ls prune rm update"),
    ("context", "create export import inspect ls rm show update use"),
    ("system", "df events info prune"),
];
const COMPOSE: &str = "attach bridge build commit config cp create down events exec export images kill \
    logs ls pause port ps publish pull push restart rm run scale start stats stop top unpause up version \
    volumes wait watch";
const SWARM: &str = "ca init join join-token leave unlock unlock-key update";

fn root() -> Command {
    grouped(Cli::command().disable_help_subcommand(true))
}

fn answer(root: &mut Command, line: &str) -> clap::Error {
    let words: Vec<_> = line.split_whitespace().collect();
    let error = root.try_get_matches_from_mut(["weft"].iter().chain(&words)).unwrap_err();
    usage_error::improve(root, &words, error)
}

fn has_flag(command: &Command, flag: &str) -> bool {
    command.get_arguments().any(|arg| arg.get_long() == Some(flag.trim_start_matches('-')))
        || command.get_subcommands().any(|command| has_flag(command, flag))
}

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

#[test]
fn every_command_of_docker_exists_or_leads_to_one_of_weft() {
    let mut root = root();
    for (group, verbs) in DOCKER {
        for verb in verbs.split(' ') {
            let answer = answer(&mut root, &format!("{group} {verb} --help"));
            if answer.kind() != ErrorKind::DisplayHelp {
                let text = answer.to_string();
                assert!(text.contains("'weft ") && !text.contains("similar"), "{group}: {text}");
                assert_eq!(answer.exit_code(), 2);
            }
        }
    }
}

#[test]
fn tips_name_only_commands_and_flags_that_exist() {
    let root = root();
    let tips = COMMANDS
        .iter()
        .map(|row| row.1)
        .chain(NAMESAKES.iter().map(|row| row.1))
        .chain(FLAGS.iter().map(|row| row.2));
    for quoted in tips.flat_map(|tip| tip.split('\'')).filter_map(|it| it.strip_prefix("weft ")) {
        let words: Vec<_> = quoted.split(' ').collect();
        let line = CommandLine::read(&root, &words);
        assert!(line.rest.is_empty() || !line.command.has_subcommands(), "{quoted}");
        for flag in words.iter().filter(|word| word.starts_with("--")) {
            assert!(has_flag(line.command, flag), "{quoted}");
        }
    }
}

#[test]
fn managers_name_only_flags_that_exist() {
    let root = root();
    for (field, flag) in weft_deploy::invalid_field::FLAGS {
        let group = root.find_subcommand(field.split('.').next().unwrap());
        assert!(has_flag(group.unwrap_or(&root), flag), "{field}: {flag}");
    }
}

#[test]
fn every_flag_of_docker_gets_its_tip() {
    let mut root = root();
    for (command, flags, tip) in FLAGS {
        for flag in *flags {
            let text = answer(&mut root, &format!("{command} {flag}")).to_string();
            assert!(text.contains(tip), "{command} {flag}: {text}");
        }
    }
}

#[test]
fn a_mistake_gets_the_tip_that_fits_it() {
    let mut root = root();
    for (line, tip) in [
        ("logs web", "'weft service logs SERVICE'"),
        ("--context node logs", "'weft service logs SERVICE'"),
        ("compose -f a.yml down", "'weft stack rm STACK'"),
        ("swarm join-token worker", "'weft cluster join-token'"),
        ("stack up -f a.yml", "-c FILE"),
        ("stack deploy --detach=false shop", "leave out '--detach=false'"),
        ("stack deploy --prune=true shop", "write only '--prune'"),
        ("secret delete a", "'weft secret rm'"),
        ("run nginx", "--image IMAGE"),
        ("login ghcr.io", "'weft registry login'"),
        ("help ps", "'weft stack ps STACK'"),
        ("servcie ls", "'service'"),
        ("stack deploy --canary many", "expected a whole number"),
        ("cluster update --ingress-addr-pool-add 10.0.0.1", "expected a subnet"),
    ] {
        let text = answer(&mut root, line).to_string();
        assert!(text.contains(tip), "{line}: {text}");
    }
}

#[test]
fn help_is_a_command_at_every_level() {
    let mut root = root();
    for (line, same) in [
        ("help", "--help"),
        ("help help", "--help"),
        ("help stack deploy", "stack deploy --help"),
        ("stack help up", "stack deploy --help"),
        ("help exec web ls", "exec --help"),
    ] {
        let help = answer(&mut root, line);
        assert_eq!(help.exit_code(), 0, "{line}");
        assert_eq!(help.to_string(), answer(&mut root, same).to_string());
    }
}
