//! Decides the next transaction of a stack's releases. Each writes services together with their
//! steps, so a new leader continues exactly where the old one stopped.

use crate::image::registry_login::NewId;
use crate::release::batch::Batch;
use crate::release::error::ReleaseError;
use crate::release::round::Round;
use crate::release::verdict::Observed;
use crate::release::{conclusion, meanwhile, probes, start, traffic};
use std::collections::BTreeSet;
use weft_core::store::{State, release_update};
use weft_core::transaction::Decision;
use weft_proto::Name;
use weft_proto::object::{ReleaseState, StackRelease};

/// Returns the next transaction; none if the releases can only wait. The outcome is whether it takes
/// a step in the name of the release's author.
pub(crate) fn advance(
    state: &State,
    stack: &Name,
    max_services: usize,
    seen: &Observed,
    new_id: NewId<'_>,
) -> Decision<bool> {
    let open = state.open_releases(stack.as_str());
    let Some((old, waiting)) = open.split_first() else {
        return Decision { changes: Vec::new(), outcome: false };
    };
    let next = waiting.iter().find(|it| it.closing.is_none()).map(|it| &***it);
    let mut round = Round {
        state,
        scratch: state.scratch(),
        seen,
        new_id,
        release: StackRelease::clone(old),
        next,
        batch: Batch::new(state.revision(), max_services),
        removals: BTreeSet::new(),
        took_step: false,
    };
    round.run();
    let mut changes = round.batch.into_changes();
    if round.release != ***old || !changes.is_empty() {
        changes.push(release_update(state, round.release));
    }
    Decision { changes, outcome: round.took_step }
}

impl Round<'_> {
    /// Updates the release, and fills the batch.
    fn run(&mut self) {
        if let Some(end) = self.release.closing {
            return self.close(end);
        }
        if !self.release.started {
            let mut started = start::started(self.state, &self.release);
            meanwhile::check_queue(self.state, &self.release, &mut started);
            if !start::fits(self.state, &started) {
                self.release.reason = ReleaseError::TooLarge(started.stack).to_string();
                return self.close(ReleaseState::Paused);
            }
            self.release = started;
            // The routers have not been asked about its routes yet.
            if probes::routed(self.state, &self.release).next().is_some() {
                return;
            }
        }
        if !traffic::measure(self.state, &mut self.release, &self.seen.traffic) {
            return;
        }
        let before = self.release.clone();
        let Some(verdicts) = self.judge() else { return };
        if let Some(next) = self.next.filter(|next| self.gives_way(next, &verdicts)) {
            self.release.reason = conclusion::superseded_by(next);
            return self.close(ReleaseState::Superseded);
        }
        self.take_turns();
        // Steps that have just changed are judged in the next round.
        if !self.batch.has_changes() && self.release == before {
            self.conclude(&verdicts);
        }
    }
}
