//! Records the runs of a scheduled job with their results, while their tasks still show them.

use crate::orchestrator::job_slots::{all_ended, is_done, is_of, last_attempt, slots_of};
use crate::orchestrator::slot_tasks::Slot;
use crate::store::State;
use weft_proto::object::{JobRun, RunRecord, RunResult, RunTrigger, Service, Task};
use weft_proto::time::Timestamp;

/// Length of a reason, in characters. Every write of the job repeats those of all its runs.
const MAX_REASON: usize = 200;

/// Adds the record of a run that starts now, and forgets the oldest ones.
pub(super) fn open(
    records: &mut Vec<RunRecord>,
    state: &State,
    job: &Service,
    run: JobRun,
    trigger: RunTrigger,
) {
    if job.spec.schedule.is_some() && state.is_finalized() {
        records.push(RunRecord::new(run.iteration, trigger, run.started));
        records.drain(..records.len().saturating_sub(RunRecord::KEPT));
    }
}

/// Returns the record of a job's current run.
pub(super) fn current(records: &mut [RunRecord], run: JobRun) -> Option<&mut RunRecord> {
    records.last_mut().filter(|record| record.number == run.iteration)
}

/// Returns the records of a job, with what its tasks have done since they were written.
pub(super) fn updated(state: &State, job: &Service, now: Timestamp) -> Vec<RunRecord> {
    let mut records = job.runs.clone();
    for record in &mut records {
        update(record, state, job, now);
    }
    records
}

fn update(record: &mut RunRecord, state: &State, job: &Service, now: Timestamp) {
    let same_run = job.run.filter(|run| run.iteration == record.number);
    let may_go_on = same_run.is_some_and(|run| !run.closed) && !job.stopped;
    let is_open =
        record.result == RunResult::Running || record.result == RunResult::Incomplete && may_go_on;
    if !is_open {
        return;
    }
    let run = JobRun { started: record.started, ..JobRun::new(record.number) };
    let slots = slots_of(state, job, run);
    note_tasks(record, &slots, run);
    let tasks = || slots.iter().flat_map(|slot| tasks_of(slot, run));
    let is_at_work = if may_go_on {
        !all_ended(state, job, &slots, run)
    } else {
        // A closed run starts no tasks, but lets those finish that it has.
        same_run.is_some() && !job.stopped && tasks().any(Task::is_wanted)
    };
    let unfinished = || slots.iter().filter(|slot| !is_done(&slot.history, run));
    let failed = unfinished().find_map(|slot| last_attempt(job, &slot.history, run));
    let missing = unfinished().count();
    (record.result, record.exit_code, record.reason) = if is_at_work {
        (RunResult::Running, None, String::new())
    } else if let Some(task) = failed {
        let reason = task.status.error.chars().take(MAX_REASON).collect();
        (RunResult::Failed, task.status.exit_code, reason)
    } else if slots.is_empty() {
        (RunResult::Incomplete, None, "it has no replicas, or no node suits it".to_owned())
    } else if missing == 0 {
        (RunResult::Succeeded, Some(0), String::new())
    } else if may_go_on {
        (RunResult::Incomplete, None, format!("nodes were away: {missing} of {}", slots.len()))
    } else if same_run.is_some() {
        (RunResult::Stopped, None, "the job was stopped".to_owned())
    } else {
        (RunResult::Stopped, None, "another run took its place".to_owned())
    };
    let exits = tasks().filter(|task| task.status.state.is_terminal()).map(|task| task.status.at);
    record.ended = match record.result {
        RunResult::Running => None,
        RunResult::Stopped | RunResult::TimedOut => Some(now),
        RunResult::Succeeded | RunResult::Failed | RunResult::Incomplete => {
            Some(exits.fold(record.started, Timestamp::max))
        }
    };
}

/// Adds to what the record knows, since the oldest tasks of a long run may have been deleted.
fn note_tasks(record: &mut RunRecord, slots: &[Slot], run: JobRun) {
    for slot in slots {
        let attempts = u32::try_from(tasks_of(slot, run).count()).unwrap_or(u32::MAX);
        record.attempts = record.attempts.max(attempts);
        for task in tasks_of(slot, run) {
            if record.tasks.len() < RunRecord::MAX_TASKS && !record.tasks.contains(&task.id) {
                record.tasks.push(task.id);
            }
        }
    }
}

fn tasks_of(slot: &Slot, run: JobRun) -> impl Iterator<Item = &Task> {
    slot.history.tasks.iter().map(|task| &**task).filter(move |task| is_of(task, run))
}
