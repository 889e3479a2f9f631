//! Formats the runs of scheduled jobs.

use crate::render::service::{next_run, shortened};
use crate::render::{table, time};
use serde::Serialize;
use std::time::Duration;
use weft_proto::Name;
use weft_proto::object::{RunRecord, RunTrigger, Service};
use weft_proto::time::Timestamp;

/// A run in a list, or a scheduled time without one. The keys of its JSON are stable.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct RunRow {
    job: Name,
    /// Null for the next run, and for skipped ones.
    number: Option<u64>,
    trigger: RunTrigger,
    /// In milliseconds of Unix time, as is `ended`. Of skipped runs, the time of the last one.
    started: Timestamp,
    ended: Option<Timestamp>,
    attempts: u32,
    /// The result of a run, `skipped`, or `next`.
    result: &'static str,
    exit_code: Option<i32>,
    reason: String,
}

/// Lists the next run of a job, and then its last `limit` runs, newest first.
pub(crate) fn rows(job: &Service, limit: usize, now: Timestamp) -> Vec<RunRow> {
    let without_run = |started, result, reason| RunRow {
        job: job.spec.name.clone(),
        number: None,
        trigger: RunTrigger::Schedule,
        started,
        ended: None,
        attempts: 0,
        result,
        exit_code: None,
        reason,
    };
    let next = next_run(job, now).filter(|_| !job.stopped);
    let mut rows = Vec::from_iter(next.map(|at| without_run(at, "next", String::new())));
    for record in job.runs.iter().rev().take(limit) {
        rows.extend(record.last_skipped.map(|at| without_run(at, "skipped", why_skipped(record))));
        rows.push(RunRow {
            job: job.spec.name.clone(),
            number: Some(record.number),
            trigger: record.trigger,
            started: record.started,
            ended: record.ended,
            attempts: record.attempts,
            result: record.result.name(),
            exit_code: record.exit_code,
            reason: record.reason.clone(),
        });
    }
    rows
}

fn why_skipped(record: &RunRecord) -> String {
    match record.skipped {
        1 => format!("run {} had not ended", record.number),
        times => format!("{times} times: run {} had not ended", record.number),
    }
}

/// Formats the table; with `whole`, the reasons in full.
pub(crate) fn table(rows: &[RunRow], now: Timestamp, whole: bool) -> String {
    let header = ["JOB", "RUN", "TRIGGER", "START", "DURATION", "ATTEMPTS", "RESULT", "REASON"];
    let line = |row: &RunRow| {
        let of_run = |text: String| if row.number.is_some() { text } else { String::new() };
        let seconds = row.ended.unwrap_or(now).since(row.started).as_secs();
        [
            row.job.to_string(),
            of_run(row.number.unwrap_or_default().to_string()),
            row.trigger.name().to_owned(),
            time::minute(row.started),
            of_run(time::span(Duration::from_secs(seconds))),
            of_run(row.attempts.to_string()),
            with_exit_code(row.result, row.exit_code.filter(|_| row.reason.is_empty())),
            if whole { row.reason.clone() } else { shortened(&row.reason) },
        ]
    };
    table::table(header, rows.iter().map(line))
}

/// Says how a run has ended: `failed (exit code 3)`, `stopped: the job was stopped`.
pub(crate) fn outcome(record: &RunRecord) -> String {
    let result = record.result.name();
    // The reason of a task that has exited names its exit code.
    if record.reason.is_empty() {
        with_exit_code(result, record.exit_code)
    } else {
        format!("{result}: {}", record.reason)
    }
}

fn with_exit_code(result: &str, code: Option<i32>) -> String {
    match code {
        Some(0) | None => result.to_owned(),
        Some(code) => format!("{result} (exit code {code})"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_proto::fixture;
    use weft_proto::object::RunResult;

    #[test]
    fn the_exit_code_of_a_failed_run_is_said_once() {
        let failed = |reason: &str| RunRecord {
            result: RunResult::Failed,
            exit_code: Some(3),
            reason: reason.to_owned(),
            ..RunRecord::new(1, RunTrigger::Manual, Timestamp::from_millis(1))
        };
        assert_eq!(outcome(&failed("exit code 3")), "failed: exit code 3");
        assert_eq!(outcome(&failed("")), "failed (exit code 3)");
    }

    #[test]
    fn the_next_run_comes_first_and_skipped_ones_before_the_run_that_held_them_up() {
        let minute = |count: i64| Timestamp::from_millis(count * 60_000);
        let mut job = fixture::service(1, 1);
        job.spec.schedule = Some("*/10 * * * *".parse().unwrap());
        let failed = RunRecord {
            ended: Some(minute(35)),
            attempts: 3,
            result: RunResult::Failed,
            exit_code: Some(7),
            skipped: 2,
            last_skipped: Some(minute(30)),
            ..RunRecord::new(1, RunTrigger::Schedule, minute(10))
        };
        job.runs = vec![failed, RunRecord::new(2, RunTrigger::Manual, minute(36))];
        let now = minute(38);
        let text = table(&rows(&job, RunRecord::KEPT, now), now, false);
        let words = |line: &str| line.split_whitespace().collect::<Vec<_>>().join(" ");
        assert_eq!(
            text.lines().skip(1).map(words).collect::<Vec<_>>(),
            [
                "svc1 schedule 1970-01-01 00:40 UTC next",
                "svc1 2 manual 1970-01-01 00:36 UTC 2m 0 running",
                "svc1 schedule 1970-01-01 00:30 UTC skipped 2 times: run 1 had not ended",
                "svc1 1 schedule 1970-01-01 00:10 UTC 25m 3 failed (exit code 7)",
            ]
        );
        job.stopped = true;
        assert_eq!(rows(&job, 1, now).len(), 1, "a stopped job has no next run");
    }
}
