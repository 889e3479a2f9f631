//! Defines the root parser, and the commands that run locally instead of calling the API.

mod completion;
mod daemon;
mod demo;
mod dns_standby;
mod doctor;
mod http_router;
mod man;
#[cfg(test)]
mod released_tests;
mod units;

use crate::logging::log_to_stderr;
use crate::whoami;
use anyhow::Context;
use clap::{CommandFactory, Parser, Subcommand};
use std::process::ExitCode;
use tokio::runtime::Builder;
use weft_cli::{CliContext, ConnectionArgs};
use weft_commands::offline;

/// Command line of `weft`.
#[derive(Debug, Parser)]
#[command(
    name = "weft",
    version,
    about = "Cluster manager for Linux machines",
    propagate_version = false,
    disable_help_subcommand = true,
    max_term_width = 120
)]
pub(crate) struct Cli {
    #[command(flatten)]
    connection: ConnectionArgs,
    /// Set the logging level of a daemon or server: error, warn, info, debug, trace, or a filter
    /// such as weft_manager=debug,info
    #[arg(
        long,
        global = true,
        help_heading = "Global options",
        value_name = "FILTER",
        env = "WEFT_LOG",
        default_value = "info",
        hide_env_values = true
    )]
    log: String,
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Run the daemon in the foreground (one per machine)
    Daemon(daemon::DaemonArgs),
    #[command(flatten)]
    Client(weft_cli::Command),
    /// Check this node for problems
    // Listed next to `explain`, among the client commands.
    #[command(display_order = 20)]
    Doctor(doctor::DoctorArgs),
    /// Manage a demo cluster on this machine
    #[command(subcommand)]
    Demo(demo::DemoCommand),
    /// Run a small HTTP, TCP and UDP test server that reports which task responded
    Whoami(whoami::WhoamiArgs),
    /// Generate a shell completion script
    Completion(completion::CompletionArgs),
    /// Answer the DNS queries of tasks while the daemon is down (started by the daemon)
    #[command(hide = true)]
    DnsStandby(dns_standby::DnsStandbyArgs),
    /// Route HTTP requests (started by the daemon)
    #[command(hide = true)]
    HttpRouter(http_router::HttpRouterArgs),
    /// Write the man pages of all commands
    #[command(hide = true)]
    Man(man::ManArgs),
    /// Write the systemd units
    #[command(hide = true)]
    Units(units::UnitsArgs),
}

/// Runs the parsed command.
pub(crate) fn run(cli: Cli) -> anyhow::Result<ExitCode> {
    let context = CliContext::new(cli.connection, offline::check);
    match cli.command {
        Command::Client(command) => return weft_cli::run(&context, command),
        Command::Daemon(args) => {
            log_to_stderr(&cli.log)?;
            block_on(Builder::new_multi_thread(), daemon::run(args))?;
        }
        Command::Whoami(args) => {
            log_to_stderr(&cli.log)?;
            block_on(Builder::new_multi_thread(), whoami::serve(args))?;
        }
        Command::DnsStandby(args) => {
            log_to_stderr(&cli.log)?;
            dns_standby::run(&args)?;
        }
        Command::HttpRouter(args) => {
            log_to_stderr(&cli.log)?;
            http_router::run(&args)?;
        }
        Command::Doctor(args) => {
            return block_on(Builder::new_current_thread(), doctor::run(&context, args));
        }
        Command::Demo(command) => return demo::run(command),
        Command::Completion(args) => completion::run(&Cli::command(), &args)?,
        Command::Man(args) => man::run(Cli::command(), &args)?,
        Command::Units(args) => units::run(&args)?,
    }
    Ok(ExitCode::SUCCESS)
}

fn block_on<T>(
    mut runtime: Builder,
    command: impl Future<Output = anyhow::Result<T>>,
) -> anyhow::Result<T> {
    runtime.enable_all().build().context("cannot start the async runtime")?.block_on(command)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::path::PathBuf;

    #[test]
    fn every_filter_lists_its_keys() {
        fn check(command: &clap::Command) {
            for arg in command.get_arguments().filter(|arg| arg.get_long() == Some("filter")) {
                let help = arg.get_help().unwrap().to_string();
                // `weft events` describes its keys in prose.
                assert!(
                    help.contains("[keys: ") || command.get_name() == "events",
                    "{command}: {help}"
                );
            }
            command.get_subcommands().for_each(check);
        }
        check(&Cli::command());
    }

    #[test]
    fn service_update_does_not_promise_the_defaults_of_service_create() {
        let root = Cli::command();
        let has_defaults = |name| {
            let command = root.find_subcommand("service").unwrap().find_subcommand(name).unwrap();
            texts(command).iter().any(|text| text.contains("[default:"))
        };
        assert!(has_defaults("create"));
        assert!(!has_defaults("update"));
    }

    #[test]
    fn the_command_line_is_consistent() {
        Cli::command().debug_assert();
    }

    /// Collects all help texts of a command and its subcommands.
    fn texts(command: &clap::Command) -> Vec<String> {
        let own = [command.get_about(), command.get_after_help()];
        let flags = command.get_arguments().map(clap::Arg::get_help);
        own.into_iter()
            .chain(flags)
            .flatten()
            .map(ToString::to_string)
            .chain(command.get_subcommands().flat_map(texts))
            .collect()
    }

    #[test]
    fn help_has_no_unbalanced_parentheses_or_escaped_quotes() {
        let texts = texts(&Cli::command());
        assert!(texts.len() > 100, "{}", texts.len());
        for text in texts {
            let count = |c: char| text.matches(c).count();
            assert_eq!(count('('), count(')'), "{text}");
            assert!(!text.contains("\\\""), "{text}");
        }
    }

    /// The reference joins the lines of a paragraph, and shows indented ones as code.
    #[test]
    fn examples_have_lines_of_their_own() {
        for text in texts(&Cli::command()) {
            let Some((before, after)) = text.split_once("Example") else { continue };
            assert!(before.is_empty() || before.ends_with("\n\n"), "{text}");
            assert!(after.lines().nth(1).is_some_and(|line| line.starts_with("  ")), "{text}");
        }
    }

    /// Collects the flags of a command and its subcommands, each with the path of its command.
    fn flags<'a>(path: &str, command: &'a clap::Command) -> Vec<(String, &'a clap::Arg)> {
        let path = format!("{path}{} ", command.get_name());
        let own = command.get_arguments().map(|flag| (path.clone(), flag));
        own.chain(command.get_subcommands().flat_map(|sub| flags(&path, sub))).collect()
    }

    #[test]
    fn every_size_and_duration_flag_accepts_a_fraction() {
        let root = Cli::command();
        let mut checked = Vec::new();
        for (path, flag) in flags("", &root) {
            let Some([value_name]) = flag.get_value_names() else { continue };
            let value = match value_name.as_str() {
                "BYTES" => "1.5G",
                "DURATION" | "TIME" => "1.5s",
                _ => continue,
            };
            let name = format!("{path}--{}", flag.get_long().unwrap());
            // The flag's parser alone, without the other arguments that its command requires.
            let alone = clap::Arg::new("value").value_parser(flag.get_value_parser().clone());
            let parsed =
                clap::Command::new("weft").arg(alone).try_get_matches_from(["weft", value]);
            assert!(parsed.is_ok(), "{name} {value}: {parsed:?}");
            checked.push(name);
        }
        for name in [
            "weft service create --limit-memory",
            "weft service update --update-delay",
            "weft service logs --since",
            "weft cluster join-token create --ttl",
            "weft daemon --image-gc-max-age",
        ] {
            assert!(checked.iter().any(|checked| checked == name), "{name} was not checked");
        }
    }

    #[test]
    fn the_socket_may_be_given_before_and_after_the_command() {
        for line in
            [["weft", "--socket", "/x", "node", "ls"], ["weft", "node", "ls", "--socket", "/x"]]
        {
            let context =
                CliContext::new(Cli::try_parse_from(line).unwrap().connection, offline::check);
            assert_eq!(context.socket(), PathBuf::from("/x"));
        }
    }
}
