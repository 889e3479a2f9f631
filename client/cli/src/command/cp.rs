//! `weft cp`.

use crate::cli_context::CliContext;
use crate::command::exec::unwrap_io_error;
use crate::interrupt::Interrupt;
use anyhow::{Context as _, bail};
use clap::Args;
use std::convert::Infallible;
use std::io;
use std::io::IsTerminal;
use std::path::Path;
use std::str::FromStr;
use tokio::net::unix::pipe;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use weft_client::task_stream::{StreamError, TaskStream};
use weft_proto::access::{AccessOperation, CopySource, SourceKind};
use weft_proto::wire::AccessEnded;

use weft_archive::Unpack;

const EXAMPLES: &str = "\
Examples:
  weft cp web.1:/etc/nginx .                   # Copy a directory recursively
  weft cp nginx.conf web.1:/etc/nginx/         # Copy a file into a directory
  weft cp web.1:/var/log/. logs                # Copy only the directory's contents
  weft cp web.1:/etc - > etc.tar               # Copy as a tar archive, and back: weft cp - web.1:/etc < etc.tar

Files copied into a task are lost when it is replaced: use configs, secrets or volumes for persistent data.";

/// Options of `weft cp`.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct CpArgs {
    /// Archive mode: preserve file ownership (requires root)
    #[arg(short, long)]
    archive: bool,
    /// Source path, or `-` to read a tar archive from standard input
    #[arg(value_name = "SOURCE")]
    from: Place,
    /// Destination path, or `-` to write a tar archive to standard output
    #[arg(value_name = "DESTINATION")]
    to: Place,
}

/// Source or destination of a copy.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Place {
    /// A path in a task.
    Task { target: String, path: String },
    /// A path on this machine.
    Local(String),
    /// Standard input or output.
    Stream,
}

impl FromStr for Place {
    type Err = Infallible;

    /// Follows Docker's rule: a local path with a colon in its first component needs a `./` prefix.
    fn from_str(text: &str) -> Result<Self, Infallible> {
        if text == "-" {
            return Ok(Place::Stream);
        }
        let local = text.starts_with(['/', '.']);
        Ok(match text.split_once(':').filter(|_| !local) {
            Some((target, path)) if !target.is_empty() && !target.contains('/') => {
                Place::Task { target: target.to_owned(), path: path.to_owned() }
            }
            Some(_) | None => Place::Local(text.to_owned()),
        })
    }
}

pub(super) async fn run(context: &CliContext, args: CpArgs) -> anyhow::Result<()> {
    match (args.from, args.to) {
        (Place::Task { target, path }, Place::Stream) => {
            if io::stdout().is_terminal() {
                bail!(
                    "standard output is a terminal: write the archive to a file, as in \"> FILE.tar\""
                );
            }
            let prefix = last_component(&path).to_owned();
            let stream =
                open(context, &target, &AccessOperation::ReadFiles { path, prefix }).await?;
            let (_events, queue) = mpsc::channel(1);
            let passed =
                stream.pass_on(tokio::io::empty(), tokio::io::stdout(), tokio::io::sink(), queue);
            success(passed.await.map_err(unwrap_io_error)?)
        }
        (Place::Task { target, path }, Place::Local(to)) => {
            read_files(context, &target, path, &to, args.archive).await
        }
        (Place::Stream, Place::Task { target, path }) => {
            let source = CopySource { kind: SourceKind::Contents, name: String::new() };
            let order = write_order(path, source, args.archive);
            let stream = open(context, &target, &order).await?;
            let (_events, queue) = mpsc::channel(1);
            let passed =
                stream.pass_on(tokio::io::stdin(), tokio::io::sink(), tokio::io::sink(), queue);
            success(passed.await.map_err(unwrap_io_error)?)
        }
        (Place::Local(from), Place::Task { target, path }) => {
            write_files(context, &from, &target, path, args.archive).await
        }
        (Place::Task { .. }, Place::Task { .. }) => {
            bail!("copying between tasks is not supported: copy to this machine first")
        }
        (Place::Local(_) | Place::Stream, Place::Local(_) | Place::Stream) => {
            bail!("neither path is in a task: specify one like web.1:/etc/hosts")
        }
    }
}

/// Returns the last component of a path, which names the archive entry; empty for the root.
fn last_component(path: &str) -> &str {
    let path = path.trim_end_matches("/.").trim_end_matches('/');
    let last = path.rsplit('/').next().unwrap_or_default();
    if [".", ".."].contains(&last) { "" } else { last }
}

async fn open(
    context: &CliContext,
    target: &str,
    order: &AccessOperation,
) -> anyhow::Result<TaskStream> {
    let client = context.connect().await?;
    TaskStream::open(&client, target, order).await.map_err(unwrap_io_error)
}

fn success(ended: AccessEnded) -> anyhow::Result<()> {
    match ended.code {
        0 => Ok(()),
        _ => bail!(ended.message),
    }
}

fn write_order(path: String, source: CopySource, owners: bool) -> AccessOperation {
    AccessOperation::WriteFiles { path, source, owners }
}

/// Copies from a task to this machine.
async fn read_files(
    context: &CliContext,
    target: &str,
    path: String,
    to: &str,
    owners: bool,
) -> anyhow::Result<()> {
    let order = AccessOperation::ReadFiles { path, prefix: String::new() };
    let mut stream = open(context, target, &order).await?;
    let source =
        stream.begun.source.take().context("the task's node did not report what it is sending")?;
    let placement =
        weft_archive::place(to, weft_archive::existing(Path::new(to)), &source.try_into()?)?;
    let (reader, writer) = io::pipe().context("cannot create a pipe")?;
    let output = pipe::Sender::from_owned_fd(writer.into()).context("cannot create a pipe")?;
    let options = Unpack { owners, special_modes: false };
    let mut interrupt = Interrupt::listen()?;
    interrupt.include_termination()?;
    let unpacking =
        tokio::task::spawn_blocking(move || weft_archive::unpack(reader, &placement, options));
    let (_events, queue) = mpsc::channel(1);
    let passed = stream.pass_on(tokio::io::empty(), output, tokio::io::sink(), queue);
    match interrupt.during("the copy is incomplete", async { Ok(passed.await) }).await {
        Ok(passed) => outcome(passed, unpacking).await,
        Err(interrupted) => {
            // Its pipe is closed now, so it ends, and removes its temporary files.
            drop(unpacking.await);
            Err(interrupted)
        }
    }
}

/// Copies from this machine to a task.
async fn write_files(
    context: &CliContext,
    from: &str,
    target: &str,
    path: String,
    owners: bool,
) -> anyhow::Result<()> {
    let source = weft_archive::describe(Path::new(from)).with_context(|| from.to_owned())?;
    let order = write_order(path, source.clone(), owners);
    let stream = open(context, target, &order).await?;
    let (reader, writer) = io::pipe().context("cannot create a pipe")?;
    let input = pipe::Receiver::from_owned_fd(reader.into()).context("cannot create a pipe")?;
    let from = from.to_owned();
    let packing = tokio::task::spawn_blocking(move || {
        weft_archive::pack(Path::new(&from), &source, "", writer)
    });
    let (_events, queue) = mpsc::channel(1);
    let passed = stream.pass_on(input, tokio::io::sink(), tokio::io::sink(), queue);
    outcome(passed.await, packing).await
}

/// Returns the root cause: when one side of the copy fails, the other fails too.
async fn outcome(
    passed: Result<AccessEnded, StreamError>,
    here: JoinHandle<io::Result<()>>,
) -> anyhow::Result<()> {
    let here = here.await.map_err(io::Error::other).and_then(|done| done);
    let followed = |error: &io::Error| {
        matches!(error.kind(), io::ErrorKind::BrokenPipe | io::ErrorKind::UnexpectedEof)
    };
    if let Err(error) = &here
        && !followed(error)
    {
        bail!(weft_archive::explain(error));
    }
    success(passed.map_err(unwrap_io_error)?)?;
    here.map_err(|error| anyhow::anyhow!(weft_archive::explain(&error)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn task_paths_are_distinguished_from_local_paths() {
        let place = |text: &str| text.parse::<Place>().unwrap();
        let task = |target: &str, path: &str| Place::Task {
            target: target.to_owned(),
            path: path.to_owned(),
        };
        let local = |path: &str| Place::Local(path.to_owned());
        assert_eq!(place("web.1:/etc"), task("web.1", "/etc"));
        assert_eq!(place("web:a:b"), task("web", "a:b"));
        assert_eq!(place("./web:1"), local("./web:1"));
        assert_eq!(place("/a:b"), local("/a:b"));
        assert_eq!(place("dir/a:b"), local("dir/a:b"));
        assert_eq!(place("file"), local("file"));
        assert_eq!(place("-"), Place::Stream);
    }

    #[test]
    fn archive_entries_start_with_the_last_path_component() {
        for (path, expected) in [
            ("/etc/nginx", "nginx"),
            ("/etc/nginx/", "nginx"),
            ("/etc/nginx/.", "nginx"),
            ("/", ""),
            ("..", ""),
            ("file", "file"),
        ] {
            assert_eq!(last_component(path), expected, "{path}");
        }
    }
}
