//! Assembles the `weft` binary: the daemon, its child processes, and the command line. This is the
//! only crate that depends on client, manager and worker.
//!
//! `command` parses the command line and dispatches it. `node` is the daemon's life cycle: it hosts
//! a worker and, on managers, a manager. `control_socket` and `docker_api` are the daemon's
//! listeners.
#![cfg(target_os = "linux")]
#![forbid(unsafe_code)]

mod clock;
mod command;
mod console_socket;
mod control_socket;
mod docker_api;
mod doctor;
mod image_registry;
mod logging;
mod node;
mod open_files;
mod router_metrics;
mod systemd;
mod whoami;

use std::process::ExitCode;
use weft_runtime::engine::oci;
use weft_runtime::shim;
use weft_worker_network::encryption;

/// Runs the subcommand given on the command line.
pub fn main() -> ExitCode {
    // Dispatch these first: they become task processes, and must be single-threaded.
    let mut args = std::env::args_os().skip(1).peekable();
    match args.peek().and_then(|verb| verb.to_str()) {
        Some(verb) if shim::SUBCOMMANDS.contains(&verb) => shim::main(args, clock::wall_clock),
        Some(oci::OCI_RUNTIME) => oci::main(args.skip(1)),
        Some(encryption::ENCRYPTOR) => encryption::main(args),
        _ => command::run(weft_cli::help::parse()).unwrap_or_else(|error| weft_cli::report(&error)),
    }
}
