//! Puts the `weft` binary together: the daemon, which hosts a worker and perhaps a manager, its
//! child processes, and the command line. No other crate knows client, manager and worker.
#![forbid(unsafe_code)]

mod clock;
mod command;
mod doctor;
mod http_client;
mod image_registry;
mod logging;
mod node;
mod whoami;

use clap::Parser;
use std::process::ExitCode;
use weft_runtime::engine::oci;
use weft_runtime::shim;
use weft_worker::network::encryption;

/// Runs the process as its arguments say.
pub fn main() -> ExitCode {
    // Before anything else: these become processes of a task, and must be single-threaded then.
    let mut args = std::env::args_os().skip(1).peekable();
    match args.peek().and_then(|verb| verb.to_str()) {
        Some(verb) if shim::SUBCOMMANDS.contains(&verb) => shim::main(args, clock::wall_clock),
        Some(oci::OCI_RUNTIME) => oci::main(args.skip(1)),
        Some(encryption::ENCRYPTOR) => encryption::main(args),
        _ => command::run(command::Cli::parse()).unwrap_or_else(|error| weft_cli::report(&error)),
    }
}
