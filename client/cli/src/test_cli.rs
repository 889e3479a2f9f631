//! Parses whole command lines in tests. The real root parser is in the `weft` crate.

use crate::cli_context::ConnectionArgs;
use crate::command::Command;
use clap::Parser;

#[derive(Debug, Parser)]
#[command(name = "weft")]
pub(crate) struct Cli {
    #[command(flatten)]
    connection: ConnectionArgs,
    #[command(subcommand)]
    pub(crate) command: Command,
}
