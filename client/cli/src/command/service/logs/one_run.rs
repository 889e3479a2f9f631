//! Selects the lines of one run from the log of a scheduled job, which nodes keep also for the tasks
//! that the cluster has forgotten.

use crate::render::service::next_run;
use crate::render::time;
use anyhow::{Context, bail};
use std::collections::BTreeSet;
use std::time::Duration;
use weft_proto::object::{RunRecord, RunResult, Service};
use weft_proto::time::Timestamp;
use weft_proto::wire;

/// How far a node's clock, which dates the lines, may differ from the leader's, which dates the runs.
const CLOCK_TOLERANCE: Duration = Duration::from_secs(5 * 60);

/// Fails with the time of the first run, if a scheduled job still waits for that.
pub(super) fn check_has_run(job: &Service, now: Timestamp) -> anyhow::Result<()> {
    if job.awaits_first_run()
        && !job.stopped
        && let Some(first) = next_run(job, now)
    {
        let name = &job.spec.name;
        bail!(
            "job {name} has not run yet: its first run is at {}, and \"weft job run {name}\" runs \
             it now",
            time::minute(first)
        );
    }
    Ok(())
}

/// The tasks whose lines are shown, by ID.
#[derive(Debug)]
pub(super) enum RunTasks {
    /// The record names all tasks of the run.
    Only(BTreeSet<String>),
    /// It has more, or may get more. These are of other runs.
    Except(BTreeSet<String>),
}

impl RunTasks {
    /// Narrows a request to a run, by default the last one.
    ///
    /// # Errors
    /// The job has no record of it.
    pub(super) fn select(
        job: &Service,
        number: Option<u64>,
        request: &mut wire::ServiceLogsRequest,
    ) -> anyhow::Result<RunTasks> {
        let name = &job.spec.name;
        let is_wanted = |record: &&RunRecord| number.is_none_or(|number| record.number == number);
        let record = job.runs.iter().rfind(is_wanted).with_context(|| {
            format!(
                "job {name} has no record of {}: \"weft job ls {name}\" lists its runs, and \"weft \
                 service logs {name}\" shows all output",
                number.map_or("any run".to_owned(), |number| format!("run {number}"))
            )
        })?;
        request.follow &= record.result == RunResult::Running;
        let knows_all = record.tasks.len() < RunRecord::MAX_TASKS && !request.follow;
        let margin = if knows_all { CLOCK_TOLERANCE } else { Duration::ZERO };
        request.since_ms = request.since_ms.max(record.started.before(margin).as_millis());
        if let Some(next) = job.runs.iter().find(|next| next.number > record.number) {
            let end = next.started.after(margin).as_millis();
            request.until_ms = if request.until_ms == 0 { end } else { request.until_ms.min(end) };
        }
        if knows_all {
            return Ok(RunTasks::Only(record.tasks.iter().map(ToString::to_string).collect()));
        }
        let others = job.runs.iter().filter(|other| other.number != record.number);
        let tasks = others.flat_map(|other| &other.tasks);
        Ok(RunTasks::Except(tasks.map(ToString::to_string).collect()))
    }

    /// Checks whether a line is of the run, or a note that concerns no task.
    pub(super) fn shows(&self, line: &wire::LogLine) -> bool {
        match self {
            RunTasks::Only(tasks) => line.task_id.is_empty() || tasks.contains(&line.task_id),
            RunTasks::Except(tasks) => !tasks.contains(&line.task_id),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_proto::fixture;
    use weft_proto::object::{JobRun, RunTrigger};

    const HOUR: i64 = 3_600_000;

    /// Returns which of the tasks 1 to 3 are shown. Run 1 had the first, and run 2 has the second.
    fn shown(number: Option<u64>, request: &mut wire::ServiceLogsRequest) -> Vec<u128> {
        let record = |number: u8, result| RunRecord {
            result,
            tasks: vec![fixture::task_id(number.into())],
            ..RunRecord::new(
                number.into(),
                RunTrigger::Schedule,
                Timestamp::from_millis(i64::from(number) * HOUR),
            )
        };
        let runs = vec![record(1, RunResult::Failed), record(2, RunResult::Running)];
        let job = Service { runs, ..fixture::service(1, 1) };
        let tasks = RunTasks::select(&job, number, request).unwrap();
        let line = |task| wire::LogLine {
            task_id: fixture::task_id(task).to_string(),
            ..wire::LogLine::default()
        };
        (1..=3).filter(|task| tasks.shows(&line(*task))).collect()
    }

    #[test]
    fn a_run_that_has_ended_has_only_its_own_lines_and_is_not_followed() {
        let mut request = wire::ServiceLogsRequest { follow: true, ..Default::default() };
        assert_eq!(shown(Some(1), &mut request), [1]);
        assert!(!request.follow && request.since_ms < HOUR && request.until_ms > 2 * HOUR);
    }

    #[test]
    fn a_job_that_has_not_run_says_when_it_will() {
        let now = Timestamp::from_millis(HOUR);
        let waiting = JobRun { closed: true, ..JobRun::new(0) };
        let mut job = Service { run: Some(waiting), ..fixture::service(1, 1) };
        job.spec.schedule = Some("30 4 * * *".parse().unwrap());
        let error = check_has_run(&job, now).unwrap_err().to_string();
        assert!(error.contains("first run is at 1970-01-01 04:30 UTC"), "{error}");
        job.run = Some(JobRun::new(1));
        check_has_run(&job, now).unwrap();
    }

    #[test]
    fn the_last_run_is_the_default_and_its_later_attempts_are_followed() {
        assert_eq!(shown(None, &mut wire::ServiceLogsRequest::default()), [2]);
        let mut request = wire::ServiceLogsRequest { follow: true, ..Default::default() };
        assert_eq!(shown(None, &mut request), [2, 3]);
    }
}
