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
    wire::LogLine {
        node_id: node_id(1).to_string(),
        note: text.to_owned(),
        ..wire::LogLine::default()
    }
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
    let mut lines =
        follow(agents.clone(), &fake.store(), Followed::Listed, query, Timestamp::from_millis(1));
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
