//! Decides whose turn has come among the pending steps of a release, and takes those steps.

use crate::release::history::fail;
use crate::release::round::{Round, skipped};
use crate::release::{judging, new_volumes, pacing, pruning, start, step_tasks};
use weft_core::store::State;
use weft_core::transaction::Decision;
use weft_proto::Name;
use weft_proto::command::Change;
use weft_proto::object::{ReleaseStep, StepDependency, StepGoal, StepState};

/// Whether the turn of a pending step has come.
enum Turn {
    Now,
    Later,
    /// Never, because of this service.
    Skip(Name),
}

/// What another step means for a pending one, as things stand.
enum Relation {
    /// Nothing, or nothing any more.
    Unrelated,
    /// The pending one waits for it.
    ComesFirst,
    /// The pending one requires it, and will not get it.
    Missing,
}

impl Round<'_> {
    /// Takes the steps whose turn has come, up to the first that changes something.
    pub(super) fn take_turns(&mut self) -> Option<Vec<Change>> {
        let (mut refused, mut others_wait) = (None, false);
        for at in 0..self.release.steps().len() {
            let step = &self.release.steps()[at];
            if step.state != StepState::Pending
                || pruning::is_deferred(self.state, &self.release, step)
            {
                continue;
            }
            let taken = match self.turn(step) {
                Turn::Later => {
                    others_wait = true;
                    continue;
                }
                Turn::Now => self.take(step).or_else(|error| self.stage(step).ok_or(error)),
                Turn::Skip(because) => {
                    Ok(Decision { changes: Vec::new(), outcome: skipped(step, &because) })
                }
            };
            match taken {
                Ok(Decision { changes, outcome }) => {
                    self.release.steps_mut().set(at, outcome);
                    if !changes.is_empty() {
                        self.took_step = true;
                        return Some(changes);
                    }
                }
                Err(error) => refused = refused.or(Some((at, error))),
            }
        }
        if pruning::next(self.state, &self.release).is_some() || pruning::has_begun(&self.release) {
            // Those that wait may depend on the refused one, which needs the removal.
            return self.prune(others_wait && refused.is_none());
        }
        // A later step may still free the port or the route that this one needs.
        let steps = self.release.steps_mut();
        if let Some((at, error)) = refused
            && steps.iter().all(|step| step.state != StepState::Applied)
        {
            steps.update(at, |step| fail(step, &error.to_string()));
        }
        None
    }

    fn turn(&self, step: &ReleaseStep) -> Turn {
        let (state, release) = (self.state, &self.release);
        if step.goal == StepGoal::Leave {
            return Turn::Now;
        }
        let mut turn = match pacing::absent_peer(state, release, step, self.seen.now) {
            Some(peer) if peer.state == StepState::Failed => {
                return Turn::Skip(peer.spec.name.clone());
            }
            Some(_) => Turn::Later,
            None => Turn::Now,
        };
        // Updating a stopped service starts nothing.
        if !stays_stopped(state, step) {
            for other in release.steps().iter().filter(|it| it.spec.name != step.spec.name) {
                match self.relation(step, other) {
                    Relation::Unrelated => {}
                    Relation::ComesFirst => turn = Turn::Later,
                    Relation::Missing => return Turn::Skip(other.spec.name.clone()),
                }
            }
            for other in new_volumes::awaited(state, release, step) {
                if other.state == StepState::Failed {
                    return Turn::Skip(other.spec.name.clone());
                }
                turn = Turn::Later;
            }
        }
        judging::fatal_failure(release).map_or(turn, |failed| Turn::Skip(failed.spec.name.clone()))
    }

    /// Returns what `other` means for a pending step.
    fn relation(&self, step: &ReleaseStep, other: &ReleaseStep) -> Relation {
        let state = self.state;
        let Some(dependency) = self.dependency(step, other) else { return Relation::Unrelated };
        let is_missing = match other.state {
            StepState::Skipped => true,
            StepState::Failed => dependency.waits,
            StepState::Ready => {
                dependency.waits && other.goal == StepGoal::Deploy && stays_stopped(state, other)
            }
            StepState::Pending | StepState::Applied => false,
        };
        if is_missing && dependency.required {
            return Relation::Missing;
        }
        // A rollback does not wait for a sick service that it has not touched.
        let waits = dependency.waits && (other.has_acted() || !self.release.goes_back())
            || pacing::is_restarted(state, other)
            || other.has_acted() && step_tasks::logs_to(step, other);
        let is_starting = || {
            other.state == StepState::Applied
                || pacing::is_healthy_early(state, other, self.seen.now)
        };
        if other.state == StepState::Pending || waits && is_starting() {
            Relation::ComesFirst
        } else {
            Relation::Unrelated
        }
    }

    /// Returns how a step depends on `other`, whether the file says so or their data implies it.
    fn dependency(&self, step: &ReleaseStep, other: &ReleaseStep) -> Option<StepDependency> {
        let service = &other.spec.name;
        match other.goal {
            StepGoal::Leave => None,
            StepGoal::Stop | StepGoal::Remove => {
                let takes_its_data = start::succeeds(self.state, &self.release, step, &other.spec);
                takes_its_data.then(|| StepDependency {
                    service: service.clone(),
                    waits: true,
                    required: true,
                })
            }
            StepGoal::Deploy => match step.after.iter().find(|it| it.service == *service) {
                Some(declared) => Some(declared.clone()),
                None if pacing::is_database_of(self.state, other, step) => {
                    Some(StepDependency { service: service.clone(), waits: false, required: false })
                }
                None => None,
            },
        }
    }
}

/// Checks whether the service of a step is stopped, and not by a release.
fn stays_stopped(state: &State, step: &ReleaseStep) -> bool {
    !step.stopped && state.service(step.id).is_some_and(|it| it.stopped)
}
