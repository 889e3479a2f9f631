//! Decides the next transaction of a stack's releases. Each writes at most one service, together
//! with the release, so a new leader continues exactly where the old one stopped.

use crate::image::registry_login::NewId;
use crate::release::error::ReleaseError;
use crate::release::judging::Judgment;
use crate::release::round::Round;
use crate::release::verdict::Observed;
use crate::release::{conclusion, probes, start, traffic};
use weft_core::store::State;
use weft_core::transaction::Decision;
use weft_proto::Name;
use weft_proto::command::Change;
use weft_proto::object::{ReleaseState, StackRelease};

/// Returns the next transaction; none if the releases can only wait. The outcome is whether it takes
/// a step in the name of the release's author.
pub(crate) fn advance(
    state: &State,
    stack: &Name,
    seen: &Observed,
    new_id: NewId<'_>,
) -> Decision<bool> {
    let open = state.open_releases(stack.as_str());
    let Some((old, waiting)) = open.split_first() else {
        return Decision { changes: Vec::new(), outcome: false };
    };
    let next = waiting.iter().find(|it| it.closing.is_none()).map(|it| &***it);
    let mut round =
        Round { state, seen, new_id, next, release: StackRelease::clone(old), took_step: false };
    let mut changes = round.run().unwrap_or_default();
    if round.release != ***old || !changes.is_empty() {
        changes.push(Change::update(round.release));
    }
    Decision { changes, outcome: round.took_step }
}

impl Round<'_> {
    /// Updates the release, and returns the changes of a service.
    fn run(&mut self) -> Option<Vec<Change>> {
        if let Some(end) = self.release.closing {
            return self.close(end);
        }
        if !self.release.started {
            let started = start::started(self.state, &self.release);
            if !start::fits(&started) {
                self.release.reason = ReleaseError::TooLarge(started.stack).to_string();
                return self.close(ReleaseState::Paused);
            }
            self.release = started;
            // The routers have not been asked about its routes yet.
            if probes::routed(self.state, &self.release).next().is_some() {
                return None;
            }
        }
        if !traffic::measure(self.state, &mut self.release, &self.seen.traffic) {
            return None;
        }
        let before = self.release.clone();
        let verdicts = match self.judge() {
            Judgment::Verdicts(verdicts) => verdicts,
            Judgment::Pause(pause) => return Some(vec![*pause]),
        };
        if let Some(next) = self.next.filter(|next| self.gives_way(next, &verdicts)) {
            self.release.reason = conclusion::superseded_by(next);
            return self.close(ReleaseState::Superseded);
        }
        if let Some(changes) = self.take_turns() {
            return Some(changes);
        }
        // Steps that have just changed are judged in the next round.
        if self.release == before { self.conclude(&verdicts) } else { None }
    }
}
