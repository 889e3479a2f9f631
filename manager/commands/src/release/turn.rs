//! Takes the pending steps of a release whose turn has come.

use crate::release::pruning;
use crate::release::relations::{Relations, Turn};
use crate::release::round::{Round, Taken, skipped};
use weft_proto::object::StepState;

impl Round<'_> {
    /// Takes the steps whose turn has come, in their order, until the batch is full.
    pub(super) fn take_turns(&mut self) {
        self.removals = pruning::deferred(self.state, &self.release);
        let mut relations = None;
        let (mut refused, mut others_wait) = (None, false);
        for at in 0..self.release.steps().len() {
            let (release, now) = (&self.release, self.seen.now);
            let step = &release.steps()[at];
            if step.state != StepState::Pending || self.removals.contains(&at) {
                continue;
            }
            let relations =
                relations.get_or_insert_with(|| Relations::of(self.state, release, now));
            let taken = match relations.turn(&self.scratch, release, step) {
                Turn::Later => {
                    others_wait = true;
                    continue;
                }
                Turn::Now => self.take(step).or_else(|error| self.stage(step).ok_or(error)),
                Turn::Skip(because) => Ok(Taken::without_changes(skipped(step, &because))),
            };
            match taken {
                Ok(taken) if self.batch.precedes(&taken.changes) => return,
                Ok(taken) => self.record(at, taken),
                Err(error) => refused = refused.or(Some((at, error))),
            }
            if self.batch.is_full() {
                return;
            }
            relations.note(&self.scratch, &self.release, at);
        }
        // What follows depends on how these steps fare.
        if self.batch.has_changes() {
            return;
        }
        if !self.removals.is_empty() || pruning::has_begun(&self.release) {
            // Those that wait may depend on the refused one, which needs the removal.
            return self.prune(others_wait && refused.is_none());
        }
        // A later step may still free the port or the route that this one needs.
        if let Some((at, error)) = refused
            && self.release.steps().iter().all(|step| step.state != StepState::Applied)
        {
            self.refuse(at, &error);
        }
    }
}
