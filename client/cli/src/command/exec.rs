//! `weft exec`.

use crate::cli_context::CliContext;
use crate::error::{Interrupted, report};
use crate::terminal::RawTerminal;
use crate::value::env;
use crate::{environment, terminal};
use clap::Args;
use std::io;
use std::io::IsTerminal;
use std::process::ExitCode;
use tokio::io::AsyncRead;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::mpsc;
use weft_client::task_stream::{StreamError, TaskStream};
use weft_proto::access::{AccessOperation, ExecSpec, NOT_RUN};
use weft_proto::wire::AccessEnded;
use weft_proto::wire::access_frame::Kind;

const EXAMPLES: &str = "\
Examples:
  # Open a shell in any task of a service
  weft exec -it web -- sh

  # Dump a database to this machine, and restore it
  weft exec db -- pg_dump -U postgres shop > shop.sql
  weft exec -i db -- psql -U postgres shop < shop.sql

The exit code is the command's, or 125 if weft itself failed, 126 if the command cannot be run, and 127 if it
was not found.";

/// Number of interrupts after which the client exits, even if the command is still running.
const MAX_INTERRUPTS: u32 = 3;

/// Options of `weft exec`.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct ExecArgs {
    /// Forward standard input to the command
    #[arg(short, long)]
    interactive: bool,
    /// Allocate a pseudo-TTY
    #[arg(short, long)]
    tty: bool,
    /// Username or UID, optionally with a group or GID [default: the task's user]
    #[arg(short, long, value_name = "USER[:GROUP]")]
    user: Option<String>,
    /// Working directory inside the task [default: the task's working directory]
    #[arg(short, long, value_name = "DIR")]
    workdir: Option<String>,
    /// Set an environment variable; NAME alone takes its value from the current environment
    /// (repeatable)
    #[arg(short, long, value_name = "NAME=VALUE")]
    env: Vec<String>,
    /// Task (e.g. web.1), or a service to use any of its running tasks
    #[arg(value_name = "TASK|SERVICE")]
    target: String,
    /// Command and its arguments
    #[arg(
        value_name = "COMMAND",
        required = true,
        trailing_var_arg = true,
        allow_hyphen_values = true
    )]
    command: Vec<String>,
}

/// Runs the command, and returns its exit code.
pub(super) async fn run(context: &CliContext, args: ExecArgs) -> ExitCode {
    match exec(context, args).await {
        Ok(ended) => exited(&ended),
        Err(error) => failed(&error),
    }
}

/// Prints what the task's node says about the end of a command, and returns its exit code.
pub(super) fn exited(ended: &AccessEnded) -> ExitCode {
    if !ended.message.is_empty() {
        eprintln!("weft: {}", ended.message);
    }
    ExitCode::from(u8::try_from(ended.code).unwrap_or(u8::MAX))
}

/// Refuses a terminal with input that does not come from one.
pub(super) fn check_terminal(interactive: bool, tty: bool) -> anyhow::Result<()> {
    if interactive && tty && !io::stdin().is_terminal() {
        anyhow::bail!("standard input is not a terminal: omit --tty (-t)");
    }
    Ok(())
}

/// Prints why the command has no exit code, and returns the exit code reserved for that case.
pub(super) fn failed(error: &anyhow::Error) -> ExitCode {
    let code = report(error);
    let pipe = |error: &io::Error| error.kind() == io::ErrorKind::BrokenPipe;
    let left = error.downcast_ref::<io::Error>().is_some_and(pipe) || error.is::<Interrupted>();
    if left { code } else { ExitCode::from(NOT_RUN) }
}

async fn exec(context: &CliContext, args: ExecArgs) -> anyhow::Result<AccessEnded> {
    check_terminal(args.interactive, args.tty)?;
    let lookup = |name: &str| environment::variable(name);
    let environment = env::merge(&args.env, &lookup).map_err(anyhow::Error::msg)?;
    let order = AccessOperation::Exec(ExecSpec {
        command: args.command,
        environment,
        user: args.user,
        working_dir: args.workdir,
        input: args.interactive,
        terminal: args.tty.then(terminal::size),
    });
    let client = context.connect().await?;
    let stream = match TaskStream::open(&client, &args.target, &order).await {
        Ok(stream) => stream,
        // The refusal carries an exit code.
        Err(StreamError::Refused(ended)) => return Ok(ended),
        Err(error) => return Err(unwrap_io_error(error)),
    };
    let (events, queue) = mpsc::channel(1);
    tokio::select! {
        ended = pass_on(stream, args.interactive, args.tty, queue) => ended,
        left = forward_signals(args.tty, events) => Err(left?.into()),
    }
}

/// Connects the standard streams of this process to a command, until that has ended.
pub(super) async fn pass_on(
    stream: TaskStream,
    input: bool,
    tty: bool,
    events: mpsc::Receiver<Kind>,
) -> anyhow::Result<AccessEnded> {
    let _raw = (input && tty).then(RawTerminal::enter).transpose()?;
    let input: Box<dyn AsyncRead + Unpin> =
        if input { Box::new(tokio::io::stdin()) } else { Box::new(tokio::io::empty()) };
    let passed = stream.pass_on(input, tokio::io::stdout(), tokio::io::stderr(), events);
    passed.await.map_err(unwrap_io_error)
}

/// Unwraps local I/O errors, so that a broken pipe is recognized.
pub(super) fn unwrap_io_error(error: StreamError) -> anyhow::Error {
    match error {
        StreamError::Io(error) if error.kind() == io::ErrorKind::UnexpectedEof => {
            anyhow::anyhow!("the manager closed the stream")
        }
        StreamError::Io(error) => error.into(),
        error @ (StreamError::Request(_) | StreamError::Refused(_)) => error.into(),
    }
}

/// Forwards signals and terminal size changes to the command. Returns after repeated interrupts.
async fn forward_signals(tty: bool, events: mpsc::Sender<Kind>) -> io::Result<Interrupted> {
    let listen = |kind: SignalKind| signal(kind).map(|signal| (kind, signal));
    let (_, mut window) = listen(SignalKind::window_change())?;
    let (_, mut interrupt) = listen(SignalKind::interrupt())?;
    let mut others = [
        listen(SignalKind::quit())?,
        listen(SignalKind::user_defined1())?,
        listen(SignalKind::user_defined2())?,
    ];
    let mut interrupts = 0;
    loop {
        let event = tokio::select! {
            _ = window.recv() => match tty {
                true => Kind::Size(terminal::size().into()),
                false => continue,
            },
            _ = interrupt.recv() => {
                interrupts += 1;
                if interrupts >= MAX_INTERRUPTS {
                    let text = "weft: detached; the command was signaled to stop".to_owned();
                    return Ok(Interrupted(text));
                }
                Kind::Signal(SignalKind::interrupt().as_raw_value())
            }
            kind = next(&mut others) => Kind::Signal(kind.as_raw_value()),
        };
        // An error means that the stream is closed.
        let _ = events.send(event).await;
    }
}

async fn next(signals: &mut [(SignalKind, Signal); 3]) -> SignalKind {
    let waiting = signals.iter_mut().map(|(kind, signal)| {
        let kind = *kind;
        Box::pin(async move {
            signal.recv().await;
            kind
        })
    });
    futures::future::select_all(waiting).await.0
}

#[cfg(test)]
mod tests {
    use crate::test_cli::Cli;
    use clap::Parser;

    fn parsed(words: &str) -> String {
        let cli = Cli::try_parse_from(words.split(' ')).unwrap();
        format!("{:?}", cli.command)
    }

    #[test]
    fn arguments_are_parsed_like_docker_exec() {
        let with = parsed("weft exec -it -u www web.1 -- ls -l");
        assert!(with.contains(r#"command: ["ls", "-l"]"#), "{with}");
        assert!(with.contains("interactive: true, tty: true"), "{with}");
        let without = parsed("weft exec -it -u www web.1 ls -l");
        assert_eq!(with, without);
        assert!(Cli::try_parse_from(["weft", "exec", "web.1"]).is_err());
    }
}
