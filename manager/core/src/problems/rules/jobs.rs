//! Finds the jobs that fail, cannot start, or do not end in time.

use crate::orchestrator;
use crate::problems::Problem;
use crate::problems::rules::replicas::{is_starting, replicas};
use crate::store::State;
use weft_proto::object::{RunResult, RunTrigger, Service, Task};
use weft_proto::task_state::TaskState;
use weft_proto::time::Timestamp;

pub(super) fn problem(state: &State, job: &Service, now: Timestamp) -> Option<Problem> {
    let run = job.run?;
    let count = orchestrator::count(state, job);
    if count.completed >= count.wanted {
        return None;
    }
    let name = &job.spec.name;
    let problem = |what: &str, task: &Task| {
        Problem::of_service("service", job, &format!("Job {name} {what}")).shown_by(Some(task))
    };
    // Its tasks were stopped, so only its record shows that it has failed.
    let is_verdict = |result| !matches!(result, RunResult::Running | RunResult::Stopped);
    let verdict = job.runs.iter().rfind(|record| is_verdict(record.result));
    if let Some(record) = verdict.filter(|record| record.result == RunResult::TimedOut) {
        let (number, began) = (record.number, record.started.rfc3339());
        let title = format!("Job {name} has exceeded its time limit");
        let timed_out = Problem::of_service("service", job, &title)
            .because([format!("Its run of {began} was stopped: {}.", record.reason)])
            .remedy(
                "Its output may say why. If it needs longer, raise its time limit.",
                &logs_command(job, number),
            );
        return Some(timed_out);
    }
    let replicas = replicas(state, job);
    // The next scheduled run does not end the problem by starting, only by succeeding.
    let first_run = run.iteration.saturating_sub(job.spec.schedule.is_some().into());
    let outcomes = replicas.values().filter_map(|replica| replica.exited.last());
    let failed = outcomes.filter(|task| task.has_failed() && task.iteration >= first_run);
    if let Some(task) = failed.max_by_key(|task| task.status.at) {
        let logs = logs_command(job, task.iteration);
        return Some(problem("is failing", task).remedy("Its output may say why.", &logs));
    }
    let wanted = || replicas.values().flat_map(|replica| &replica.wanted);
    let is_stuck =
        |task: &Task| task.status.state != TaskState::Running && !is_starting(task, false, now);
    // While some run, the others may just wait for their room.
    if let Some(task) = wanted().find(|task| count.running == 0 && is_stuck(task)) {
        let command = format!("weft service ps {name}");
        return Some(problem("cannot start", task).remedy("Provide what it waits for.", &command));
    }
    // A user may have started the run just before a scheduled time.
    let schedule = job.spec.schedule.as_ref().filter(|_| run.skipped.is_some())?;
    let next = schedule.next_after(run.started)?;
    let record = job.runs.last().filter(|record| record.number == run.iteration);
    let is_late = record.is_some_and(|record| record.trigger == RunTrigger::Schedule)
        || now.since(run.started) >= schedule.next_after(next)?.since(next);
    let task = wanted().next().filter(|_| is_late)?;
    let began = run.started.rfc3339();
    let logs = logs_command(job, run.iteration);
    let overdue = problem("has not finished in time", task)
        .because([format!("Its run of {began} has not ended, so scheduled runs are skipped.")])
        .remedy("If it hangs, stop and start it. If it needs longer, change its schedule.", &logs);
    Some(overdue)
}

/// Returns the command that shows the output of a run. Only a recorded one can be singled out.
fn logs_command(job: &Service, number: u64) -> String {
    let name = &job.spec.name;
    if job.runs.iter().any(|record| record.number == number) {
        format!("weft job logs {name} {number}")
    } else {
        format!("weft service logs {name}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture;
    use weft_proto::object::RunRecord;

    #[test]
    fn the_remedy_shows_the_log_of_one_run_if_that_is_recorded() {
        let runs = vec![RunRecord::new(4, RunTrigger::Schedule, Timestamp::from_millis(1))];
        let job = Service { runs, ..fixture::service(1, 1) };
        assert_eq!(logs_command(&job, 4), "weft job logs svc1 4");
        assert_eq!(logs_command(&job, 3), "weft service logs svc1");
    }
}
