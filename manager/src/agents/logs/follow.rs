//! Follows logs (`--follow`): includes tasks that start later, and resumes when an agent moves to
//! another manager.

use crate::agents::logs::{LogLines, LogQuery, LogSource};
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
use weft_proto::object::Task;
use weft_proto::spec::is_only_of_stack;
use weft_proto::task_state::TaskState;
use weft_proto::time::Timestamp;
use weft_proto::{Name, ServiceId, TaskId, wire};

/// Delay before a task's stream is resumed: an agent that lost its manager has another one by then.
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
    let mut start = ReadPosition::default();
    // A task that sends nothing of its tail must not resume from its first line.
    start.at_ms = if query.all { 0 } else { now.as_millis() };
    let mut following = Following {
        source,
        views: store.subscribe(),
        next_search: Instant::now(),
        followed,
        open: SelectAll::new(),
        known: BTreeSet::new(),
        carriers: BTreeMap::new(),
        in_past: query.selection.ordered,
        later: LogQuery {
            follow: true,
            all: true,
            since_ms: query.since_ms,
            until_ms: query.until_ms,
            selection: wire::LogSelection {
                grep: query.selection.grep.clone(),
                reader: query.selection.reader.clone(),
                share: query.selection.share.clone(),
                ..Default::default()
            },
            ..LogQuery::default()
        },
        again: BTreeMap::new(),
        read: query.tasks.iter().map(|task| (*task, start)).collect(),
        told: BTreeMap::new(),
    };
    following.open(query);
    // Tasks may have started since the query was made.
    following.views.mark_changed();
    let lines = stream::unfold(following, |mut following| async move {
        let line = following.next().await?;
        Some((line, following))
    });
    lines.boxed()
}

/// A line of one query; `None` at its end.
type Part = (Arc<Vec<TaskId>>, Option<wire::LogLine>);

struct Following {
    source: Arc<dyn LogSource>,
    views: watch::Receiver<View>,
    /// Changes of the state wake nothing before this time.
    next_search: Instant,
    followed: Followed,
    open: SelectAll<Pin<Box<dyn stream::Stream<Item = Part> + Send>>>,
    /// Tasks already requested.
    known: BTreeSet<TaskId>,
    /// The open query that reads each task.
    carriers: BTreeMap<TaskId, Arc<Vec<TaskId>>>,
    /// No other query is opened until the first has sent its stored lines.
    in_past: bool,
    /// The query for tasks that start later, or are resumed.
    later: LogQuery,
    /// Tasks to resume, and when.
    again: BTreeMap<TaskId, Instant>,
    read: BTreeMap<TaskId, ReadPosition>,
    /// Last note about each node.
    told: BTreeMap<String, String>,
}

impl Following {
    async fn next(&mut self) -> Option<wire::LogLine> {
        loop {
            if self.is_over() {
                return None;
            }
            let again = self.again.values().min().copied();
            let due = async move {
                match again {
                    Some(at) => sleep_until(at).await,
                    None => std::future::pending().await,
                }
            };
            // Every arm is cancel-safe.
            tokio::select! {
                part = self.open.next(), if !self.open.is_empty() => match part {
                    Some((tasks, Some(line))) => if let Some(line) = self.take(&tasks, line) {
                        return Some(line);
                    },
                    Some((tasks, None)) => {
                        self.in_past = false;
                        self.ended(&tasks, None);
                    }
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

    /// Returns true if no query is open, and no task is left that could write.
    fn is_over(&self) -> bool {
        self.open.is_empty()
            && self.again.is_empty()
            && self.followed.services(&self.views.borrow()).is_empty()
    }

    /// Requests the tasks of the service that started since.
    fn request_new_tasks(&mut self) {
        let view = self.views.borrow_and_update().clone();
        let count = u32::try_from(view.count_tasks()).unwrap_or(u32::MAX);
        self.next_search = Instant::now() + PAUSE_PER_TASK * count;
        let tasks =
            self.followed.services(&view).into_iter().flat_map(|id| view.tasks_of_service(id));
        let started: Vec<TaskId> = tasks
            .filter(|task| has_started(task) && !self.known.contains(&task.id))
            .map(|task| task.id)
            .collect();
        if !started.is_empty() {
            self.open(LogQuery { tasks: started, ..self.later.clone() });
        }
    }

    fn open(&mut self, query: LogQuery) {
        let tasks = Arc::new(query.tasks.clone());
        self.known.extend(&query.tasks);
        self.carriers.extend(query.tasks.iter().map(|task| (*task, Arc::clone(&tasks))));
        let end = stream::iter([(Arc::clone(&tasks), None)]);
        let lines = self.source.logs(query).map(move |line| (Arc::clone(&tasks), Some(line)));
        self.open.push(lines.chain(end).boxed());
    }

    /// Returns the line, unless the reader has it already.
    fn take(&mut self, query: &Arc<Vec<TaskId>>, line: wire::LogLine) -> Option<wire::LogLine> {
        if line.mark() == wire::LogMark::PastEnd {
            return std::mem::take(&mut self.in_past).then_some(line);
        }
        if line.mark() == wire::LogMark::Missing && line.task_id.is_empty() {
            // The query stays open for its other nodes.
            self.ended(query, Some(&line.node_id));
        }
        if !line.note.is_empty() {
            // The rest is read wherever the agent connects next.
            let known = self.told.get(&line.node_id) == Some(&line.note);
            if known || line.session_ended {
                return None;
            }
            self.told.insert(line.node_id.clone(), line.note.clone());
            return Some(line);
        }
        self.told.remove(&line.node_id);
        let Ok(task) = line.task_id.parse::<TaskId>() else {
            return Some(line);
        };
        if !self.known.contains(&task) {
            return Some(line);
        }
        if self.carriers.get(&task).is_some_and(|carrier| !Arc::ptr_eq(carrier, query)) {
            return None;
        }
        self.read.entry(task).or_default().advance(line.at_ms).then_some(line)
    }

    /// Schedules the tasks of a query that still run to be resumed: all, or those of one node.
    fn ended(&mut self, query: &Arc<Vec<TaskId>>, node: Option<&str>) {
        let view = self.views.borrow().clone();
        let at = Instant::now() + RETRY_DELAY;
        for task in query.iter().copied() {
            let own = view.task(task).and_then(|task| task.node);
            let is_concerned = node.is_none_or(|node| own.is_some_and(|own| own.as_str() == node));
            if is_concerned && self.carriers.get(&task).is_some_and(|it| Arc::ptr_eq(it, query)) {
                self.carriers.remove(&task);
                self.again.extend(may_still_write(&view, task).then_some((task, at)));
            }
        }
    }

    fn resume_due(&mut self) {
        let now = Instant::now();
        let due: Vec<TaskId> =
            self.again.iter().filter(|(_, at)| **at <= now).map(|(task, _)| *task).collect();
        for task in due {
            self.again.remove(&task);
            let read = self.read.entry(task).or_default();
            read.resume();
            let since_ms = read.at_ms.max(self.later.since_ms);
            self.open(LogQuery { tasks: vec![task], since_ms, ..self.later.clone() });
        }
    }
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
mod tests {
    use super::*;
    use crate::consensus::propose::fake::FakeProposer;
    use parking_lot::Mutex;
    use tokio::sync::mpsc;
    use tokio_stream::wrappers::UnboundedReceiverStream;
    use weft_core::fixture::*;
    use weft_proto::command::Change;
    use weft_proto::log_order::past_end;

    /// Every query, with the sender of its lines.
    #[derive(Default)]
    struct Agents(Mutex<Vec<(LogQuery, mpsc::UnboundedSender<wire::LogLine>)>>);

    impl LogSource for Agents {
        fn logs(&self, query: LogQuery) -> LogLines {
            let (lines, read) = mpsc::unbounded_channel();
            self.0.lock().push((query, lines));
            UnboundedReceiverStream::new(read).boxed()
        }
    }

    impl Agents {
        async fn asked(&self) -> (LogQuery, mpsc::UnboundedSender<wire::LogLine>) {
            for _ in 0..2000 {
                if let Some(requested) = self.0.lock().pop() {
                    return requested;
                }
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
            panic!("nothing was asked for");
        }
    }

    fn line(task: u128, at_ms: i64, text: &str) -> wire::LogLine {
        wire::LogLine {
            task_id: task_id(task).to_string(),
            node_id: node_id(1).to_string(),
            at_ms,
            line: text.as_bytes().to_vec(),
            ..wire::LogLine::default()
        }
    }

    fn note(text: &str) -> wire::LogLine {
        wire::LogLine { node_id: node_id(1).to_string(), note: text.to_owned(), ..wire::LogLine::default() }
    }

    async fn text(lines: &mut LogLines) -> String {
        let line = tokio::time::timeout(Duration::from_secs(10), lines.next())
            .await
            .expect("no line comes")
            .expect("the end");
        line.note.clone() + &String::from_utf8_lossy(&line.line)
    }

    fn begin(fake: &FakeProposer, agents: &Arc<Agents>, tasks: &[u128]) -> LogLines {
        let query = LogQuery {
            tasks: tasks.iter().map(|n| task_id(*n)).collect(),
            follow: true,
            tail: 5,
            ..LogQuery::default()
        };
        let followed = Followed::Service(service_id(1));
        follow(agents.clone(), &fake.store(), followed, query, Timestamp::default())
    }

    #[test]
    fn only_the_named_services_of_a_stack_are_read() {
        let services = [1, 2].map(|number| {
            let mut service = service(number, 1);
            service.spec.labels.insert(weft_proto::spec::STACK_LABEL.to_owned(), "shop".to_owned());
            service.into()
        });
        let state = weft_core::fixture::state(services.into());
        let read = |names| Followed::Stack("shop".parse().unwrap(), names).services(&state);
        assert_eq!(read(vec!["svc2".to_owned()]), [service_id(2)]);
        assert_eq!(read(Vec::new()).len(), 2);
    }

    #[tokio::test]
    async fn tasks_that_start_later_are_followed_from_their_first_line() {
        let web = service(1, 2);
        let first = task(1, &web).on(&node(1)).state(TaskState::Running);
        let fake = FakeProposer::new(vec![node(1).into(), web.clone().into(), first.into()]);
        let agents = Arc::new(Agents::default());
        let mut lines = begin(&fake, &agents, &[1]);
        let (query, one) = agents.asked().await;
        assert_eq!((query.tail, query.all), (5, false));
        one.send(line(1, 1, "a")).unwrap();
        assert_eq!(text(&mut lines).await, "a");

        let later = task(2, &web).slot(2).on(&node(1)).state(TaskState::Running);
        fake.write(vec![Change::create(later)]);
        let reading = tokio::spawn(async move {
            let read = text(&mut lines).await;
            (read, lines)
        });
        let (query, two) = agents.asked().await;
        assert_eq!(query.tasks, [task_id(2)]);
        assert!(query.all && query.follow);
        two.send(line(2, 2, "b")).unwrap();
        assert_eq!(reading.await.unwrap().0, "b");
    }

    #[tokio::test]
    async fn task_whose_agent_moved_is_resumed_without_lost_or_repeated_lines() {
        let web = service(1, 1);
        let first = task(1, &web).on(&node(1)).state(TaskState::Running);
        let fake = FakeProposer::new(vec![node(1).into(), web.into(), first.into()]);
        let agents = Arc::new(Agents::default());
        let mut lines = begin(&fake, &agents, &[1]);
        let (_, agent) = agents.asked().await;
        for (at, reported) in [(1, "a"), (2, "b"), (2, "c")] {
            agent.send(line(1, at, reported)).unwrap();
            assert_eq!(text(&mut lines).await, reported);
        }
        agent.send(wire::LogLine { session_ended: true, ..note("ended") }).unwrap();
        drop(agent);
        let reading = tokio::spawn(async move {
            let read = [text(&mut lines).await, text(&mut lines).await];
            (read, lines)
        });
        let (query, agent) = agents.asked().await;
        assert_eq!((query.since_ms, query.all), (0, true));
        for (at, reported) in [(2, "b"), (2, "c"), (2, "d"), (3, "e")] {
            agent.send(line(1, at, reported)).unwrap();
        }
        assert_eq!(reading.await.unwrap().0, ["d", "e"]);
    }

    #[tokio::test]
    async fn stream_ends_with_the_service_and_its_tasks() {
        let web = service(1, 1);
        let mut ended = task(1, &web).on(&node(1)).state(TaskState::Complete);
        ended.status.exit_code = Some(0);
        let fake = FakeProposer::new(vec![node(1).into(), web.into(), ended.into()]);
        let agents = Arc::new(Agents::default());
        let mut lines = begin(&fake, &agents, &[1]);
        drop(agents.asked().await);
        let view = fake.view();
        let gone = view.service(service_id(1)).unwrap().as_ref().clone();
        fake.write(vec![Change::remove(gone)]);
        let end = tokio::time::timeout(Duration::from_secs(10), lines.next()).await;
        assert_eq!(end.unwrap(), None);
    }

    #[tokio::test]
    async fn a_lost_node_is_resumed_with_the_pattern_while_the_query_stays_open() {
        let web = service(1, 1);
        let first = task(1, &web).on(&node(1)).state(TaskState::Running);
        let fake = FakeProposer::new(vec![node(1).into(), web.into(), first.into()]);
        let agents = Arc::new(Agents::default());
        let selection = wire::LogSelection { grep: "a".to_owned(), ..Default::default() };
        let query = LogQuery { tasks: vec![task_id(1)], selection, ..LogQuery::default() };
        let mut lines = follow(
            agents.clone(),
            &fake.store(),
            Followed::Listed,
            query,
            Timestamp::from_millis(1),
        );
        let (_, old) = agents.asked().await;
        let (node_id, mark) = (node_id(1).to_string(), wire::LogMark::Missing.into());
        old.send(wire::LogLine { node_id, mark, session_ended: true, ..note("ended") }).unwrap();
        let reading = tokio::spawn(async move { text(&mut lines).await });
        let (query, new) = agents.asked().await;
        assert_eq!((query.selection.grep.as_str(), query.since_ms), ("a", 1));
        old.send(line(1, 1, "a late one")).unwrap();
        new.send(line(1, 1, "a")).unwrap();
        assert_eq!(reading.await.unwrap(), "a");
    }

    /// Follows a service whose only task has ended on node 1, from the time 50,000.
    fn begin_with_marks(tail: u32) -> (FakeProposer, Arc<Agents>, LogLines) {
        let web = service(1, 1);
        let mut ended = task(1, &web).on(&node(1)).state(TaskState::Complete);
        ended.status.exit_code = Some(0);
        let fake = FakeProposer::new(vec![node(1).into(), web.into(), ended.into()]);
        let agents = Arc::new(Agents::default());
        let selection = wire::LogSelection {
            service_ids: vec![service_id(1).to_string()],
            marks: true,
            ordered: true,
            ..Default::default()
        };
        let tasks = vec![task_id(1)];
        let query = LogQuery { tasks, follow: true, tail, selection, ..LogQuery::default() };
        let (followed, now) = (Followed::Service(service_id(1)), Timestamp::from_millis(50_000));
        let lines = follow(agents.clone(), &fake.store(), followed, query, now);
        (fake, agents, lines)
    }

    /// Reads this many lines in the background. The end of the past has no text.
    fn read(mut lines: LogLines, count: usize) -> tokio::task::JoinHandle<Vec<String>> {
        tokio::spawn(async move {
            let mut texts = Vec::new();
            for _ in 0..count {
                texts.push(text(&mut lines).await);
            }
            texts
        })
    }

    async fn answer(agents: &Agents, lines: &[wire::LogLine]) -> LogQuery {
        let (query, agent) = agents.asked().await;
        lines.iter().for_each(|line| agent.send(line.clone()).unwrap());
        query
    }

    fn down(mark: wire::LogMark) -> wire::LogLine {
        wire::LogLine { mark: mark.into(), ..note("down") }
    }

    const BACK: &str = "node n1 is back, and its missing lines were read";

    #[tokio::test(start_paused = true)]
    async fn a_node_that_returns_sends_what_its_ended_and_removed_tasks_wrote_meanwhile() {
        let (_fake, agents, lines) = begin_with_marks(0);
        let reading = read(lines, 7);
        // Task 2 is no longer in the cluster.
        let (a, b) = (line(1, 70_000, "a"), line(2, 70_001, "b"));
        let missing = down(wire::LogMark::Missing);
        answer(&agents, &[past_end(), a.clone(), b.clone(), missing.clone()]).await;
        answer(&agents, &[missing, past_end()]).await;
        let rest = [a, b, line(2, 70_001, "c"), line(1, 80_000, "d"), past_end()];
        let query = answer(&agents, &rest).await;
        assert_eq!((query.node, query.since_ms), (Some(node_id(1)), 60_001));
        assert_eq!(query.tasks, [task_id(1)]);
        assert!(query.all && query.asks_all_nodes());
        assert_eq!(reading.await.unwrap(), ["", "a", "b", "down", "c", "d", BACK]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_node_that_was_down_from_the_start_sends_its_tail_and_all_later_lines() {
        let (_fake, agents, lines) = begin_with_marks(5);
        let reading = read(lines, 5);
        answer(&agents, &[down(wire::LogMark::Unreached), past_end()]).await;
        let old = line(1, 50_000, "old");
        let tail = answer(&agents, std::slice::from_ref(&old)).await;
        assert_eq!((tail.tail, tail.until_ms, tail.follow), (5, 50_000, false));
        let later = answer(&agents, &[old, line(1, 60_000, "new"), past_end()]).await;
        assert_eq!((later.all, later.since_ms, later.follow), (true, 50_000, true));
        assert_eq!(reading.await.unwrap(), ["down", "", "old", "new", BACK]);
    }
}
