//! `weft`: the daemon, and its command line client.
#![forbid(unsafe_code)]

mod client;
mod command;
mod config;
mod contexts;
mod daemon;
mod doctor;
mod render;
mod task_stream;
mod terminal;
mod text_file;
mod whoami;

use std::process::ExitCode;
use tikv_jemallocator::Jemalloc;

/// The daemon allocates many small objects of different sizes. Configured in `.cargo/config.toml`.
#[global_allocator]
static ALLOCATOR: Jemalloc = Jemalloc;

fn main() -> ExitCode {
    // First of all: both become processes of a task, and must be single-threaded then.
    if let Some(args) = config::task_process() {
        return weft_runtime::shim::main(args, command::wall_clock);
    }
    if let Some(args) = config::oci_process() {
        return weft_runtime::engine::oci::main(args);
    }
    if let Some(args) = config::encryptor_process() {
        return weft_worker::network::encryption::main(args);
    }
    let cli = config::parse();
    match command::run(cli) {
        Ok(code) => code,
        Err(error) => command::report(&error),
    }
}
