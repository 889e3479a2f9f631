//! Streams task logs to a manager that subscribed to them, with backpressure from the session.

use crate::desired::Desired;
use futures::future::ready;
use futures::{FutureExt, StreamExt, stream};
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};
use tokio::sync::{Semaphore, mpsc};
use tokio::task::{AbortHandle, JoinSet};
use tracing::warn;
use weft_proto::error_chain::error_chain;
use weft_proto::log_order::in_order;
use weft_proto::time::Timestamp;
use weft_proto::wire::agent_message::Kind;
use weft_proto::{NodeId, TaskId, wire};
use weft_runtime::{LogLine, LogLines, LogQuery, LogStream, Runtime, RuntimeError, Tail};

/// Maximum number of log subscriptions in one session. Users watch a handful; a faulty manager must
/// not exhaust the node's memory.
const MAX_SUBSCRIPTIONS: usize = 64;
/// Maximum number of log lines in one message.
const MAX_LINES: usize = 100;
/// A message that has reached this size in bytes gets no more lines. Even with one more line of 1
/// MiB it stays below gRPC's limit of 4 MiB.
const MESSAGE_BYTES: usize = 1 << 20;

/// Maximum credit of a subscription, in messages.
const MAX_CREDIT: usize = 1024;
/// How long a line is held back for earlier lines of other tasks: briefly when following, to keep
/// latency low, and longer for stored logs, to allow for a slow disk.
const FOLLOW_REORDER_DELAY: Duration = Duration::from_millis(50);
const STORED_REORDER_DELAY: Duration = Duration::from_secs(10);

type LogOutput = stream::BoxStream<'static, wire::LogLine>;

/// The log subscriptions of one session. They are cancelled when it closes.
#[derive(Debug)]
pub(super) struct LogSubscriptions {
    node: NodeId,
    runtime: Arc<dyn Runtime>,
    up: mpsc::Sender<wire::AgentMessage>,
    running: JoinSet<()>,
    subscriptions: BTreeMap<u64, Subscription>,
}

#[derive(Debug)]
struct Subscription {
    handle: AbortHandle,
    /// Remaining credit, in messages.
    window: Arc<Semaphore>,
}

/// The task that log lines come from.
#[derive(Clone, Debug)]
struct Source {
    task: TaskId,
    name: String,
    node: NodeId,
}

impl LogSubscriptions {
    pub(super) fn new(
        node: NodeId,
        runtime: Arc<dyn Runtime>,
        up: mpsc::Sender<wire::AgentMessage>,
    ) -> Self {
        LogSubscriptions {
            node,
            runtime,
            up,
            running: JoinSet::new(),
            subscriptions: BTreeMap::new(),
        }
    }

    /// Starts streaming the logs that `request` asks for. Skips tasks that are not on this node.
    pub(super) fn open(&mut self, request: wire::LogRequest, desired: &Desired) {
        while self.running.try_join_next().is_some() {}
        self.subscriptions.retain(|_, subscription| !subscription.handle.is_finished());
        let subscription = request.subscription;
        self.cancel(subscription);
        let up = self.up.clone();
        let window = match request.window {
            0 => Semaphore::MAX_PERMITS,
            window => usize::try_from(window).unwrap_or(1),
        };
        let window = Arc::new(Semaphore::new(window));
        let handle = if self.subscriptions.len() >= MAX_SUBSCRIPTIONS {
            warn!(subscription, "log request rejected: too many subscriptions");
            self.running.spawn(async move {
                // The session is over if this fails.
                let _ = up.send(chunk(subscription, Vec::new(), true)).await;
            })
        } else {
            let sources = self.sources(&request, desired);
            let query = query(&request);
            let lines = read(Arc::clone(&self.runtime), sources, query, request.until_ms);
            let window = Arc::clone(&window);
            self.running.spawn(send(lines, subscription, window, up))
        };
        self.subscriptions.insert(subscription, Subscription { handle, window });
    }

    /// Lets a subscription send this many more messages.
    pub(super) fn grant(&mut self, subscription: u64, messages: u32) {
        if let Some(subscription) = self.subscriptions.get(&subscription) {
            let messages = usize::try_from(messages).unwrap_or(0).min(MAX_CREDIT);
            if subscription.window.available_permits() < MAX_CREDIT {
                subscription.window.add_permits(messages);
            }
        }
    }

    /// Cancels a subscription. Does nothing if it has already ended.
    pub(super) fn cancel(&mut self, subscription: u64) {
        if let Some(subscription) = self.subscriptions.remove(&subscription) {
            subscription.handle.abort();
        }
    }

    fn sources(&self, request: &wire::LogRequest, desired: &Desired) -> Vec<Source> {
        let ids = request.task_ids.iter().filter_map(|id| id.parse().ok());
        let source = |task: TaskId| Source {
            task,
            name: desired
                .tasks
                .get(&task)
                .map_or_else(|| task.short().to_owned(), |task| task.name()),
            node: self.node,
        };
        ids.map(source).collect()
    }
}

fn query(request: &wire::LogRequest) -> LogQuery {
    let since = u64::try_from(request.since_ms).ok().filter(|ms| *ms > 0);
    LogQuery {
        tail: if request.all {
            Tail::All
        } else {
            Tail::Last(usize::try_from(request.tail).unwrap_or(usize::MAX))
        },
        follow: request.follow,
        since: since.and_then(|ms| UNIX_EPOCH.checked_add(Duration::from_millis(ms))),
    }
}

/// Streams the lines of these tasks, merged by timestamp.
async fn read(
    runtime: Arc<dyn Runtime>,
    sources: Vec<Source>,
    query: LogQuery,
    until_ms: i64,
) -> LogOutput {
    let mut all = Vec::new();
    for source in sources {
        let wanted = match until_ms {
            0 => query,
            // With an end time, the tail is taken after filtering by time.
            _ => LogQuery { tail: Tail::All, ..query },
        };
        match runtime.logs(source.task, wanted).await {
            Ok(lines) if until_ms > 0 => {
                all.push(before(until_ms, query.tail, labelled(source, lines)));
            }
            Ok(lines) => all.push(labelled(source, lines)),
            // Assigned and not prepared yet, or removed meanwhile: it has no output.
            Err(RuntimeError::UnknownTask(_)) => {}
            Err(error) => {
                let note = source.note(&error);
                all.push(stream::once(ready(note)).boxed());
            }
        }
    }
    in_order(all, if query.follow { FOLLOW_REORDER_DELAY } else { STORED_REORDER_DELAY })
}

/// Keeps the lines written up to `until_ms`, then applies `tail` to them.
fn before(until_ms: i64, tail: Tail, lines: LogOutput) -> LogOutput {
    let lines = lines.take_while(move |line| ready(line.at_ms <= until_ms));
    let Tail::Last(count) = tail else {
        return lines.boxed();
    };
    lines
        .fold(VecDeque::new(), move |mut last, line| {
            last.push_back(line);
            if last.len() > count {
                last.pop_front();
            }
            ready(last)
        })
        .map(stream::iter)
        .flatten_stream()
        .boxed()
}

/// Sends the lines as fast as the manager grants credit.
async fn send(
    lines: impl Future<Output = LogOutput>,
    subscription: u64,
    window: Arc<Semaphore>,
    up: mpsc::Sender<wire::AgentMessage>,
) {
    let mut batches = lines.await.ready_chunks(MAX_LINES);
    while let Some(lines) = batches.next().await {
        for lines in messages(lines) {
            // The semaphore is never closed.
            if let Ok(permit) = window.acquire().await {
                permit.forget();
            }
            // Backpressure: a full queue slows the reader down, never the task. The session is over
            // on an error.
            if up.send(chunk(subscription, lines, false)).await.is_err() {
                return;
            }
        }
    }
    let _ = up.send(chunk(subscription, Vec::new(), true)).await;
}

/// Splits lines into messages of limited size.
fn messages(lines: Vec<wire::LogLine>) -> Vec<Vec<wire::LogLine>> {
    let (mut messages, mut message, mut size) = (Vec::new(), Vec::new(), 0);
    for line in lines {
        size += line.line.len();
        message.push(line);
        if size >= MESSAGE_BYTES {
            messages.push(std::mem::take(&mut message));
            size = 0;
        }
    }
    if !message.is_empty() {
        messages.push(message);
    }
    messages
}

fn labelled(source: Source, lines: LogLines) -> LogOutput {
    let label = move |line: Result<LogLine, RuntimeError>| match line {
        Ok(line) => source.line(&line),
        Err(error) => source.note(&error),
    };
    lines.map(label).boxed()
}

impl Source {
    fn line(&self, line: &LogLine) -> wire::LogLine {
        wire::LogLine {
            task_id: self.task.to_string(),
            task_name: self.name.clone(),
            node_id: self.node.to_string(),
            at_ms: Timestamp::from(line.time).as_millis(),
            stderr: line.stream == LogStream::Stderr,
            line: line.bytes.to_vec(),
            note: String::new(),
            session_ended: false,
        }
    }

    /// Builds a line that tells the user why the log stops here.
    fn note(&self, error: &RuntimeError) -> wire::LogLine {
        warn!(task = %self.task, %error, "output ends here");
        wire::LogLine {
            task_id: self.task.to_string(),
            task_name: self.name.clone(),
            node_id: self.node.to_string(),
            note: error_chain(error),
            ..wire::LogLine::default()
        }
    }
}

fn chunk(subscription: u64, lines: Vec<wire::LogLine>, end: bool) -> wire::AgentMessage {
    wire::AgentMessage { kind: Some(Kind::Log(wire::LogChunk { subscription, lines, end })) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_lines_are_spread_over_messages() {
        let line = |length| wire::LogLine { line: vec![b'x'; length], ..wire::LogLine::default() };
        let sent = messages([7, MESSAGE_BYTES, 7, MESSAGE_BYTES - 7, 7].map(line).into());
        assert_eq!(sent.iter().map(Vec::len).collect::<Vec<_>>(), [2, 2, 1]);
        assert_eq!(messages(Vec::new()), Vec::<Vec<_>>::new());
    }
}
