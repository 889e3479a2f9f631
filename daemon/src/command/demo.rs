//! `weft demo`.

use anyhow::Context as _;
use clap::Subcommand;
use std::io::Write;
use std::os::unix::process::ExitStatusExt;
use std::process::{ExitCode, ExitStatus};
use weft_cli::output;
use weft_rig::demo;
use weft_rig::demo::{DemoError, Progress};
use weft_rig::layout::Layout;

/// Tells users whether the demo's speed means anything: `make demo` trades it for a shorter build.
const BUILD: &str = if cfg!(debug_assertions) {
    "This is an unoptimized build: do not judge speed by it. `make package` builds the optimized one."
} else {
    "This is an optimized build."
};

/// Subcommands of `weft demo`.
#[derive(Debug, Subcommand)]
pub(crate) enum DemoCommand {
    /// Start a demo cluster: five nodes, a network and three services
    Up,
    /// Show the status of the demo
    Status,
    /// Stop the demo and remove everything it created
    Down,
    /// Kill a node's daemon (SIGKILL); its tasks keep running
    #[command(after_help = "Examples:\n  weft demo kill leader\n  weft demo kill n4")]
    Kill {
        /// Node of the demo, or "leader"
        node: String,
    },
    /// Start a node's daemon after it was killed
    Start {
        /// Node of the demo
        node: String,
    },
    /// Run a command on a node (n1) or in a task (redis.1)
    #[command(after_help = "Example:\n  weft demo exec redis.1 -- redis-cli -h redis ping")]
    Exec {
        /// Node or task of the demo
        target: String,
        /// Command to run, with its arguments
        #[arg(last = true, required = true, value_name = "COMMAND")]
        command: Vec<String>,
    },
}

/// Runs the subcommand; `exec` returns the exit code of the program.
pub(super) fn run(command: DemoCommand) -> anyhow::Result<ExitCode> {
    let layout = Layout::demo();
    match command {
        DemoCommand::Up => {
            let weft = std::env::current_exe().context("cannot find the path of this program")?;
            match demo::up(&layout, &weft, &mut print_progress) {
                Ok(summary) => output::text(&format!("{summary}\n\n{BUILD}"))?,
                // Idempotent: the demo is running, as requested.
                Err(DemoError::AlreadyUp) => {
                    output::text(&format!("{}\n", DemoError::AlreadyUp))?;
                    output::text(&demo::status(&layout)?.to_string())?;
                }
                Err(error) => return Err(error.into()),
            }
        }
        DemoCommand::Status => output::text(&demo::status(&layout)?.to_string())?,
        DemoCommand::Down => {
            let done = match demo::down(&layout)? {
                true => "The demo was removed.",
                false => "There is no demo to remove.",
            };
            output::text(done)?;
        }
        DemoCommand::Kill { node } => {
            let name = demo::kill(&layout, &node)?;
            output::text(&format!("The daemon of {name} was killed; its tasks keep running."))?;
        }
        DemoCommand::Start { node } => {
            let name = demo::start(&layout, &node)?;
            output::text(&format!("The daemon of {name} is running."))?;
        }
        DemoCommand::Exec { target, command } => {
            return Ok(exit_code(demo::exec(&layout, &target, &command)?));
        }
    }
    Ok(ExitCode::SUCCESS)
}

/// Prints one line per step to standard error: standard output is for the summary.
fn print_progress(progress: Progress) {
    let mut err = std::io::stderr().lock();
    // A closed standard error is no reason to stop half-way.
    let _ = match progress {
        Progress::Begin(step) => write!(err, "{step} ... "),
        Progress::Done(took) => writeln!(err, "{:.1} s", took.as_secs_f64()),
    };
}

/// Exit code as a shell would report it.
fn exit_code(status: ExitStatus) -> ExitCode {
    let number = status.code().or(status.signal().map(|signal| 128 + signal));
    ExitCode::from(number.and_then(|n| u8::try_from(n).ok()).unwrap_or(1))
}
