//! Serves user access to this node's tasks (`weft exec`, `weft run`, `weft forward`, `weft cp`).
//!
//! A manager requests a stream over the agent's session. The agent opens it on a separate
//! connection, which never blocks the session and survives when the session moves to another
//! manager.

mod relay;

use crate::agent::Dial;
use parking_lot::Mutex;
use relay::relay;
use std::collections::BTreeMap;
use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Semaphore, mpsc};
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Channel;
use tonic::{Code, Status, Streaming};
use tracing::debug;
use weft_proto::access::{AccessOperation, FRAMES};
use weft_proto::send_queue::Packing;
use weft_proto::wire::AccessFrame;
use weft_proto::wire::access_frame::Kind;
use weft_proto::wire::dispatcher_client::DispatcherClient;
use weft_proto::{TaskId, wire};
use weft_runtime::access::{Ending, access_of};
use weft_runtime::{
    AccessError, FilesRequest, OpenProgram, Runtime, TaskObservation, connect_to_port,
};

/// Maximum number of open streams on a node: commands, transfers, and forwarded connections.
const MAX_OPEN: usize = 256;
/// Attempts to open a stream on a connection that may be closed already.
const ATTEMPTS: u32 = 3;
/// Timeout for a manager to send the start message of a stream.
const START_TIMEOUT: Duration = Duration::from_secs(30);
/// Timeout for a manager to close a stream that has ended.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(10);

/// All open streams of this node. Dropping it closes them.
pub(super) struct AccessStreams {
    runtime: Arc<dyn Runtime>,
    dial: Dial,
    /// One connection for each manager.
    channels: Mutex<BTreeMap<SocketAddr, Channel>>,
    permits: Arc<Semaphore>,
    open: Mutex<JoinSet<()>>,
}

impl fmt::Debug for AccessStreams {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AccessStreams").finish_non_exhaustive()
    }
}

impl AccessStreams {
    pub(super) fn new(runtime: Arc<dyn Runtime>, dial: Dial) -> Self {
        Self {
            runtime,
            dial,
            channels: Mutex::default(),
            permits: Arc::new(Semaphore::new(MAX_OPEN)),
            open: Mutex::default(),
        }
    }

    /// Opens the stream that the manager at `addr` has requested.
    pub(super) fn begin(&self, addr: SocketAddr, request: wire::AccessRequest) {
        let mut open = self.open.lock();
        while open.try_join_next().is_some() {}
        if open.is_empty() {
            // Drop connections to earlier managers.
            self.channels.lock().retain(|known, _| *known == addr);
        }
        let mut channels = self.channels.lock();
        let channel = channels.entry(addr).or_insert_with(|| (self.dial)(addr));
        let (channel, runtime) = (channel.clone(), Arc::clone(&self.runtime));
        let permits = Arc::clone(&self.permits);
        open.spawn(async move {
            if let Err(status) = serve(channel, request.id, &*runtime, &permits).await {
                debug!(manager = %addr, why = status.message(), "task access stream closed");
            }
        });
    }
}

/// Serves one stream until it closes.
async fn serve(
    channel: Channel,
    request: u64,
    runtime: &dyn Runtime,
    permits: &Semaphore,
) -> Result<(), Status> {
    let (up, mut down) = open_stream(channel, request).await?;
    let start = timeout(START_TIMEOUT, start(&mut down))
        .await
        .map_err(|_| Status::deadline_exceeded("no start message was received"))??;
    let ending = match permits.try_acquire() {
        Err(_) => {
            let full =
                format!("the task's node has {MAX_OPEN} open commands and connections already");
            Some(AccessError::new(full).0)
        }
        Ok(_place) => {
            // A task may take long to start, and must not do so for a client that has left. Clients
            // send nothing until it has.
            let waits = matches!(start.kind, Some(wire::access_start::Kind::Attach(_)));
            let opened = tokio::select! {
                opened = open(runtime, start) => opened,
                _ = down.message(), if waits => return Ok(()),
            };
            let packing = if waits { Packing::Resumable } else { Packing::Bytes };
            match opened {
                Ok(program) => relay(program, packing, &mut down, &up).await,
                Err(AccessError(ending)) => Some(ending),
            }
        }
    };
    let Some(Ending { code, message }) = ending else {
        return Ok(());
    };
    let ended = Kind::Ended(wire::AccessEnded { code, message });
    // An error means that the client has disconnected.
    let _ = up.send(ended.into()).await;
    drop(up);
    // The manager closes the stream once it has everything.
    let closed = async { while let Ok(Some(_)) = down.message().await {} };
    drop(timeout(CLOSE_TIMEOUT, closed).await);
    Ok(())
}

/// Opens the stream for a request.
async fn open_stream(
    channel: Channel,
    request: u64,
) -> Result<(mpsc::Sender<AccessFrame>, Streaming<AccessFrame>), Status> {
    let mut client = DispatcherClient::new(channel);
    let mut attempt = 1;
    loop {
        let (up, queue) = mpsc::channel(FRAMES);
        // The channel has free capacity.
        let _ = up.try_send(Kind::Request(request).into());
        match client.access(ReceiverStream::new(queue)).await {
            Ok(open_stream) => return Ok((up, open_stream.into_inner())),
            // The manager was closing the connection, as it does with old ones.
            Err(status) if status.code() == Code::Cancelled && attempt < ATTEMPTS => attempt += 1,
            Err(status) => return Err(status),
        }
    }
}

async fn start(down: &mut Streaming<AccessFrame>) -> Result<wire::AccessStart, Status> {
    let first = down.message().await?.and_then(|frame| frame.kind);
    if let Some(Kind::Start(start)) = first {
        return Ok(start);
    }
    Err(Status::cancelled("the client no longer waits for this stream"))
}

/// Opens the requested command, transfer or connection in a task.
async fn open(runtime: &dyn Runtime, start: wire::AccessStart) -> Result<OpenProgram, AccessError> {
    let task: TaskId = start.target.parse().map_err(AccessError::new)?;
    let order = AccessOperation::try_from(start).map_err(AccessError::new)?;
    // To a manager, such a task looks like one that waits for its health check.
    let is_unstarted = matches!(
        runtime.observe().get(&task),
        Some(TaskObservation::Prepared | TaskObservation::Starting)
    );
    if is_unstarted && order != AccessOperation::Attach {
        return Err(AccessError::new("the task has not been started yet"));
    }
    let files = match order {
        AccessOperation::Exec(order) => return access_of(runtime, task)?.exec(task, &order).await,
        AccessOperation::Attach => return access_of(runtime, task)?.attach(task).await,
        AccessOperation::Connect { port, .. } => return connect_to_port(runtime, task, port).await,
        AccessOperation::Forward(_) => {
            return Err(AccessError::new("agents do not handle this forwarding request"));
        }
        AccessOperation::ReadFiles { path, prefix } => FilesRequest::Read { path, prefix },
        AccessOperation::WriteFiles { path, source, owners } => {
            FilesRequest::Write { path, source, owners }
        }
    };
    access_of(runtime, task)?.files(task, &files).await
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::task_id;
    use weft_proto::access::ExecSpec;
    use weft_runtime::TaskLaunch;
    use weft_runtime::fake::FakeRuntime;

    #[tokio::test]
    async fn only_its_own_client_is_let_into_a_task_that_has_not_been_started() {
        let (runtime, command) = (FakeRuntime::new(), vec!["true".to_owned()]);
        runtime.prepare(TaskLaunch::new(task_id(1), command.clone())).await.unwrap();
        let exec = AccessOperation::Exec(ExecSpec { command, ..ExecSpec::default() });
        let copy = AccessOperation::ReadFiles { path: "/etc".to_owned(), prefix: String::new() };
        let connect = AccessOperation::Connect { port: 80, ticket: "x".to_owned() };
        for (order, is_refused) in
            [(&exec, true), (&copy, true), (&connect, true), (&AccessOperation::Attach, false)]
        {
            let start =
                wire::AccessStart { target: task_id(1).to_string(), kind: Some(order.into()) };
            // The fake runtime fails what gets through to it.
            let error = open(&runtime, start).await.unwrap_err().to_string();
            assert_eq!(error.contains("has not been started yet"), is_refused, "{error}");
        }
    }
}
