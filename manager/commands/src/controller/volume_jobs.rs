//! Starts the volume jobs that are due, and advances all of them.

use super::{Audit, Controller, Observations, Round, Transaction};
use std::time::Duration;
use weft_core::store::State;
use weft_core::volume_jobs;
use weft_proto::command::Change;
use weft_proto::object::{JobPhase, Object};

/// Interval at which schedules and timeouts are checked.
const TICK: Duration = Duration::from_secs(1);
/// Finding the copies of a volume takes a look at all nodes. For so many of them, the interval grows
/// by one tick, and rounds are slow.
const MANY_NODES: usize = 500;
/// Shortest pause between two rounds, so that a busy cluster is not searched for every change.
const MIN_PAUSE: Duration = Duration::from_millis(20);

#[derive(Default)]
pub(super) struct VolumeJobs {
    next_tick: Duration,
}

impl Controller for VolumeJobs {
    fn name(&self) -> &'static str {
        "volume-jobs"
    }

    fn round(&mut self, state: &State, seen: &dyn Observations) -> Round {
        let is_tick = seen.elapsed() >= self.next_tick;
        if is_tick {
            let ticks = u32::try_from(1 + state.count_nodes() / MANY_NODES).unwrap_or(1);
            self.next_tick = seen.elapsed() + TICK * ticks;
        }
        let until_tick = self.next_tick.saturating_sub(seen.elapsed());
        let furthest = state.open_jobs().filter(|job| job.is_active()).map(|job| job.phase).max();
        let mut round = match furthest {
            Some(_) => Round::on_change(MIN_PAUSE, until_tick),
            None => Round::after(until_tick),
        };
        // Tasks wait for the phases after the copy to end.
        if is_tick || furthest > Some(JobPhase::Copying) {
            for changes in volume_jobs::round(state, seen.now(), is_tick, &mut || seen.bits()) {
                let audit = changes.iter().find_map(|change| audit(state, change));
                round.transactions.push(Transaction { changes, audit });
            }
        }
        round
    }

    fn is_slow(&self, state: &State, _: &dyn Observations) -> bool {
        state.count_nodes() >= MANY_NODES
    }
}

/// A new job that runs commands puts them into the audit log.
fn audit(state: &State, change: &Change) -> Option<Audit> {
    let Change::Put { object: Object::VolumeJob(job), .. } = change else { return None };
    let dumps = volume_jobs::audited_dumps(state, job);
    if state.volume_job(job.id).is_some() || dumps.is_empty() {
        return None;
    }
    let summary = Some(format!("started the {}{dumps}", job.describe()));
    Some(Audit { identity: "schedule".to_owned(), call: "Control/StartVolumeJob", summary })
}
