//! Follows logs (`--follow`): includes tasks that start later, and catches up with a node that
//! returns or moves to another manager.

use crate::agents::logs::unread::{Progress, Unread, listed_only};
use crate::agents::logs::{LogLines, LogQuery, LogSource, note};
use crate::store::Store;
use futures::stream::SelectAll;
use futures::{StreamExt, stream};
use std::collections::{BTreeMap, BTreeSet};
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};
use weft_core::store::{State, View};
use weft_proto::log_order::ReadPosition;
use weft_proto::object::{NodeState, Task};
use weft_proto::spec::is_only_of_stack;
use weft_proto::task_state::TaskState;
use weft_proto::time::Timestamp;
use weft_proto::{Name, NodeId, ServiceId, TaskId, wire};

/// Delay before a node is asked again: an agent that lost its manager has another one by then.
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// Pause between two searches for new tasks, for each task of the cluster: 0.75 s with 150,000.
const PAUSE_PER_TASK: Duration = Duration::from_micros(5);

/// Tasks to follow.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Followed {
    /// All tasks of a service, including later ones.
    Service(ServiceId),
    /// All tasks of a stack, including those of later services; with names, only of those services.
    Stack(Name, Vec<String>),
    /// Only the tasks of the query.
    Listed,
}

impl Followed {
    /// Lists the existing services whose tasks are followed.
    pub fn services(&self, view: &State) -> Vec<ServiceId> {
        match self {
            Followed::Service(id) => view.service(*id).map(|it| it.id).into_iter().collect(),
            Followed::Stack(stack, names) => view
                .services()
                .filter(|it| {
                    names.is_empty() || names.iter().any(|name| name == it.spec.name.as_str())
                })
                .filter(|it| is_only_of_stack(&it.spec.labels, stack.as_str()))
                .map(|it| it.id)
                .collect(),
            Followed::Listed => Vec::new(),
        }
    }
}

/// Streams the lines of `query`, then new ones. Ends when the reader goes away, or no task is left
/// that could write.
pub fn follow(
    source: Arc<dyn LogSource>,
    store: &Store,
    followed: Followed,
    query: LogQuery,
    now: Timestamp,
) -> LogLines {
    // Lines from before the tail must not come with a later query.
    let since_ms = if query.all { query.since_ms } else { query.since_ms.max(now.as_millis()) };
    let mut following = Following {
        source,
        views: store.subscribe(),
        next_search: Instant::now(),
        followed,
        first: query.clone(),
        since_ms,
        open: SelectAll::new(),
        progress: BTreeMap::new(),
        opened: 0,
        known: BTreeSet::new(),
        carriers: BTreeMap::new(),
        in_past: query.selection.ordered,
        unread: BTreeMap::new(),
        read: BTreeMap::new(),
        told: BTreeMap::new(),
        warned: BTreeMap::new(),
    };
    let wanted = Unread {
        tasks: query.tasks.iter().copied().collect(),
        with_removed: true,
        with_tail: query.selection.ordered && !query.all && query.tail > 0,
        since_ms,
    };
    following.open(query, wanted);
    // Tasks may have started since the query was made.
    following.views.mark_changed();
    let lines = stream::unfold(following, |mut following| async move {
        let line = following.next().await?;
        Some((line, following))
    });
    lines.boxed()
}

/// Number of a query.
type QueryId = u64;
/// A line of one query; `None` at its end.
type Part = (QueryId, Option<wire::LogLine>);

struct Following {
    source: Arc<dyn LogSource>,
    views: watch::Receiver<View>,
    /// Changes of the state wake nothing before this time.
    next_search: Instant,
    followed: Followed,
    /// The reader's query.
    first: LogQuery,
    /// The reader wants all lines from this time on.
    since_ms: i64,
    open: SelectAll<Pin<Box<dyn stream::Stream<Item = Part> + Send>>>,
    progress: BTreeMap<QueryId, Progress>,
    opened: QueryId,
    /// Tasks already requested.
    known: BTreeSet<TaskId>,
    /// The query that was opened last for each task.
    carriers: BTreeMap<TaskId, QueryId>,
    /// No other query is opened until the first has sent its stored lines.
    in_past: bool,
    /// Nodes to ask again: when, and for what.
    unread: BTreeMap<NodeId, (Instant, Unread)>,
    read: BTreeMap<TaskId, ReadPosition>,
    /// Last note about each node.
    told: BTreeMap<String, String>,
    /// Nodes that the reader knows to be missing, and whether they were down at the last attempt.
    warned: BTreeMap<NodeId, bool>,
}

impl Following {
    async fn next(&mut self) -> Option<wire::LogLine> {
        loop {
            if self.is_over() {
                return None;
            }
            let again = self.unread.values().map(|(at, _)| *at).min();
            let due = async move {
                match again {
                    Some(at) => sleep_until(at).await,
                    None => std::future::pending().await,
                }
            };
            // Every arm is cancel-safe.
            tokio::select! {
                part = self.open.next(), if !self.open.is_empty() => match part {
                    Some((query, Some(line))) => if let Some(line) = self.take(query, line) {
                        return Some(line);
                    },
                    Some((query, None)) => self.ended(query),
                    // The last query ended: perhaps nothing is left to wait for.
                    None => {}
                },
                changed = changed_after(&mut self.views, self.next_search), if !self.in_past => {
                    changed?;
                    self.request_new_tasks();
                }
                () = due, if !self.in_past => self.resume_due(),
            }
        }
    }

    /// Returns true if no query is open, and no task is left that could write. A node that is down
    /// is not waited for just because of the tasks that have ended there.
    fn is_over(&self) -> bool {
        if !self.open.is_empty() {
            return false;
        }
        let view = self.views.borrow().clone();
        let is_awaited = self.unread.iter().any(|(node, (_, unread))| {
            !is_down(&view, *node) || unread.tasks.iter().any(|task| may_still_write(&view, *task))
        });
        !is_awaited && self.followed.services(&view).is_empty()
    }

    /// Requests the tasks of the service that started since.
    fn request_new_tasks(&mut self) {
        let view = self.views.borrow_and_update().clone();
        let count = u32::try_from(view.count_tasks()).unwrap_or(u32::MAX);
        self.next_search = Instant::now() + PAUSE_PER_TASK * count;
        let tasks =
            self.followed.services(&view).into_iter().flat_map(|id| view.tasks_of_service(id));
        let started: BTreeSet<TaskId> = tasks
            .filter(|task| has_started(task) && !self.known.contains(&task.id))
            .map(|task| task.id)
            .collect();
        if started.is_empty() {
            return;
        }
        let query = LogQuery {
            tasks: started.iter().copied().collect(),
            follow: true,
            all: true,
            selection: listed_only(&self.first.selection),
            ..self.first.clone()
        };
        self.open(query, Unread { tasks: started, since_ms: self.since_ms, ..Unread::default() });
    }

    fn open(&mut self, query: LogQuery, wanted: Unread) {
        self.opened += 1;
        let (id, node) = (self.opened, query.node);
        let view = self.views.borrow().clone();
        let place = |task: &TaskId| Some((*task, node.or_else(|| view.task(*task)?.node)?));
        let places = query.tasks.iter().filter_map(place).collect();
        self.progress.insert(id, Progress { wanted, node, places, ..Progress::default() });
        self.known.extend(&query.tasks);
        self.carriers.extend(query.tasks.iter().map(|task| (*task, id)));
        let lines = self.source.logs(query).map(move |line| (id, Some(line)));
        self.open.push(lines.chain(stream::iter([(id, None)])).boxed());
    }

    /// Returns the line, unless the reader has it already.
    fn take(&mut self, query: QueryId, line: wire::LogLine) -> Option<wire::LogLine> {
        if line.mark() == wire::LogMark::PastEnd {
            return self.past_ended(query, line);
        }
        if !line.note.is_empty() {
            return self.take_note(query, line);
        }
        self.told.remove(&line.node_id);
        let Ok(task) = line.task_id.parse::<TaskId>() else {
            return Some(line);
        };
        if self.carriers.get(&task).is_some_and(|carrier| *carrier != query) {
            return None;
        }
        let progress = self.progress.get_mut(&query)?;
        if let Ok(node) = line.node_id.parse::<NodeId>() {
            let newest = progress.newest.entry(node).or_default();
            *newest = line.at_ms.max(*newest);
        }
        let position = self.read.entry(task).or_default();
        if progress.met.insert(task) {
            // An earlier query may have sent this line.
            position.resume();
        }
        position.advance(line.at_ms).then_some(line)
    }

    fn take_note(&mut self, query: QueryId, line: wire::LogLine) -> Option<wire::LogLine> {
        let is_gap = line.session_ended
            || matches!(line.mark(), wire::LogMark::Missing | wire::LogMark::Unreached);
        if is_gap
            && line.task_id.is_empty()
            && let Ok(node) = line.node_id.parse::<NodeId>()
        {
            // The query stays open for its other nodes.
            let progress = self.progress.get_mut(&query)?;
            if progress.lost.insert(node) {
                // Its tasks may be removed before it returns.
                let rest = Unread { with_removed: true, ..progress.rest(node) };
                self.ask_again(node, rest, RETRY_DELAY);
            }
            if !line.session_ended {
                let was_down = is_down(&self.views.borrow(), node);
                self.warned.insert(node, was_down);
            }
        }
        // After the end of a session, the rest is read wherever the agent connects next.
        if line.session_ended || self.told.get(&line.node_id) == Some(&line.note) {
            return None;
        }
        self.told.insert(line.node_id.clone(), line.note.clone());
        Some(line)
    }

    /// Passes on the end of the first query's past. That of a later one says that a node is back.
    fn past_ended(&mut self, query: QueryId, end: wire::LogLine) -> Option<wire::LogLine> {
        let progress = self.progress.get_mut(&query)?;
        progress.wanted.with_tail = false;
        progress.has_past_ended = true;
        let Some(node) = progress.node else {
            return std::mem::take(&mut self.in_past).then_some(end);
        };
        if progress.lost.contains(&node) || self.unread.contains_key(&node) {
            return None;
        }
        self.warned.remove(&node)?;
        self.told.remove(node.as_str());
        let view = self.views.borrow().clone();
        let host = view.node(node)?.description.hostname.as_str();
        let back = note(node, format!("node {host} is back, and its missing lines were read"));
        let back = wire::LogLine { mark: wire::LogMark::Back.into(), ..back };
        self.first.selection.marks.then_some(back)
    }

    /// Schedules what follows a query: the lines after a tail, or the tasks that still run.
    fn ended(&mut self, query: QueryId) {
        self.in_past = false;
        let Some(progress) = self.progress.remove(&query) else { return };
        if let Some(node) = progress.node
            && progress.wanted.with_tail
        {
            if !progress.lost.contains(&node) {
                let later = Unread { with_tail: false, ..progress.rest(node) };
                self.ask_again(node, later, Duration::ZERO);
            }
            return;
        }
        let view = self.views.borrow().clone();
        let nodes: BTreeSet<NodeId> = progress.places.values().copied().collect();
        for node in nodes.difference(&progress.lost) {
            let mut rest = Unread { with_removed: false, with_tail: false, ..progress.rest(*node) };
            rest.tasks.retain(|task| may_still_write(&view, *task));
            if !rest.tasks.is_empty() {
                self.ask_again(*node, rest, RETRY_DELAY);
            }
        }
    }

    fn ask_again(&mut self, node: NodeId, rest: Unread, delay: Duration) {
        match self.unread.get_mut(&node) {
            Some((_, unread)) => unread.add(rest),
            None => _ = self.unread.insert(node, (Instant::now() + delay, rest)),
        }
    }

    fn resume_due(&mut self) {
        let now = Instant::now();
        let view = self.views.borrow().clone();
        let due: Vec<_> = self.unread.extract_if(.., |_, (at, _)| *at <= now).collect();
        for (node, (_, unread)) in due {
            let query = unread.query(node, &self.first);
            let has_tasks = query.tasks.iter().any(|task| view.task(*task).is_some());
            if view.node(node).is_none() || !(has_tasks || query.asks_all_nodes()) {
                continue;
            }
            // Two queries at once would both send the lines of removed tasks.
            let is_asked =
                self.progress.values().any(|it| it.node == Some(node) && !it.has_past_ended);
            if is_asked || (is_down(&view, node) && self.warned.get(&node) == Some(&true)) {
                self.ask_again(node, unread, RETRY_DELAY);
            } else {
                self.open(query, unread);
            }
        }
    }
}

fn is_down(view: &State, node: NodeId) -> bool {
    view.node(node).is_some_and(|node| node.status.state == NodeState::Down)
}

/// Waits for a change of the state, but at least until `earliest`; `None` if the store is gone.
async fn changed_after(views: &mut watch::Receiver<View>, earliest: Instant) -> Option<()> {
    if Instant::now() < earliest {
        sleep_until(earliest).await;
    }
    views.changed().await.ok()
}

/// Returns true if its node has created the task, so that there are logs to read.
fn has_started(task: &Task) -> bool {
    task.node.is_some() && task.status.state >= TaskState::Starting && task.replaces.is_none()
}

fn may_still_write(view: &State, task: TaskId) -> bool {
    view.task(task).is_some_and(|task| !task.status.state.is_terminal())
}

#[cfg(test)]
mod tests;
