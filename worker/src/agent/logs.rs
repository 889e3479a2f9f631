//! Streams task logs to a manager that subscribed to them, with backpressure from the session.

use crate::agent::log_query::{LogOutput, NodeLogs, refusal};
use futures::{FutureExt, StreamExt};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Semaphore, mpsc};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::sleep;
use tracing::warn;
use weft_desired::Desired;
use weft_proto::wire::agent_message::Kind;
use weft_proto::{NodeId, wire};
use weft_runtime::log::store::LogStore;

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
/// Interval of the empty messages by which a manager tells a long search from a hung node.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);

/// The log subscriptions of one session. They are cancelled when it closes.
#[derive(Debug)]
pub(super) struct LogSubscriptions {
    node: NodeId,
    store: Arc<LogStore>,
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

impl LogSubscriptions {
    pub(super) fn new(
        node: NodeId,
        store: Arc<LogStore>,
        up: mpsc::Sender<wire::AgentMessage>,
    ) -> Self {
        LogSubscriptions {
            node,
            store,
            up,
            running: JoinSet::new(),
            subscriptions: BTreeMap::new(),
        }
    }

    /// Starts streaming the logs that `request` asks for. Skips tasks that are not on this node.
    pub(super) fn open(&mut self, request: wire::LogRequest, desired: Arc<Desired>) {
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
                let note = refusal(format!(
                    "a node has {MAX_SUBSCRIPTIONS} readers of logs already: close some"
                ));
                // The session is over if this fails.
                let _ = up.send(chunk(subscription, vec![note], true)).await;
            })
        } else {
            let is_awaited = request.selection.as_ref().is_some_and(|it| it.ordered);
            let logs = NodeLogs { node: self.node, store: Arc::clone(&self.store), desired };
            let lines = logs.read(request).flatten_stream().boxed();
            self.running.spawn(send(lines, is_awaited, subscription, Arc::clone(&window), up))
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
}

/// Sends the lines as fast as the manager grants credit.
async fn send(
    lines: LogOutput,
    mut is_awaited: bool,
    subscription: u64,
    window: Arc<Semaphore>,
    up: mpsc::Sender<wire::AgentMessage>,
) {
    let mut batches = lines.ready_chunks(MAX_LINES);
    loop {
        // Both arms are cancel-safe.
        let next = tokio::select! {
            lines = batches.next() => lines.map(messages),
            () = sleep(PROGRESS_INTERVAL), if is_awaited => Some(vec![Vec::new()]),
        };
        let Some(next) = next else { break };
        for lines in next {
            is_awaited &= lines.iter().all(|line| line.mark() != wire::LogMark::PastEnd);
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
