//! Errors of `weft demo`, with instructions for newcomers.

use crate::error::RigError;
use weft_proto::error_chain::error_chain;

/// Error of `weft demo`: the failed operation, its cause, and what to do.
#[derive(Debug, thiserror::Error)]
pub enum DemoError {
    /// The demo is already running.
    #[error(
        "the demo is already running: show it with `weft demo status`, or remove it with `weft \
         demo down`"
    )]
    AlreadyUp,
    /// The demo is not running.
    #[error("the demo is not running: start it with `weft demo up`")]
    NotUp,
    /// A program of the sample services is not installed.
    #[error("{program} is not installed: run `make deps`, or apt-get install {package}")]
    Missing {
        /// The program.
        program: &'static str,
        /// Its Debian package.
        package: &'static str,
    },
    /// No subnet is free for the nodes.
    #[error(
        "no free subnet for the nodes: all of 10.77.0.0/16 is routed on this machine; remove one \
         of those routes"
    )]
    NoRange,
    /// A step of `up` failed; the demo was removed again.
    #[error(
        "{step} failed: {}{}\nThe demo was removed again. {hint}",
        error_chain(source.as_ref()),
        logs_part(logs)
    )]
    Step {
        /// Description of the step.
        step: String,
        /// Cause.
        #[source]
        source: Box<RigError>,
        /// Last lines of the daemons' logs, unless the cause has them.
        logs: String,
        /// Suggestion.
        hint: &'static str,
    },
    /// Unknown task or node.
    #[error(
        "there is no node or running task {name:?}: list the nodes with `weft demo status`, and \
         the tasks with `weft service ps SERVICE`"
    )]
    NoTarget {
        /// Name that was given.
        name: String,
    },
    /// No command was given.
    #[error("missing command: weft demo exec {target} -- COMMAND [ARGS...]")]
    NoCommand {
        /// Target of the command.
        target: String,
    },
    /// Another operation failed.
    #[error(transparent)]
    Rig(Box<RigError>),
}

impl From<RigError> for DemoError {
    fn from(error: RigError) -> Self {
        Self::Rig(Box::new(error))
    }
}

fn logs_part(logs: &str) -> String {
    if logs.is_empty() { String::new() } else { format!("\n{logs}") }
}
