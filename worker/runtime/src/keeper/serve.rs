//! Implements `task-keeper`. Its standard input brings the setup, and its output is the listener.

use super::input::{Feed, is_hung_up};
use super::replay::Replay;
use super::{Container, Keeper, Setup, Source, asynchronous, frame};
use crate::access::Ending;
use crate::attached::failure;
use crate::byte_source::ByteSource;
use crate::engine::attached::pid;
use crate::engine::output::{CLOSED_EARLY, EngineOutput};
use crate::session_helper::non_blocking;
use crate::{ProgramEvent, fd_socket, process};
use bollard::{ClientVersion, Docker};
use bytes::Bytes;
use futures::FutureExt;
use std::future::pending;
use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::process::ExitCode;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::unix::{ReadHalf, WriteHalf, pipe};
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::{mpsc, watch};
use tokio::time::sleep;
use weft_proto::resumable::{EXACT_INPUT, Remark, StreamOffsets};

/// Interval for checking whether the run was given up.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// Input that is sent ahead is confirmed in steps of this many bytes, as often as credit is granted.
const REPORT_BYTES: u64 = 256 << 10;
/// The default of Docker's clients.
const ENGINE_TIMEOUT_SECONDS: u64 = 120;
const INEXACT: &str = "standard input was consumed, although the command may not have read it; \
                       --no-stdin leaves it alone";

pub(crate) fn run() -> ExitCode {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime
        .and_then(|runtime| runtime.block_on(keep()))
        .map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS)
}

async fn keep() -> io::Result<()> {
    let daemon = io::stdin().as_fd().try_clone_to_owned()?.into();
    let listener = non_blocking(io::stdout().as_fd().try_clone_to_owned()?)?;
    let listener = UnixListener::from_std(listener.into())?;
    let (Setup { keeper, source, has_input }, fds) = fd_socket::receive(&daemon)?;
    let ((to_command, chunks), (tell, read)) = (mpsc::channel(1), watch::channel(0));
    let feed = has_input.then_some(Feed { chunks, read: tell });
    let (sender, events) = mpsc::channel(1);
    tokio::spawn(async move {
        let ending = match source {
            Source::Process => follow_process(fds, feed, &sender).await,
            Source::Container(container) => follow_container(fds, feed, &sender, container).await,
        };
        let unusable = |error| failure(format_args!("cannot use the task's streams: {error}"));
        sender.send(ProgramEvent::Ended(ending.unwrap_or_else(unusable))).await
    });
    let (count, received) = watch::channel(0);
    let mut input = Input { to_command: Some(to_command), received: count };
    let mut output = Output { events, replay: Replay::default(), ending: None, read, received };
    let mut connection = None;
    loop {
        tokio::select! {
            accepted = listener.accept() => connection = Some(accepted?.0),
            () = serve_until_given_up(connection.take(), &keeper, &mut input, &mut output) => break,
        }
    }
    // Docker cannot stop a container whose output is not read. The input stays open meanwhile, so
    // that the command does not take half of it for all.
    while output.events.recv().await.is_some() {}
    Ok(())
}

async fn follow_process(
    fds: Vec<OwnedFd>,
    feed: Option<Feed>,
    events: &mpsc::Sender<ProgramEvent>,
) -> io::Result<Ending> {
    let pipe =
        pipe::Sender::from_owned_fd(fds.first().ok_or(io::ErrorKind::InvalidData)?.try_clone()?)?;
    let mut program = process::attached::open(fds, false)?.program;
    let feeding = feed.map(|feed| tokio::spawn(feed.fill_pipe(pipe, None)));
    while let event @ (ProgramEvent::Output(_) | ProgramEvent::Errors(_)) = program.next().await {
        forward(event, events).await?;
    }
    if let Some(feeding) = feeding {
        feeding.await?;
    }
    Ok(Ending::default())
}

async fn follow_container(
    fds: Vec<OwnedFd>,
    feed: Option<Feed>,
    events: &mpsc::Sender<ProgramEvent>,
    Container { engine, api, id }: Container,
) -> io::Result<Ending> {
    let open = |fd: Option<&OwnedFd>| {
        asynchronous(fd.ok_or(io::ErrorKind::InvalidData)?.try_clone()?.into())
    };
    let (output, input) = (open(fds.first())?, open(fds.last())?);
    let docker = Docker::connect_with_unix(
        &engine.to_string_lossy(),
        ENGINE_TIMEOUT_SECONDS,
        &ClientVersion { major_version: api.0, minor_version: api.1 },
    )
    .map_err(io::Error::other)?;
    let pid = pid(docker.clone(), id).shared();
    let mut output = EngineOutput::read(output, false, pid.clone());
    let feeding =
        feed.map(|feed| tokio::spawn(async move { feed.fill_container(input, pid.await).await }));
    while let Some(event) = output.next().await {
        forward(event, events).await?;
    }
    // An engine that died just before the exit has taken the last output with it.
    if !output.is_complete() || docker.ping().await.is_err() {
        return Ok(failure(CLOSED_EARLY));
    }
    let Some(feeding) = feeding else { return Ok(Ending::default()) };
    Ok(match feeding.await? {
        true => Ending::default(),
        false => Ending { code: 0, message: INEXACT.to_owned() },
    })
}

/// Splits standard error here, because a client resumes only between the chunks that are replayed.
async fn forward(mut event: ProgramEvent, events: &mpsc::Sender<ProgramEvent>) -> io::Result<()> {
    if let ProgramEvent::Errors(data) = &mut event
        && data.len() > Remark::MAX_BYTES
    {
        let first = ProgramEvent::Errors(data.split_to(Remark::MAX_BYTES));
        events.send(first).await.map_err(io::Error::other)?;
    }
    events.send(event).await.map_err(io::Error::other)
}

/// Cancel-safe: what a connection has not delivered is sent again on the next.
async fn serve_until_given_up(
    connection: Option<UnixStream>,
    keeper: &Keeper,
    input: &mut Input,
    output: &mut Output,
) {
    if let Some(connection) = connection {
        // An error means that the daemon has closed it.
        let _ = serve(connection, input, output).await;
    }
    while keeper.exists() {
        sleep(CHECK_INTERVAL).await;
    }
}

async fn serve(
    mut connection: UnixStream,
    input: &mut Input,
    output: &mut Output,
) -> io::Result<()> {
    let mut offsets = [0; 16];
    connection.read_exact(&mut offsets).await?;
    let from = StreamOffsets::decode(offsets);
    let (reader, writer) = connection.split();
    tokio::select! {
        Err(error) = input.receive(reader, from.input) => Err(error),
        sent = output.send(writer, from) => sent,
    }
}

struct Input {
    /// `None` after the end of the input.
    to_command: Option<mpsc::Sender<Bytes>>,
    /// Bytes that were passed to `to_command`.
    received: watch::Sender<u64>,
}

impl Input {
    async fn receive(&mut self, mut reader: ReadHalf<'_>, from: u64) -> io::Result<()> {
        let repeated =
            self.received.borrow().checked_sub(from).ok_or(io::ErrorKind::InvalidData)?;
        tokio::io::copy(&mut (&mut reader).take(repeated), &mut tokio::io::sink()).await?;
        let mut source = ByteSource::new(reader);
        while let Some(chunk) = source.read().await? {
            let (Some(to_command), length) = (&self.to_command, chunk.len()) else { break };
            if to_command.send(chunk).await.is_err() {
                // The command reads no more. Taking the rest would make the client consume it.
                return pending().await;
            }
            self.received.send_modify(|received| *received += length as u64);
        }
        if is_hung_up(source.stream.as_ref()) {
            return Err(io::ErrorKind::ConnectionReset.into());
        }
        self.to_command = None;
        Ok(())
    }
}

struct Output {
    events: mpsc::Receiver<ProgramEvent>,
    replay: Replay,
    ending: Option<Ending>,
    /// Bytes of input that the command has read, and that the keeper has received.
    read: watch::Receiver<u64>,
    received: watch::Receiver<u64>,
}

impl Output {
    async fn send(&mut self, mut writer: WriteHalf<'_>, from: StreamOffsets) -> io::Result<()> {
        let Some(missed) = self.replay.since(from.output) else {
            let lost = ProgramEvent::Ended(failure("some output was lost with the connection"));
            return writer.write_all(&frame::encode(&lost)).await;
        };
        for event in missed {
            writer.write_all(&frame::encode(event)).await?;
        }
        let mut reported = from.input;
        loop {
            let read = *self.read.borrow_and_update();
            let awaited = reported < EXACT_INPUT && read == *self.received.borrow();
            if read > reported
                && (awaited || read - reported >= REPORT_BYTES || self.ending.is_some())
            {
                writer.write_all(&frame::remark(&Remark::InputRead(read))).await?;
                reported = read;
            }
            if let Some(ending) = &self.ending {
                return writer
                    .write_all(&frame::encode(&ProgramEvent::Ended(ending.clone())))
                    .await;
            }
            tokio::select! {
                Ok(()) = self.read.changed() => {}
                event = self.events.recv() => {
                    let event = event.ok_or(io::ErrorKind::UnexpectedEof)?;
                    if let ProgramEvent::Ended(ending) = event {
                        self.ending = Some(ending);
                    } else {
                        self.replay.push(&event);
                        writer.write_all(&frame::encode(&event)).await?;
                    }
                }
            }
        }
    }
}
