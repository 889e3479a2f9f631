//! Brings a task that was launched for a client (`weft run`) together with that client.
//!
//! The command starts only once the client is there, so no output is lost. A task whose client is
//! gone is abandoned, and the reconciler stops it. If a [`Keeper`] holds its streams, the client has
//! some time to come back first, also after a restart of the daemon.

use crate::access::Ending;
use crate::keeper::Keeper;
use crate::task_table::{TaskEntry, TaskTable};
use crate::{
    AccessError, Exit, ExitReason, OpenProgram, Program, ProgramEvent, RuntimeError,
    TaskObservation,
};
use async_trait::async_trait;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use std::{fmt, io};
use tokio::io::AsyncWrite;
use tokio::sync::{oneshot, watch};
use tokio::time::{Instant, sleep_until, timeout};
use weft_proto::TaskId;
use weft_proto::access::{AttachedStreams, NOT_RUN, TerminalSize};
use weft_proto::resumable::RESUME_TIMEOUT;

/// How long a prepared task waits for its client: enough for an election and a new connection.
const CLIENT_TIMEOUT: Duration = Duration::from_secs(60);

/// The streams of a task; `None` if its keeper has them.
type Started = io::Result<Option<OpenProgram>>;

/// The clients of a runtime's tasks.
pub(crate) struct Clients {
    by_task: Mutex<BTreeMap<TaskId, Client>>,
    /// Until when a lost client may resume.
    deadlines: Mutex<BTreeMap<TaskId, Instant>>,
    /// Signals that a client has come or gone.
    changes: watch::Sender<u64>,
}

struct Client {
    /// Takes the streams; `None` once a start has claimed it.
    waiting: Option<WaitingClient>,
    /// How the task has ended. The client is there for as long as this has a receiver.
    ending: watch::Sender<Option<Ending>>,
    /// Kept open until the task has exited.
    input: Option<SharedInput>,
}

impl Client {
    fn is_there(&self) -> bool {
        !self.ending.is_closed()
    }

    /// The first ending counts.
    fn end(&mut self, ending: Ending) {
        self.ending.send_modify(|known| _ = known.get_or_insert(ending));
        self.waiting = None;
    }
}

impl fmt::Debug for Clients {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Clients").finish_non_exhaustive()
    }
}

impl Clients {
    pub(crate) fn new(changes: watch::Sender<u64>) -> Self {
        Self { by_task: Mutex::default(), deadlines: Mutex::default(), changes }
    }

    /// Tells a task's client that the task is being stopped. A command that then exits with 0 has
    /// not finished its work.
    pub(crate) fn stopping(&self, task: TaskId, keeper: &Keeper) {
        keeper.give_up();
        if let Some(client) = self.by_task.lock().get_mut(&task) {
            client.end(failure("the task was stopped before its command had finished"));
        }
    }

    /// Tells a task's client how the task has exited.
    pub(crate) fn exited(&self, task: TaskId, exit: &Exit) {
        if let Some(mut client) = self.by_task.lock().remove(&task) {
            client.end(ending_of(exit));
        }
    }

    /// Forgets the client of a removed task.
    pub(crate) fn forget(&self, task: TaskId) {
        self.by_task.lock().remove(&task);
        self.deadlines.lock().remove(&task);
    }

    /// Checks whether a lost client still has time, which starts with the first call.
    fn may_resume(&self, task: TaskId) -> bool {
        let start = || {
            let (deadline, notice) =
                (Instant::now() + RESUME_TIMEOUT, Notice(self.changes.clone()));
            tokio::spawn(async move {
                sleep_until(deadline).await;
                drop(notice);
            });
            deadline
        };
        Instant::now() < *self.deadlines.lock().entry(task).or_insert_with(start)
    }

    fn has(&self, task: TaskId) -> bool {
        self.by_task.lock().get(&task).is_some_and(Client::is_there)
    }

    fn claim(&self, task: TaskId) -> Option<WaitingClient> {
        self.by_task.lock().get_mut(&task).filter(|client| client.is_there())?.waiting.take()
    }
}

/// A client that waits for the streams of its task.
pub(crate) struct WaitingClient {
    pub(crate) streams: AttachedStreams,
    /// To be started with the streams, if the client can resume.
    pub(crate) keeper: Option<Keeper>,
    started: oneshot::Sender<Started>,
}

impl WaitingClient {
    /// Hands over the streams. Their program ends with code 0 if it has passed on all output.
    pub(crate) fn serve(self, started: Started) {
        // If the client has just left, the task is abandoned.
        let _ = self.started.send(started);
    }
}

impl<E: TaskEntry> TaskTable<E> {
    /// Implements [`TaskAccess::attach`](crate::TaskAccess::attach).
    pub(crate) async fn attach(
        &self,
        task: TaskId,
        keeper: Keeper,
    ) -> Result<OpenProgram, AccessError> {
        let (sender, started) = oneshot::channel();
        let (ending, ended) = watch::channel(None);
        // Under the lock of the entry, so that the client cannot miss the exit.
        let register = |entry: &mut E| {
            let streams = entry.attached()?;
            let mut client = Client { waiting: None, ending, input: None };
            if keeper.exists() {
                // The receiver is in this function.
                let _ = sender.send(Ok(None));
            } else if *entry.observation() == TaskObservation::Prepared && !self.clients.has(task) {
                let keeper = streams.resumable.then(|| keeper.clone());
                client.waiting = Some(WaitingClient { streams, keeper, started: sender });
            } else {
                return None;
            }
            if let Some(exit) = entry.observation().exit() {
                client.end(ending_of(exit));
            }
            self.clients.by_task.lock().insert(task, client);
            self.clients.deadlines.lock().remove(&task);
            Some(streams)
        };
        let Some(streams) = self.with_entry(task, register).map_err(AccessError::new)? else {
            return Err(AccessError(failure("the task is not waiting for a client")));
        };
        let mut presence = Presence { ended, _notice: Notice(self.clients.changes.clone()) };
        self.notify();
        let Ok(started) = started.await else {
            return Err(AccessError(presence.ending().await));
        };
        let opened = started.transpose().unwrap_or_else(|| keeper.connect());
        let OpenProgram { input, program, source } = opened.map_err(|error| {
            AccessError(failure(format_args!("cannot use the task's streams: {error}")))
        })?;
        let input = input.map(|input| SharedInput(Arc::new(Mutex::new(Some(input)))));
        // A terminal is hung up instead, which is how a shell expects to be ended.
        if streams.terminal.is_none()
            && !streams.resumable
            && let Some(client) = self.clients.by_task.lock().get_mut(&task)
        {
            client.input.clone_from(&input);
        }
        Ok(OpenProgram {
            input: input.map(|input| Box::new(input) as _),
            program: Box::new(AttachedProgram { output: program, drained: None, presence }),
            source,
        })
    }

    /// Waits for the client of a prepared task; `None` if the task needs none, or no longer does.
    pub(crate) async fn wait_for_client(
        &self,
        task: TaskId,
    ) -> Result<Option<WaitingClient>, RuntimeError> {
        if self.with_entry(task, |entry| entry.attached())?.is_none() {
            return Ok(None);
        }
        let mut changes = self.changes();
        let arrival = async {
            while self.observation(task)? == TaskObservation::Prepared {
                if let Some(client) = self.clients.claim(task) {
                    return Ok(Some(client));
                }
                // The table has the sender.
                let _ = changes.changed().await;
            }
            Ok(None)
        };
        timeout(CLIENT_TIMEOUT, arrival).await.unwrap_or_else(|_| {
            let why = format!("\"weft run\" did not attach to it within {CLIENT_TIMEOUT:?}");
            Err(RuntimeError::CannotStart { task, why })
        })
    }

    /// Implements [`TaskAccess::is_abandoned`](crate::TaskAccess::is_abandoned).
    pub(crate) fn is_abandoned(&self, task: TaskId, keeper: &Keeper) -> bool {
        let attached = self.with_entry(task, |entry| entry.attached().is_some());
        attached.unwrap_or(false)
            && !self.clients.has(task)
            && !(keeper.exists() && self.clients.may_resume(task))
    }
}

/// Describes a command that has no exit code of its own, or whose output is incomplete.
pub(crate) fn failure(message: impl fmt::Display) -> Ending {
    Ending { code: NOT_RUN.into(), message: message.to_string() }
}

fn ending_of(exit: &Exit) -> Ending {
    if let ExitReason::NotStarted(why) = &exit.reason {
        return failure(format_args!("the command did not run: {why}"));
    }
    match exit.shell_code() {
        Some(code) if exit.oom_killed => Ending { code, message: exit.to_string() },
        Some(code) => Ending { code, message: String::new() },
        None => failure(format_args!("the command's exit code is not known: {exit}")),
    }
}

/// Exists for as long as a client is attached.
struct Presence {
    ended: watch::Receiver<Option<Ending>>,
    /// Dropped after `ended`, so that whoever it wakes finds the client gone.
    _notice: Notice,
}

impl Presence {
    /// Waits until the task has ended. Cancel-safe.
    async fn ending(&mut self) -> Ending {
        let ending = self.ended.wait_for(Option::is_some).await.ok().and_then(|it| it.clone());
        ending.unwrap_or_else(|| failure("the task was removed"))
    }
}

/// Signals a change when it is dropped.
struct Notice(watch::Sender<u64>);

impl Drop for Notice {
    fn drop(&mut self) {
        self.0.send_modify(|count| *count = count.wrapping_add(1));
    }
}

/// The output of a task, followed by its exit.
struct AttachedProgram {
    output: Box<dyn Program>,
    /// Set after the last output, to any remark that came with its end.
    drained: Option<String>,
    presence: Presence,
}

#[async_trait]
impl Program for AttachedProgram {
    async fn next(&mut self) -> ProgramEvent {
        if self.drained.is_none() {
            let event = self.output.next().await;
            let ProgramEvent::Ended(Ending { code: 0, message }) = event else {
                return event;
            };
            self.drained = Some(message);
        }
        let mut ending = self.presence.ending().await;
        if ending.message.is_empty() {
            ending.message = self.drained.clone().unwrap_or_default();
        }
        ProgramEvent::Ended(ending)
    }

    async fn signal(&mut self, signal: i32) {
        self.output.signal(signal).await;
    }

    async fn resize(&mut self, size: TerminalSize) {
        self.output.resize(size).await;
    }
}

/// Standard input that a shutdown closes, but a lost client does not: the command would take half
/// of its input for all of it.
#[derive(Clone)]
struct SharedInput(Arc<Mutex<Option<Box<dyn AsyncWrite + Send + Unpin>>>>);

impl AsyncWrite for SharedInput {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        data: &[u8],
    ) -> Poll<io::Result<usize>> {
        match &mut *self.0.lock() {
            Some(input) => Pin::new(input).poll_write(context, data),
            None => Poll::Ready(Err(io::ErrorKind::BrokenPipe.into())),
        }
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        match &mut *self.0.lock() {
            Some(input) => Pin::new(input).poll_flush(context),
            None => Poll::Ready(Ok(())),
        }
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let mut input = self.0.lock();
        let done = match &mut *input {
            Some(input) => ready!(Pin::new(input).poll_shutdown(context)),
            None => Ok(()),
        };
        *input = None;
        Poll::Ready(done)
    }
}
