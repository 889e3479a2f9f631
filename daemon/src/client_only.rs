//! The `weft` binary on systems other than Linux: the client commands, without a daemon.

#[path = "command/completion.rs"]
mod completion;

use clap::{CommandFactory, Parser, Subcommand};
use std::process::ExitCode;
use weft_cli::{CliContext, ConnectionArgs};
use weft_commands::offline;

#[derive(Debug, Parser)]
#[command(
    name = "weft",
    version,
    about = "Client of Weft, a cluster manager for Linux machines",
    disable_help_subcommand = true,
    max_term_width = 120
)]
struct Cli {
    #[command(flatten)]
    connection: ConnectionArgs,
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    #[command(flatten)]
    Client(weft_cli::Command),
    /// Generate a shell completion script
    Completion(completion::CompletionArgs),
}

/// Runs the subcommand given on the command line.
pub(crate) fn main() -> ExitCode {
    let cli: Cli = weft_cli::help::parse();
    match cli.command {
        Command::Client(command) => {
            weft_cli::run(&CliContext::new(cli.connection, offline::check), command)
        }
        Command::Completion(args) => {
            completion::run(&Cli::command(), &args).map(|()| ExitCode::SUCCESS)
        }
    }
    .unwrap_or_else(|error| weft_cli::report(&error))
}
