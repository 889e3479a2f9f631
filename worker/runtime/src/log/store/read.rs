//! Reads the output of tasks: first what the store has, then what only the runtime has.

use super::backlog::Backlog;
use super::entry::{Cursor, Entry, LogGap};
use super::{LogOwner, LogStore};
use crate::log::follow::{blocking, resume};
use crate::log::search::{LogFile, Search, list};
use crate::log::{LogFilter, RECORD_BYTES};
use crate::task_dir::TaskDir;
use crate::{LogLine, LogLines, LogQuery, RuntimeError, Tail};
use futures::stream::BoxStream;
use futures::{StreamExt, TryFutureExt, TryStreamExt, stream};
use std::collections::BTreeMap;
use std::future::ready;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use tokio::time::timeout;
use weft_proto::TaskId;

/// Time for a container engine to send the last line of a log.
const ENGINE_TIMEOUT: Duration = Duration::from_secs(20);
/// Factor by which the search for the last lines goes further back.
const TAIL_GROWTH: u64 = 8;

/// Selects the lines of a task.
#[derive(Clone, Debug, Default)]
pub struct LogRead {
    /// Applies to past and new lines.
    pub filter: LogFilter,
    /// Counts the lines that pass the filter.
    pub tail: Tail,
    /// Continues until the task has exited.
    pub follow: bool,
}

/// An item of a task's log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LogEvent {
    /// A line of output.
    Line(LogLine),
    /// Some of the lines that were asked for may be missing.
    Gap(LogGap),
    /// The following lines are new.
    PastEnd,
}

/// The log of one task. Nothing is read before it is polled.
pub type LogEvents = BoxStream<'static, Result<LogEvent, RuntimeError>>;

/// The last `bytes` of a log, which have `lines` selected lines after `skip` others.
struct Suffix {
    bytes: u64,
    skip: usize,
    lines: usize,
}

impl LogStore {
    /// Reads the output of a task. An unknown task has none.
    pub fn read(self: &Arc<Self>, task: TaskId, read: LogRead) -> LogEvents {
        Arc::clone(self)
            .open_log(task, read)
            .try_flatten_stream()
            .filter(|event| ready(!matches!(event, Err(RuntimeError::UnknownTask(_)))))
            .boxed()
    }

    /// Finds the tasks that have ended and are `wanted`, each with its tail: those of one service
    /// share `read.tail`. Tasks in the same list ran one after the other, so merging thousands of
    /// them takes only as many readers as there are lists.
    pub async fn ended(
        &self,
        wanted: impl Fn(&LogOwner) -> bool,
        read: &LogRead,
    ) -> Vec<Vec<(TaskId, Tail)>> {
        let mut found = Vec::new();
        let assigned = self.assigned.lock().clone();
        for entry in self.all() {
            let is_over = entry.end().is_some() || !assigned.contains(&entry.owner().task);
            if is_over
                && wanted(entry.owner())
                && let Some((first, last)) = span(&entry, self.clock.now())
                && read.filter.overlaps(first, last)
            {
                found.push((first, last, entry, read.tail));
            }
        }
        if let Tail::Last(lines) = read.tail {
            found.sort_by_key(|(_, last, ..)| std::cmp::Reverse(*last));
            let mut left = BTreeMap::new();
            for (_, _, entry, tail) in &mut found {
                if entry.end().is_none() {
                    continue;
                }
                let left = left.entry(entry.owner().service).or_insert(lines);
                let mut taken = 0;
                if *left > 0 {
                    let suffix =
                        self.suffix(&entry.kept().files, Tail::Last(*left), &read.filter).await;
                    // The reader reports the error.
                    taken = suffix.map_or(1, |suffix| suffix.lines);
                }
                (*tail, *left) = (Tail::Last(taken), *left - taken);
            }
        }
        found.retain(|(.., tail)| *tail != Tail::Last(0));
        found.sort_by_key(|(first, ..)| *first);
        let mut lists: Vec<(SystemTime, Vec<(TaskId, Tail)>)> = Vec::new();
        for (first, last, entry, tail) in found {
            let task = (entry.owner().task, tail);
            match lists.iter_mut().find(|(end, _)| *end <= first) {
                Some((end, tasks)) => {
                    *end = last;
                    tasks.push(task);
                }
                None => lists.push((last, vec![task])),
            }
        }
        lists.into_iter().map(|(_, tasks)| tasks).collect()
    }

    async fn open_log(
        self: Arc<Self>,
        task: TaskId,
        mut read: LogRead,
    ) -> Result<LogEvents, RuntimeError> {
        let failed = move |source| RuntimeError::Logs { task, source };
        let unstored =
            self.entry(task).and_then(|it| it.backlog.lock().as_ref().map(Backlog::deleted_bytes));
        let cursor = self.entry(task).and_then(|it| it.kept().cursor);
        let is_in_line = cursor.is_some_and(Cursor::is_in_line);
        if (unstored > Some(0) || is_in_line) && read.tail != Tail::Last(0) {
            // The store lacks this output, and the engine has deleted it, or would skip it for the
            // time at which its line began. Spawned, since it takes a lock.
            let store = Arc::clone(&self);
            _ = tokio::spawn(async move { store.keep(task, None).await }).await;
        }
        let kept = self.entry(task).map(|entry| entry.kept()).unwrap_or_default();
        let dir = self.runtime.log_dir(task);
        let (mut files, mut recent) = (kept.files, stream::empty().boxed());
        if let Some(dir) = dir.clone() {
            files = with_own_files(files, blocking(move || list(&dir)).await.map_err(failed)?);
        } else if kept.end.is_none() || files.is_empty() {
            let since = kept.copied_before.filter(|_| !files.is_empty());
            match self.read_engine(task, since, &read).await {
                Ok((events, tail)) => (recent, read.tail) = (events, tail),
                Err(error) => recent = stream::iter([Err(error)]).boxed(),
            }
        }
        let suffix = self.suffix(&files, read.tail, &read.filter).await.map_err(failed)?;
        let search = Search::new(&files, suffix.bytes, read.filter.clone());
        let mut gaps = kept.gaps;
        // A tail that the last lines fill has no gap.
        let is_recent = read.filter.pattern.is_none()
            && read.tail == Tail::Last(suffix.lines)
            && suffix.bytes <= files.last().map_or(0, |file| file.bytes);
        gaps.retain(|gap| {
            !is_recent
                && read.tail != Tail::Last(0)
                && read.filter.overlaps(gap.from.unwrap_or(UNIX_EPOCH), gap.to)
        });
        let gaps = stream::iter(gaps).map(LogEvent::Gap).map(Ok);
        let reading = Reading {
            store: self,
            task,
            skip: suffix.skip,
            follow: dir.filter(|_| read.follow),
            filter: read.filter,
        };
        let parts = stream::try_unfold(Some((reading, search)), |state| async move {
            match state {
                Some((reading, search)) => reading.next(search).await.map(Some),
                None => Ok(None),
            }
        });
        Ok(gaps.chain(parts.map_err(failed).try_flatten()).chain(recent).boxed())
    }

    /// Reads a container's lines that are not `copied`. Also returns the tail that is left for those
    /// that are.
    async fn read_engine(
        &self,
        task: TaskId,
        copied: Option<SystemTime>,
        read: &LogRead,
    ) -> Result<(LogEvents, Tail), RuntimeError> {
        let (filter, since) = (read.filter.clone(), read.filter.since.max(copied));
        let open = |tail, follow| self.runtime.logs(task, LogQuery { tail, follow, since });
        // Engines do not say where the past ends.
        let last =
            timeout(ENGINE_TIMEOUT, async { open(Tail::Last(1), false).await?.try_next().await });
        let last = last.await.map_err(|_| RuntimeError::Logs {
            task,
            source: io::Error::other("the container engine does not answer"),
        })??;
        let is_plain = filter.pattern.is_none() && filter.before.is_none();
        let tail = if is_plain || read.tail == Tail::Last(0) { read.tail } else { Tail::All };
        let (mut skip, mut left) = (0, read.tail);
        if let Tail::Last(wanted @ 1..) = read.tail
            && (!is_plain || copied.is_some())
        {
            let count = selected(open(tail, false).await?, filter.clone()).count().await;
            (skip, left) = (count.saturating_sub(wanted), Tail::Last(wanted.saturating_sub(count)));
        }
        // The end of an incomplete line may never come.
        let mut past = last.filter(|last| !last.partial && tail != Tail::Last(0)).map(|it| it.time);
        let follow = read.follow;
        let start = (follow && past.is_none()).then_some(Ok(LogEvent::PastEnd));
        let events = open(tail, follow).await?.map_ok(move |line| {
            let end = past.take_if(|last| follow && line.time >= *last).map(|_| LogEvent::PastEnd);
            let mut line = filter.accepts(&line).then_some(LogEvent::Line(line));
            if skip > 0 && line.take().is_some() {
                skip -= 1;
            }
            stream::iter(line.into_iter().chain(end).map(Ok::<_, RuntimeError>))
        });
        Ok((stream::iter(start).chain(events.try_flatten()).boxed(), left))
    }

    /// Finds where the last lines start by counting, so that a long tail takes no memory.
    async fn suffix(
        &self,
        files: &[LogFile],
        tail: Tail,
        filter: &LogFilter,
    ) -> io::Result<Suffix> {
        let Tail::Last(wanted) = tail else {
            return Ok(Suffix { bytes: u64::MAX, skip: 0, lines: usize::MAX });
        };
        let total: u64 = files.iter().map(|file| file.bytes).sum();
        let shortest = 2 * RECORD_BYTES as u64;
        let mut bytes = shortest;
        loop {
            let (mut search, mut count) = (Search::new(files, bytes, filter.clone()), 0);
            while !search.is_done() {
                let lines;
                (search, lines) = self.step(search).await?;
                count += lines.len();
            }
            count += search.incomplete().len();
            let skip = count.saturating_sub(wanted);
            // The first line of either stream may lack its start.
            if skip >= 2 || wanted == 0 || bytes >= total {
                return Ok(Suffix {
                    bytes: if count == 0 { shortest } else { bytes },
                    skip,
                    lines: count - skip,
                });
            }
            bytes = bytes.saturating_mul(TAIL_GROWTH);
        }
    }

    async fn step(&self, mut search: Search) -> io::Result<(Search, Vec<LogLine>)> {
        let turns = Arc::clone(&self.searches);
        // Spawned: a reader that is not polled, as its client is slow, must not hold a turn.
        let step = tokio::spawn(async move {
            let _turn = turns.acquire().await;
            blocking(move || search.step().map(|lines| (search, lines))).await
        });
        step.await.map_err(io::Error::other)?
    }
}

/// Turns a search into parts of a log.
struct Reading {
    store: Arc<LogStore>,
    task: TaskId,
    skip: usize,
    /// The directory of a process that is followed afterwards.
    follow: Option<PathBuf>,
    filter: LogFilter,
}

impl Reading {
    async fn next(mut self, mut search: Search) -> io::Result<(LogEvents, Option<(Self, Search)>)> {
        if !search.is_done() {
            let (search, lines) = self.store.step(search).await?;
            return Ok((self.events(lines), Some((self, search))));
        }
        let Some(dir) = self.follow.take() else {
            return Ok((self.events(search.incomplete()), None));
        };
        let path = dir.clone();
        let reader = blocking(move || search.into_reader(&path)).await?;
        let new = selected(resume(self.task, TaskDir::at(dir), reader, true), self.filter);
        Ok((stream::iter([Ok(LogEvent::PastEnd)]).chain(new).boxed(), None))
    }

    fn events(&mut self, lines: Vec<LogLine>) -> LogEvents {
        let skipped = self.skip.min(lines.len());
        self.skip -= skipped;
        stream::iter(lines.into_iter().skip(skipped).map(LogEvent::Line).map(Ok)).boxed()
    }
}

fn selected(lines: LogLines, filter: LogFilter) -> LogEvents {
    lines.try_filter(move |line| ready(filter.accepts(line))).map_ok(LogEvent::Line).boxed()
}

/// Adds the files that a process has. Links in the store are preferred, as they outlast a rotation.
fn with_own_files(stored: Vec<LogFile>, own: Vec<LogFile>) -> Vec<LogFile> {
    let mut files: BTreeMap<_, _> = own.into_iter().map(|file| (file.number, file)).collect();
    for file in stored {
        if files.get(&file.number).is_none_or(|own| own.bytes == file.bytes) {
            files.insert(file.number, file);
        }
    }
    files.into_values().collect()
}

/// Returns times before the first and after the last stored line; `None` if there is no line.
fn span(entry: &Entry, now: SystemTime) -> Option<(SystemTime, SystemTime)> {
    let kept = entry.kept();
    // It may be stopping still.
    let Some(end) = kept.end else { return Some((UNIX_EPOCH, now)) };
    kept.files.iter().any(|file| file.bytes > 0).then_some((end.first_line, end.at))
}
