//! Decides when the next run of a scheduled job (cron) starts.

use weft_proto::object::JobRun;
use weft_proto::spec::Schedule;
use weft_proto::time::Timestamp;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Tick {
    /// At a later time.
    At(Timestamp),
    /// The next run starts now. One run covers all that were missed.
    Begin,
    /// It is due while the current run is still active, and is skipped.
    Skip,
    /// The schedule has no next time.
    Never,
}

/// Evaluates the schedule at `now`; `over`: the current run has ended.
pub(super) fn tick(schedule: &Schedule, run: JobRun, over: bool, now: Timestamp) -> Tick {
    let last = [Some(run.started), run.skipped, run.scheduled];
    let last = last.into_iter().flatten().max().unwrap_or(run.started);
    match schedule.next_after(last) {
        None => Tick::Never,
        Some(at) if at > now => Tick::At(at),
        Some(_) if over => Tick::Begin,
        Some(_) => Tick::Skip,
    }
}
