//! Sends log queries to the agents connected to this manager, and routes the lines to readers
//! (swarmkit's log broker).

use crate::agents::logs::gap::Gap;
use crate::agents::logs::subscription::{Reader, Source, WINDOW};
use crate::agents::logs::{LogLines, LogQuery};
use crate::agents::sessions::{SendError, SessionRegistry};
use crate::store::Store;
use futures::{StreamExt, stream};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use weft_core::store::State;
use weft_proto::object::Task;
use weft_proto::wire::manager_message::Kind as ToAgent;
use weft_proto::{NodeId, TaskId, wire};

/// Routes log queries to sessions, and lines to readers.
pub struct LogBroker {
    pub(super) store: Arc<Store>,
    queries: Arc<Queries>,
}

impl fmt::Debug for LogBroker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LogBroker").finish_non_exhaustive()
    }
}

/// Open queries.
#[derive(Debug)]
pub(super) struct Queries {
    sessions: Arc<SessionRegistry>,
    open: Mutex<Open>,
}

#[derive(Debug, Default)]
struct Open {
    /// Last query number; never reused.
    last: u64,
    /// Queries by number, with their session and its node.
    queries: BTreeMap<u64, (u64, NodeId, Source)>,
}

impl LogBroker {
    /// Creates a broker for the agents in `sessions`.
    pub fn new(store: Arc<Store>, sessions: Arc<SessionRegistry>) -> Self {
        let open = Mutex::default();
        LogBroker { store, queries: Arc::new(Queries { sessions, open }) }
    }

    /// Reads tasks of one node; `None` if its agent is not connected here.
    pub(super) fn read(
        &self,
        node: NodeId,
        tasks: &[Arc<Task>],
        query: &LogQuery,
    ) -> Option<LogLines> {
        if !self.queries.sessions.holds(node) {
            return None;
        }
        let view = self.store.view();
        let gap = Gap::new(&view, node, tasks, query);
        let names = tasks.iter().map(|task| (task.id.to_string(), task.name()));
        let store = query.asks_all_nodes().then(|| Arc::clone(&self.store));
        let (source, lines) = Source::new(node, names.collect(), store);
        // Hold the lock until the query is registered: the agent may respond immediately.
        let mut open = self.queries.open.lock();
        open.last += 1;
        let id = open.last;
        let request = ToAgent::LogRequest(wire::LogRequest {
            subscription: id,
            task_ids: tasks.iter().map(|task| task.id.to_string()).collect(),
            follow: query.follow,
            tail: query.tail,
            all: query.all,
            since_ms: query.since_ms,
            until_ms: query.until_ms,
            window: WINDOW,
            selection: Some(query.selection.clone()),
        });
        let carrier = match self.queries.sessions.send(node, request) {
            Ok(carrier) => carrier,
            Err(SendError::NotConnected) => return None,
            Err(SendError::Busy) => {
                return Some(stream::iter(gap.note("is busy, try again")).boxed());
            }
        };
        open.queries.insert(id, (carrier.session, node, source));
        let reader = Reader {
            id,
            node,
            queries: Arc::downgrade(&self.queries),
            lines,
            session_ended: Some(Box::pin(carrier.ended.cancelled_owned())),
            at_hand: Vec::new().into_iter(),
            taken: 0,
            retry: None,
            gap,
            reports_progress: query.selection.ordered,
            silence: None,
        };
        Some(reader.boxed())
    }

    /// Delivers lines that an agent sent on its session to their reader. Never blocks.
    pub(crate) fn deliver(&self, node: NodeId, session: u64, chunk: wire::LogChunk) {
        let id = chunk.subscription;
        let mut open = self.queries.open.lock();
        // An agent may write only to queries of its own session.
        let known = open.queries.get_mut(&id).filter(|(carrier, ..)| *carrier == session);
        let own = known.is_some();
        let wanted = known.is_some_and(|(_, _, source)| {
            if !chunk.lines.is_empty() || !chunk.end {
                source.deliver(chunk.lines);
            }
            !source.is_unread()
        });
        if !wanted && !chunk.end {
            self.queries.send_cancel(node, id);
        }
        if own && chunk.end {
            open.queries.remove(&id);
        }
    }
}

impl LogBroker {
    /// Streams the lines of those tasks whose agents hold a session with this manager. It first
    /// claims these tasks and nodes, with one line each that has only the ID.
    pub fn relay(&self, request: wire::RelayLogsRequest) -> LogLines {
        let query = LogQuery {
            tasks: parse(&request.task_ids),
            follow: request.follow,
            tail: request.tail,
            all: request.all,
            since_ms: request.since_ms,
            until_ms: request.until_ms,
            selection: request.selection.unwrap_or_default(),
            node: None,
        };
        let view = self.store.view();
        let (mut claims, mut streams) = (Vec::new(), Vec::new());
        let mut nodes = by_node(&view, &query.tasks);
        for node in request.node_ids.iter().filter_map(|id| id.parse::<NodeId>().ok()) {
            nodes.entry(node).or_default();
        }
        for (node, tasks) in nodes {
            if let Some(lines) = self.read(node, &tasks, &query) {
                claims.extend(tasks.iter().map(|task| claim(task.id)));
                claims.extend(query.asks_all_nodes().then(|| claim(node)));
                streams.push(lines);
            }
        }
        let lines = query.merge(streams);
        stream::iter(claims).chain(lines).boxed()
    }
}

impl Queries {
    /// Cancels a query whose reader is gone.
    pub(super) fn cancel(&self, id: u64) {
        let cancelled = self.open.lock().queries.remove(&id);
        if let Some((_, node, _)) = cancelled {
            self.send_cancel(node, id);
        }
    }

    /// Lets an agent send this many more chunks. Returns false if it has to be tried again.
    pub(super) fn grant(&self, node: NodeId, subscription: u64, chunks: u32) -> bool {
        let credit = wire::LogCredit { subscription, chunks };
        let sent = self.sessions.send(node, ToAgent::LogCredit(credit));
        !matches!(sent, Err(SendError::Busy))
    }

    /// Sends a cancellation. If the agent's queue is full, that is repeated when it sends the next
    /// chunk.
    fn send_cancel(&self, node: NodeId, id: u64) {
        let cancel = wire::LogCancel { subscription: id };
        let _ = self.sessions.send(node, ToAgent::LogCancel(cancel));
    }
}

/// Groups tasks by node, leaving out those without one.
pub(super) fn by_node(view: &State, tasks: &[TaskId]) -> BTreeMap<NodeId, Vec<Arc<Task>>> {
    let mut nodes: BTreeMap<NodeId, Vec<Arc<Task>>> = BTreeMap::new();
    for task in tasks.iter().filter_map(|id| view.task(*id)) {
        if let Some(node) = task.node {
            nodes.entry(node).or_default().push(Arc::clone(task));
        }
    }
    nodes
}

fn claim(id: impl ToString) -> wire::LogLine {
    wire::LogLine { task_id: id.to_string(), ..wire::LogLine::default() }
}

fn parse(tasks: &[String]) -> Vec<TaskId> {
    tasks.iter().filter_map(|id| id.parse().ok()).collect()
}
