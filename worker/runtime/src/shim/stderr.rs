//! Writes errors of a task's supervisor to stderr without panicking.

use std::fmt::Display;
use std::io;
use std::io::Write;

/// Writes a message to stderr, and ignores errors. `eprintln!` would panic: a supervisor's stderr
/// is a file on a disk that may be full.
pub(super) fn log_error(message: impl Display) {
    let _ = writeln!(io::stderr(), "{message}");
}
