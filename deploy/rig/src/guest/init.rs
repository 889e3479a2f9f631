//! Implements the init process of a guest.

use std::path::Path;

use super::protocol::BootConfig;
use super::{agent, protocol, setup};

/// Serves jobs in a guest that has its own init system. Returns only on errors.
pub fn run_in_system(host_dir: &Path) -> std::io::Error {
    let serve = || {
        let boot: BootConfig = protocol::read(&protocol::boot_file(host_dir))?;
        setup::network(&boot)?;
        agent::serve(host_dir, &boot)
    };
    match serve() {
        Ok(never) => match never {},
        Err(error) => error,
    }
}

/// Sets up the guest's system, and serves jobs forever. Returns only on errors; the kernel stops
/// when its init process exits.
pub fn run(host_dir: &Path) -> std::io::Error {
    match setup_and_serve(host_dir) {
        Ok(never) => match never {},
        Err(error) => error,
    }
}

fn setup_and_serve(host_dir: &Path) -> std::io::Result<std::convert::Infallible> {
    // Before another mount hides the directory.
    let boot: BootConfig = protocol::read(&protocol::boot_file(host_dir))?;
    setup::machine(host_dir, &boot)?;
    agent::serve(host_dir, &boot)
}
