//! Queries the logs of tasks through all managers (fan-out).

use crate::agents::Peers;
use crate::agents::logs::broker::by_node;
use crate::agents::logs::gap::Gap;
use crate::agents::logs::{LogBroker, LogLines, LogQuery, LogSource, note};
use futures::future::ready;
use futures::{FutureExt, StreamExt, stream};
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tokio_util::sync::CancellationToken;
use tonic::transport::Channel;
use weft_core::store::View;
use weft_proto::object::{NodeState, Task};
use weft_proto::wire::peer_client::PeerClient;
use weft_proto::{NodeId, wire};

/// Timeout for other managers to claim the tasks of their agents: several round trips between
/// sites.
const CLAIM_TIMEOUT: Duration = Duration::from_secs(1);
/// Timeout for another manager to accept the call.
const CALL_TIMEOUT: Duration = Duration::from_secs(3);

/// Reads task logs on any node: from the agents of this manager, and through the others.
#[derive(Debug)]
pub struct ClusterLogs {
    broker: Arc<LogBroker>,
    peers: Arc<dyn Peers>,
}

type Unclaimed = BTreeMap<NodeId, Vec<Arc<Task>>>;

/// Tasks that no manager has claimed yet.
struct Search {
    view: View,
    query: LogQuery,
    unclaimed: Mutex<Unclaimed>,
    /// Other managers that have not responded completely.
    asked: AtomicUsize,
    /// Cancelled when there is nothing left to wait for.
    over: CancellationToken,
}

impl ClusterLogs {
    /// Reads through `broker` and `peers`.
    pub fn new(broker: Arc<LogBroker>, peers: Arc<dyn Peers>) -> Self {
        ClusterLogs { broker, peers }
    }
}

impl LogSource for ClusterLogs {
    fn logs(&self, query: LogQuery) -> LogLines {
        let view = self.broker.store.view();
        let mut streams: Vec<LogLines> = Vec::new();
        let mut unclaimed = by_node(&view, &query.tasks);
        if query.asks_all_nodes() {
            for node in view.nodes().filter(|it| query.node.is_none_or(|only| only == it.id)) {
                unclaimed.entry(node.id).or_default();
            }
        }
        unclaimed.retain(|node, tasks| match self.broker.read(*node, tasks, &query) {
            Some(lines) => {
                streams.push(lines);
                false
            }
            None => true,
        });
        if !unclaimed.is_empty() {
            let peers = self.peers.channels();
            let wanted: Vec<String> =
                unclaimed.values().flatten().map(|task| task.id.to_string()).collect();
            let nodes: Vec<String> = unclaimed.keys().map(NodeId::to_string).collect();
            let search = Arc::new(Search {
                view,
                query: query.clone(),
                unclaimed: Mutex::new(unclaimed),
                asked: AtomicUsize::new(peers.len()),
                over: CancellationToken::new(),
            });
            if peers.is_empty() {
                search.over.cancel();
            }
            for (_, channel) in peers {
                let request = wire::RelayLogsRequest {
                    task_ids: wanted.clone(),
                    follow: query.follow,
                    tail: query.tail,
                    all: query.all,
                    since_ms: query.since_ms,
                    until_ms: query.until_ms,
                    selection: Some(query.selection.clone()),
                    node_ids: nodes.clone(),
                };
                streams.push(relayed(Arc::clone(&search), channel, request));
            }
            streams.push(unreadable(search));
        }
        query.merge(streams)
    }
}

/// Streams the lines that another manager relays, without its claims.
fn relayed(search: Arc<Search>, channel: Channel, request: wire::RelayLogsRequest) -> LogLines {
    let heard = Arc::clone(&search);
    let call = async move {
        let mut client = PeerClient::new(channel);
        let response = tokio::time::timeout(CALL_TIMEOUT, client.relay_logs(request)).await;
        match response {
            Ok(Ok(lines)) => lines.into_inner().boxed(),
            // Unclaimed tasks are reported by `unreadable`.
            Ok(Err(_)) | Err(_) => stream::empty().boxed(),
        }
    };
    let mut nodes = BTreeSet::<NodeId>::new();
    let lines = call.flatten_stream().flat_map(move |line| {
        stream::iter(match line {
            Ok(line) if is_claim(&line) => {
                nodes.extend(heard.claimed(&line.task_id));
                Vec::new()
            }
            Ok(line) => vec![line],
            Err(status) => {
                nodes.iter().map(|node| heard.interrupted(*node, status.message())).collect()
            }
        })
    });
    let end = stream::once(async move { search.answered() }).filter_map(|()| ready(None));
    lines.chain(end).boxed()
}

/// Yields a note for each node whose tasks no manager claims.
fn unreadable(search: Arc<Search>) -> LogLines {
    let notes = async move {
        let _ = tokio::time::timeout(CLAIM_TIMEOUT, search.over.cancelled()).await;
        stream::iter(search.notes())
    };
    notes.flatten_stream().boxed()
}

fn is_claim(line: &wire::LogLine) -> bool {
    // A real line has a time.
    line.at_ms == 0
        && line.node_id.is_empty()
        && line.note.is_empty()
        && line.line.is_empty()
        && !line.task_id.is_empty()
}

impl Search {
    /// Returns the node that a manager has claimed.
    fn claimed(&self, id: &str) -> Option<NodeId> {
        let mut unclaimed = self.unclaimed.lock();
        // The ID is that of a task, or of a node.
        let of_task = id.parse().ok().and_then(|task| self.view.task(task)?.node);
        let node = of_task.or_else(|| id.parse().ok());
        if let Some(node) = node {
            unclaimed.remove(&node);
        }
        if unclaimed.is_empty() {
            self.over.cancel();
        }
        node
    }

    /// Builds the note for a node whose manager was lost. A follower then looks for that node again.
    fn interrupted(&self, node: NodeId, reason: &str) -> wire::LogLine {
        let host = Gap::new(&self.view, node, &[], &self.query).host;
        let text = format!("a manager stopped relaying the logs of node {host}: {reason}");
        wire::LogLine { mark: wire::LogMark::Missing.into(), ..note(node, text) }
    }

    fn answered(&self) {
        if self.asked.fetch_sub(1, Ordering::Relaxed) <= 1 {
            self.over.cancel();
        }
    }

    fn notes(&self) -> Vec<wire::LogLine> {
        let unclaimed = std::mem::take(&mut *self.unclaimed.lock());
        unclaimed
            .into_iter()
            .filter_map(|(node, tasks)| {
                let gap = Gap::new(&self.view, node, &tasks, &self.query);
                let (known, host) = (self.view.node(node), &gap.host);
                let reason = match known.map(|node| node.status.state) {
                    None => format!("node {host} was removed"),
                    Some(NodeState::Down) => format!("node {host} is down"),
                    Some(_) if self.asked.load(Ordering::Relaxed) > 0 => {
                        format!("a manager that node {host} may be connected to does not respond")
                    }
                    Some(NodeState::Ready | NodeState::Unknown) => {
                        format!("node {host} holds no session with any manager")
                    }
                };
                gap.because(&reason)
            })
            .collect()
    }
}
