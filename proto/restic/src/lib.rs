//! Runs the `restic` program, version 0.14 or later. All functions block.
//!
//! A snapshot counts only once it has the tag [`VERIFIED`]: restic also saves one when files were
//! unreadable, or when the program that fed it has died. Nor does its exit code show that a tag was
//! added or a snapshot removed: only a new listing does.
#![forbid(unsafe_code)]

mod error;
mod process;
mod repository;
mod snapshot;
mod stall;
mod subset;
mod version;

pub use error::ResticError;
pub use process::Call;
pub use repository::Repository;
pub use snapshot::Snapshot;
pub use subset::Subset;
pub use version::{HOW_TO_INSTALL, Version};

use std::io::{BufRead, Read};

/// Tag of a snapshot that was read back.
pub const VERIFIED: &str = "weft-verified";
/// The file with the cluster's state, in the snapshots of that.
pub const STATE_FILE: &str = "cluster.weft";

/// Passes each line of a program's output to `each`.
///
/// # Errors
/// The output cannot be read.
pub fn lines(output: &mut dyn Read, mut each: impl FnMut(&[u8])) -> std::io::Result<()> {
    std::io::BufReader::new(output).split(b'\n').try_for_each(|line| line.map(|line| each(&line)))
}
