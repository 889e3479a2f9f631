//! Answers the lookups of tasks while their node's daemon is away.
//!
//! The daemon answers them itself, and starts a process, `weft dns-standby DIRECTORY`, that waits for its
//! end. Then the process binds the same addresses in the tasks' namespaces, and answers with the names that
//! the daemon left in a file. The next daemon ends it, as soon as its own resolvers run.

mod keeper;
mod process;

pub use keeper::{clear, keep};
pub use process::run;

use std::path::{Path, PathBuf};

/// Name of the subcommand.
const COMMAND: &str = "dns-standby";
/// Its socket, in its directory: a connection ends the process.
const SOCKET: &str = "control.sock";

/// Returns the directory of the process below the daemon's runtime directory.
pub fn dir_below(run_dir: &Path) -> PathBuf {
    run_dir.join(COMMAND)
}
