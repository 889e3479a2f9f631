use super::*;
use crate::fake::FakeRuntime;
use crate::log::{LogFilter, RECORD_BYTES};
use crate::{Exit, ExitReason, LogLine, LogStream, Tail, TaskLaunch};
use futures::StreamExt;
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use weft_proto::ServiceId;
use weft_proto::log_pattern::LogPattern;

pub(super) fn at(seconds: u64) -> SystemTime {
    UNIX_EPOCH + Duration::from_secs(seconds)
}

pub(super) fn owner(n: u64, service: &str) -> LogOwner {
    LogOwner {
        task: TaskId::from_entropy(n.into()),
        name: format!("{service}.1"),
        service: ServiceId::from_entropy(1),
        service_name: service.parse().unwrap(),
        stack: None,
        has_image: true,
        spec: 0,
        created: at(n).into(),
    }
}

#[derive(Debug)]
struct Second100;

impl Clock for Second100 {
    fn now(&self) -> SystemTime {
        at(100)
    }
}

struct Node {
    dir: tempfile::TempDir,
    runtime: Arc<FakeRuntime>,
    store: Arc<LogStore>,
}

impl Node {
    fn new() -> Self {
        Self::open(tempfile::tempdir().unwrap(), Arc::new(FakeRuntime::new()))
    }

    fn open(dir: tempfile::TempDir, runtime: Arc<FakeRuntime>) -> Self {
        let store = LogStore::open(
            dir.path().to_owned(),
            runtime.clone(),
            Arc::new(Second100),
            Some(Arc::new(Plain)),
        );
        Node { dir, runtime, store }
    }

    fn restart(self) -> Self {
        Self::open(self.dir, self.runtime)
    }

    async fn start(&self, n: u64, lines: &[(u64, &str)]) -> TaskId {
        let task = owner(n, "web").task;
        self.store.assign([task].into(), |_| Some(owner(n, "web")));
        self.runtime.prepare(TaskLaunch::new(task, vec!["true".to_owned()])).await.unwrap();
        for &(second, text) in lines {
            let (time, bytes) = (at(second), text.to_owned().into());
            self.runtime
                .push_log(task, LogLine { time, stream: LogStream::Stdout, bytes, partial: false });
        }
        task
    }

    async fn remove(&self, task: TaskId) {
        let exit = Exit { reason: ExitReason::Code(1), oom_killed: false, at: at(0) };
        self.store.keep(task, Some(&exit)).await;
        self.runtime.remove(task).await.unwrap();
    }

    async fn read(&self, task: TaskId, read: LogRead) -> Vec<String> {
        let texts = self.store.read(task, read).map(|event| match event.unwrap() {
            LogEvent::Line(line) => String::from_utf8(line.bytes.to_vec()).unwrap(),
            LogEvent::Gap(_) => "gap".to_owned(),
            LogEvent::PastEnd => "now".to_owned(),
        });
        texts.collect().await
    }
}

fn last(lines: usize, pattern: &str) -> LogRead {
    let filter = LogFilter { pattern: LogPattern::new(pattern).unwrap(), ..LogFilter::default() };
    LogRead { filter, tail: Tail::Last(lines), follow: false }
}

#[tokio::test]
async fn output_reads_the_same_in_the_engine_after_a_rotation_and_after_the_removal() {
    let mut node = Node::new();
    let long = "b".repeat(20 * RECORD_BYTES);
    let lines = [(1, "a1"), (2, "a2"), (3, long.as_str()), (101, "a3"), (102, "")];
    let (task, all) = (node.start(1, &lines).await, lines.map(|line| line.1));
    for stage in 0..3 {
        assert_eq!(node.read(task, LogRead::default()).await, all);
        for tail in 0..=5 {
            assert_eq!(node.read(task, last(tail, "")).await, all[5 - tail..], "{stage}");
        }
        assert_eq!(node.read(task, last(2, "^a")).await, ["a2", "a3"]);
        match stage {
            0 => node.store.keep(task, None).await,
            _ => node.remove(task).await,
        }
        node = node.restart();
    }
}

#[tokio::test]
async fn a_line_that_is_unfinished_at_a_rotation_keeps_its_end() {
    let node = Node::new();
    let task = node.start(1, &[(1, "first")]).await;
    let piece = |text: &'static str, partial| LogLine {
        time: at(2),
        stream: LogStream::Stdout,
        bytes: text.into(),
        partial,
    };
    node.runtime.push_log(task, piece("...", true));
    node.store.keep(task, None).await;
    node.runtime.push_log(task, piece("result", false));
    node.remove(task).await;
    assert_eq!(node.read(task, LogRead::default()).await, ["first", "...result"]);
}

#[tokio::test]
async fn the_past_of_a_container_ends_even_if_its_last_line_does_not_match() {
    let node = Node::new();
    let task = node.start(1, &[(1, "a"), (2, "b")]).await;
    assert_eq!(node.read(task, LogRead { follow: true, ..last(9, "a") }).await, ["a", "now"]);
}

#[tokio::test]
async fn ended_tasks_share_a_tail_and_need_a_reader_each_only_if_they_overlap() {
    let (node, mut tasks) = (Node::new(), Vec::new());
    for (first, end) in [(1, 2), (3, 6), (5, 7)] {
        let task = node.start(first, &[(first, "a"), (end, "b")]).await;
        node.remove(task).await;
        tasks.push(task);
    }
    let tail = |index: usize, lines| (tasks[index], Tail::Last(lines));
    assert_eq!(
        node.store.ended(|_| true, &last(5, "")).await,
        [vec![tail(0, 1), tail(1, 2)], vec![tail(2, 2)]]
    );
    assert_eq!(node.store.ended(|_| true, &last(1, "a")).await, [[tail(2, 1)]]);
}

#[tokio::test]
async fn limits_outlast_a_restart_and_leave_whole_lines_of_the_end() {
    let node = Node::new();
    let sweep = |store: Arc<LogStore>| tokio::task::spawn_blocking(move || store.sweep().unwrap());
    node.store.set_retention(LogRetention { service_bytes: Some(400_000), ..Default::default() });
    sweep(node.store.clone()).await.unwrap();
    let text = "x".repeat(10_000);
    let task = node.start(1, &[(1, text.as_str()); 100]).await;
    node.remove(task).await;
    let node = node.restart();
    sweep(node.store.clone()).await.unwrap();
    assert_eq!(node.read(task, LogRead::default()).await, [text.as_str(); 26]);
    node.store.set_retention(LogRetention { max_age_ms: Some(0), ..Default::default() });
    sweep(node.store.clone()).await.unwrap();
    assert_eq!(node.restart().store.owner(task), None);
}

#[tokio::test]
async fn nothing_is_deleted_while_the_key_is_locked_or_a_record_cannot_be_read() {
    let node = Node::new();
    let task = node.start(1, &[(1, "a")]).await;
    node.remove(task).await;
    let unreadable = node.dir.path().join("other/task");
    fs::create_dir_all(&unreadable).unwrap();
    let locked =
        LogStore::open(node.dir.path().to_owned(), node.runtime.clone(), Arc::new(Second100), None);
    assert_eq!(locked.owner(task), None);
    tokio::task::spawn_blocking(move || locked.sweep().unwrap()).await.unwrap();
    let node = node.restart();
    assert_eq!(node.read(task, LogRead::default()).await, ["a"]);
    assert!(unreadable.exists());
}

#[derive(Debug)]
struct Plain;

impl super::RecordKey for Plain {
    fn seal(&self, plain: &[u8]) -> std::io::Result<Vec<u8>> {
        Ok(plain.to_vec())
    }

    fn open(&self, sealed: &[u8]) -> Option<Vec<u8>> {
        Some(sealed.to_vec())
    }
}
