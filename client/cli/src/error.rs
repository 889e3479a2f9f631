//! Prints a command's error and chooses the exit code.

use std::io;
use std::process::ExitCode;
use weft_client::Unreachable;
pub(crate) use weft_client::is_transient;

/// Interruption by Ctrl-C, with the message for the user.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(crate) struct Interrupted(pub(crate) String);

/// The command has stopped waiting for an update or a release that goes on.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(crate) struct StillRunning(pub(crate) String);

/// Exit code of `timeout`.
const STILL_RUNNING: u8 = 124;

/// Exit code that shells use for SIGINT.
const INTERRUPTED: u8 = 130;

/// Prints an error and returns the exit code, normally 1. Usage errors never get here: clap exits
/// with 2.
pub fn report(error: &anyhow::Error) -> ExitCode {
    // `weft ... | head` is not a failure.
    let pipe = |error: &io::Error| error.kind() == io::ErrorKind::BrokenPipe;
    if error.downcast_ref::<io::Error>().is_some_and(pipe) {
        return ExitCode::SUCCESS;
    }
    eprintln!("{}", message(error));
    if error.is::<Interrupted>() {
        ExitCode::from(INTERRUPTED)
    } else if error.is::<StillRunning>() {
        ExitCode::from(STILL_RUNNING)
    } else {
        ExitCode::FAILURE
    }
}

pub(crate) fn message(error: &anyhow::Error) -> String {
    if error.is::<Unreachable>() || error.is::<Interrupted>() {
        error.to_string()
    } else {
        format!("weft: {error:#}")
    }
}
