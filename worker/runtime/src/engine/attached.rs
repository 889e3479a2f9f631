//! Carries the standard streams of a container that was launched for a client.

use crate::access::Ending;
use crate::attached::{WaitingClient, failure};
use crate::engine::Shared;
use crate::engine::attach::upgrade;
use crate::engine::client::{Engine, EngineKind};
use crate::engine::container::inspect_with;
use crate::engine::output::{CLOSED_EARLY, EngineOutput};
use crate::keeper::{Container, Keeper, Source};
use crate::{OpenProgram, Program, ProgramEvent};
use async_trait::async_trait;
use bollard::Docker;
use bollard::query_parameters::ResizeContainerTTYOptionsBuilder;
use std::io;
use tokio::io::AsyncWrite;
use tokio::net::UnixStream;
use tokio::net::unix::OwnedWriteHalf;
use tokio::task::JoinSet;
use weft_proto::TaskId;
use weft_proto::access::{AttachedStreams, TerminalSize};

/// The connections that are attached to a container.
pub(super) struct Connection {
    output: UnixStream,
    /// `None` if any input goes through `output`.
    input: Option<UnixStream>,
}

/// Attaches to a container that has not started yet.
pub(super) async fn connect(
    engine: &Engine,
    container: &str,
    streams: AttachedStreams,
) -> io::Result<Connection> {
    let attach = async |input: bool, output: bool| {
        // Podman would look for its keys to detach in the input, even without a terminal.
        let query =
            format!("stream=true&stdin={input}&stdout={output}&stderr={output}&detachKeys=");
        upgrade(&engine.socket, &format!("/containers/{container}/attach?{query}"), "").await
    };
    // If a command leaves input unread, Podman cuts the output on that connection short, and writes
    // an error into it.
    let apart = engine.kind == EngineKind::Podman && streams.input && streams.terminal.is_none();
    let connection = Connection {
        output: attach(streams.input && !apart, true).await?,
        input: if apart { Some(attach(true, false).await?) } else { None },
    };
    if let Some(size) = streams.terminal {
        // Not every engine allows this before the start.
        resize(engine.clone(), container.to_owned(), size).await;
    }
    Ok(connection)
}

impl Shared {
    pub(super) fn keeper(&self, task: TaskId) -> Keeper {
        Keeper::in_dir(&self.files.dir(task))
    }
}

/// Gives a client the streams of a container that has started.
pub(super) fn serve(
    engine: &Engine,
    container: &str,
    client: WaitingClient,
    connection: Connection,
) {
    let streams = client.streams;
    let Some(keeper) = &client.keeper else {
        return client.serve(Ok(Some(open(engine, container, streams, connection))));
    };
    let api = engine.docker.client_version();
    let source = Source::Container(Container {
        engine: engine.socket.to_path_buf(),
        api: (api.major_version, api.minor_version),
        id: container.to_owned(),
    });
    let kept = std::iter::once(connection.output)
        .chain(connection.input)
        .map(|stream| stream.into_std().map(Into::into))
        .collect::<io::Result<Vec<_>>>()
        .and_then(|fds| keeper.spawn(source, streams.input, &fds));
    client.serve(kept.map(|()| None));
}

fn open(
    engine: &Engine,
    container: &str,
    streams: AttachedStreams,
    connection: Connection,
) -> OpenProgram {
    let (read, write) = connection.output.into_split();
    let (input, unused): (Option<Box<dyn AsyncWrite + Send + Unpin>>, _) = match connection.input {
        Some(input) => (Some(Box::new(input)), Some(write)),
        None if streams.input => (Some(Box::new(write)), None),
        None => (None, Some(write)),
    };
    let pid = pid(engine.docker.clone(), container.to_owned());
    let mut program = ContainerOutput {
        engine: engine.clone(),
        container: container.to_owned(),
        output: EngineOutput::read(read, streams.terminal.is_some(), pid),
        _unused: unused,
        sizing: JoinSet::new(),
    };
    if let Some(size) = streams.terminal {
        program.set_size(size);
    }
    OpenProgram { input, program: Box::new(program), source: None }
}

/// Returns `None` if the container has exited.
pub(crate) async fn pid(docker: Docker, container: String) -> Option<u32> {
    let pid = inspect_with(&docker, &container).await.ok()??.state?.pid?;
    u32::try_from(pid).ok().filter(|pid| *pid > 0)
}

async fn resize(engine: Engine, container: String, size: TerminalSize) {
    let size =
        ResizeContainerTTYOptionsBuilder::default().h(size.rows.into()).w(size.columns.into());
    // It may have just exited.
    let _ = engine.docker.resize_container_tty(&container, size.build()).await;
}

struct ContainerOutput {
    engine: Engine,
    container: String,
    output: EngineOutput,
    /// Kept open, since an engine may take its end for that of the client.
    _unused: Option<OwnedWriteHalf>,
    /// Aborted on drop.
    sizing: JoinSet<()>,
}

impl ContainerOutput {
    /// Resizes in the background, so that a slow engine does not hold the streams up.
    fn set_size(&mut self, size: TerminalSize) {
        self.sizing = JoinSet::new();
        self.sizing.spawn(resize(self.engine.clone(), self.container.clone(), size));
    }
}

#[async_trait]
impl Program for ContainerOutput {
    async fn next(&mut self) -> ProgramEvent {
        if let Some(event) = self.output.next().await {
            return event;
        }
        // An engine that died just before the exit has taken the last output with it.
        if self.output.is_complete() && self.engine.docker.ping().await.is_ok() {
            return ProgramEvent::Ended(Ending::default());
        }
        ProgramEvent::Ended(failure(CLOSED_EARLY))
    }

    async fn resize(&mut self, size: TerminalSize) {
        self.set_size(size);
    }
}
