//! Serves the DNS queries of tasks while their node's daemon is down.
//!
//! The daemon normally serves them itself, and starts a process, `weft dns-standby DIRECTORY`, that
//! waits for it to exit. That process then binds the same addresses in the tasks' namespaces and
//! serves the snapshot that the daemon left in a file. The next daemon stops it as soon as its own
//! resolvers are running.

mod process;
mod supervisor;

pub use process::run;
pub use supervisor::{clear, keep};

use std::path::{Path, PathBuf};

/// Name of the subcommand.
const COMMAND: &str = "dns-standby";
/// The control socket, in the directory of the process. Connecting to it stops the process.
const SOCKET: &str = "control.sock";

/// Returns the directory of the process below the daemon's runtime directory.
pub fn dir_below(run_dir: &Path) -> PathBuf {
    run_dir.join(COMMAND)
}
