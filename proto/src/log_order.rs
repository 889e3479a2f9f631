//! Merges logs by timestamp. Agents merge the logs of their tasks, and managers those of their
//! nodes.

use crate::wire::{LogLine, LogMark};
use futures::stream::BoxStream;
use futures::{FutureExt, Stream, StreamExt, stream};
use std::collections::BTreeMap;
use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::time::{Instant, Sleep, sleep_until, timeout_at};

/// Merges logs that are each sorted by time. A line is held back until the next line of every other
/// log is known, but for at most `max_wait`. A log that missed this deadline is not waited for
/// again until it produces a line, so an idle log or a hung node does not delay the others.
pub fn in_order(
    logs: impl IntoIterator<Item = BoxStream<'static, LogLine>>,
    max_wait: Duration,
) -> BoxStream<'static, LogLine> {
    let logs = logs.into_iter().map(|lines| Log { lines, next: None, idle: false });
    let merged = Merge { logs: logs.collect(), max_wait, timer: None };
    merged.boxed()
}

/// Returns the line that ends the stored part of a log.
pub fn past_end() -> LogLine {
    LogLine { mark: LogMark::PastEnd.into(), ..LogLine::default() }
}

/// Merges what each log has before its [`past_end`], yields one such line, and continues with
/// [`in_order`]. A log that stalls for `past_wait` counts as having reached the end of its past.
pub fn past_first(
    logs: Vec<BoxStream<'static, LogLine>>,
    past_wait: Duration,
    max_wait: Duration,
) -> BoxStream<'static, LogLine> {
    let unread = logs.into_iter().enumerate().collect();
    let past = Past { unread, next: BTreeMap::new(), live: Vec::new() };
    let parts = stream::unfold(Some(past), move |past| async move {
        let mut past = past?;
        Some(match past.next(past_wait).await {
            Some(line) => (stream::iter([line]).left_stream(), Some(past)),
            None => {
                let live = without_past_end(in_order(past.live, max_wait));
                (stream::iter([past_end()]).chain(live).right_stream(), None)
            }
        })
    });
    parts.flatten().boxed()
}

/// Removes [`past_end`] for a reader that does not expect it.
pub fn without_past_end(log: BoxStream<'static, LogLine>) -> BoxStream<'static, LogLine> {
    log.filter(|line| std::future::ready(line.mark() != LogMark::PastEnd)).boxed()
}

type Lines = BoxStream<'static, LogLine>;

struct Past {
    /// Logs whose next line is not known, with their positions among all logs.
    unread: Vec<(usize, Lines)>,
    /// The next line of each other log, by time and position.
    next: BTreeMap<(i64, usize), (LogLine, Lines)>,
    live: Vec<Lines>,
}

impl Past {
    async fn next(&mut self, wait: Duration) -> Option<LogLine> {
        let deadline = Instant::now() + wait;
        let mut reads = Vec::new();
        while let Some((index, mut log)) = self.unread.pop() {
            match log.next().now_or_never() {
                Some(line) => self.add(index, line, log),
                None => reads.push(async move {
                    let line = timeout_at(deadline, log.next()).await;
                    (index, line.unwrap_or_else(|_| Some(past_end())), log)
                }),
            }
        }
        for (index, line, log) in futures::future::join_all(reads).await {
            self.add(index, line, log);
        }
        let ((_, index), (line, log)) = self.next.pop_first()?;
        self.unread.push((index, log));
        Some(line)
    }

    fn add(&mut self, index: usize, line: Option<LogLine>, log: Lines) {
        match line {
            Some(line) if line.mark() == LogMark::PastEnd => self.live.push(log),
            Some(line) => _ = self.next.insert((line.at_ms, index), (line, log)),
            None => {}
        }
    }
}

struct Merge {
    logs: Vec<Log>,
    max_wait: Duration,
    timer: Option<Pin<Box<Sleep>>>,
}

struct Log {
    lines: BoxStream<'static, LogLine>,
    /// Its next line, and when that arrived.
    next: Option<(Instant, LogLine)>,
    /// Whether a wait for this log has timed out since its last line.
    idle: bool,
}

impl Log {
    /// Polls for its next line, unless one is buffered. Returns false when the log has ended.
    fn read(&mut self, context: &mut Context<'_>) -> bool {
        if self.next.is_some() {
            return true;
        }
        match self.lines.poll_next_unpin(context) {
            Poll::Ready(Some(line)) => {
                self.next = Some((Instant::now(), line));
                self.idle = false;
            }
            Poll::Ready(None) => return false,
            Poll::Pending => {}
        }
        true
    }
}

impl Stream for Merge {
    type Item = LogLine;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<LogLine>> {
        let Self { logs, max_wait, timer } = &mut *self;
        logs.retain_mut(|log| log.read(context));
        if logs.is_empty() {
            return Poll::Ready(None);
        }
        let next = |log: &Log| log.next.as_ref().map(|(since, line)| (line.at_ms, *since));
        let Some((_, first, since)) = logs
            .iter()
            .enumerate()
            .filter_map(|(index, log)| next(log).map(|(at, since)| (at, index, since)))
            .min()
        else {
            return Poll::Pending;
        };
        let is_awaited = |log: &Log| log.next.is_none() && !log.idle;
        if logs.iter().any(is_awaited) {
            let until = since + *max_wait;
            let timer = timer.get_or_insert_with(|| Box::pin(sleep_until(until)));
            timer.as_mut().reset(until);
            if timer.as_mut().poll(context).is_pending() {
                return Poll::Pending;
            }
            logs.iter_mut().filter(|log| is_awaited(log)).for_each(|log| log.idle = true);
        }
        let line = logs.get_mut(first).and_then(|log| log.next.take());
        Poll::Ready(line.map(|(_, line)| line))
    }
}

/// How far the log of a task has been read. A reader that resumes by time gets some lines again.
#[derive(Clone, Copy, Debug, Default)]
pub struct ReadPosition {
    /// The time of the last line.
    pub at_ms: i64,
    /// The number of lines with that time.
    count: usize,
    /// How many of these have yet to come again.
    repeats: usize,
}

impl ReadPosition {
    /// Expects the log to start again, at this position or before it.
    pub fn resume(&mut self) {
        self.repeats = self.count;
    }

    /// Takes the time of a line, and returns whether the line is new.
    pub fn advance(&mut self, at_ms: i64) -> bool {
        if self.repeats > 0 && at_ms <= self.at_ms {
            self.repeats -= usize::from(at_ms == self.at_ms);
            return false;
        }
        *self = ReadPosition {
            at_ms,
            count: if at_ms == self.at_ms { self.count + 1 } else { 1 },
            repeats: 0,
        };
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::channel::mpsc;

    fn line(at_ms: i64) -> LogLine {
        LogLine { at_ms, ..LogLine::default() }
    }

    fn log(times: &[i64]) -> BoxStream<'static, LogLine> {
        stream::iter(times.iter().copied().map(line).collect::<Vec<_>>()).boxed()
    }

    async fn times(lines: BoxStream<'static, LogLine>) -> Vec<i64> {
        lines.map(|line| line.at_ms).collect().await
    }

    #[tokio::test(start_paused = true)]
    async fn lines_are_sorted_by_time_across_logs() {
        let logs = [log(&[3, 4, 9]), log(&[]), log(&[1, 2, 2, 10]), log(&[5])];
        let merged = in_order(logs, Duration::from_secs(1));
        assert_eq!(times(merged).await, [1, 2, 2, 3, 4, 5, 9, 10]);
        assert_eq!(times(in_order([], Duration::ZERO)).await, [0; 0]);
    }

    #[tokio::test(start_paused = true)]
    async fn an_idle_log_delays_the_others_only_briefly() {
        let (late, lines) = mpsc::unbounded();
        let mut merged = in_order([log(&[5, 6]), lines.boxed()], Duration::from_secs(1));
        let started = Instant::now();
        assert_eq!(merged.next().await.unwrap().at_ms, 5);
        assert_eq!(started.elapsed(), Duration::from_secs(1));
        late.unbounded_send(line(1)).unwrap();
        drop(late);
        assert_eq!(times(merged).await, [1, 6]);
    }

    #[tokio::test(start_paused = true)]
    async fn an_idle_log_is_awaited_once_and_not_for_each_line() {
        let (late, lines) = mpsc::unbounded();
        let many: Vec<i64> = (0..500).collect();
        let mut merged = in_order([log(&many), lines.boxed()], Duration::from_secs(1));
        let started = Instant::now();
        for at_ms in 0..400 {
            assert_eq!(merged.next().await.unwrap().at_ms, at_ms);
        }
        assert_eq!(started.elapsed(), Duration::from_secs(1));
        // Once it produces lines, they are merged in order again.
        for at_ms in [450, 451] {
            late.unbounded_send(line(at_ms)).unwrap();
        }
        drop(late);
        let rest = times(merged).await;
        assert!(rest.len() == 102 && rest.is_sorted(), "{rest:?}");
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_past_comes_before_new_lines_and_a_stalled_one_is_given_up() {
        let after = |seconds, lines: Vec<LogLine>| {
            let late = move |line| tokio::time::sleep(Duration::from_secs(seconds)).map(|()| line);
            stream::iter(lines).then(late).boxed()
        };
        let logs = vec![
            after(0, vec![line(5), past_end(), line(9)]),
            after(7, vec![line(1), line(2), line(3), line(6), past_end()]),
            after(1000, vec![line(4), past_end()]),
        ];
        let merged = past_first(logs, Duration::from_secs(10), Duration::from_millis(50));
        assert_eq!(times(merged).await, [1, 2, 3, 5, 6, past_end().at_ms, 9, 4]);
    }
}
