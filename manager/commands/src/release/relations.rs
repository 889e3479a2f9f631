//! Decides whether the turn of a pending step has come, without visiting all the others. Pure.

use crate::release::{judging, new_volumes, pacing, step_tasks, successors};
use std::collections::{BTreeMap, BTreeSet};
use weft_core::store::State;
use weft_core::volumes::quorum;
use weft_deploy::plan::written_data;
use weft_proto::Name;
use weft_proto::object::{ReleaseStep, StackRelease, StepGoal, StepState};
use weft_proto::spec::DataSource;
use weft_proto::time::Timestamp;

/// Whether the turn of a pending step has come.
pub(super) enum Turn {
    Now,
    Later,
    /// Never, because of this service.
    Skip(Name),
}

/// How a step depends on another one.
#[derive(Clone, Copy)]
struct Dependency {
    waits: bool,
    required: bool,
}

/// The steps that can hold back one that does not name them, by their positions. They are found once in
/// a round.
pub(super) struct Relations {
    now: Timestamp,
    /// The service whose failure ends the release.
    fatal_failure: Option<Name>,
    /// The members of quorums that have been updated, and are not back yet.
    absent: BTreeSet<usize>,
    /// The databases that have yet to be updated, or to start.
    databases: Vec<usize>,
    /// The steps that stop or remove a service, by the data that it writes.
    retiring: BTreeMap<DataSource, Vec<usize>>,
}

impl Relations {
    pub(super) fn of(state: &State, release: &StackRelease, now: Timestamp) -> Self {
        let mut relations = Relations {
            now,
            fatal_failure: fatal_failure(release),
            absent: BTreeSet::new(),
            databases: Vec::new(),
            retiring: BTreeMap::new(),
        };
        for (at, step) in release.steps().iter().enumerate() {
            if pacing::is_absent_member(state, release, step, now) {
                relations.absent.insert(at);
            }
            if matches!(step.goal, StepGoal::Stop | StepGoal::Remove) {
                for data in written_data(&step.spec) {
                    relations.retiring.entry(data).or_default().push(at);
                }
            } else if relations.is_under_way(state, step) && pacing::is_database(state, step) {
                relations.databases.push(at);
            }
        }
        relations
    }

    /// Notes what the step at a position has become in this round.
    pub(super) fn note(&mut self, state: &State, release: &StackRelease, at: usize) {
        let step = &release.steps()[at];
        if pacing::is_absent_member(state, release, step, self.now) {
            self.absent.insert(at);
        }
        if step.state == StepState::Failed && self.fatal_failure.is_none() {
            self.fatal_failure = fatal_failure(release);
        }
    }

    pub(super) fn turn(&self, state: &State, release: &StackRelease, step: &ReleaseStep) -> Turn {
        if step.goal == StepGoal::Leave {
            return Turn::Now;
        }
        let mut turn = match self.absent_peer(state, release, step) {
            Some(peer) if peer.state == StepState::Failed => {
                return Turn::Skip(peer.spec.name.clone());
            }
            Some(_) => Turn::Later,
            None => Turn::Now,
        };
        // Updating a stopped service starts nothing.
        if !stays_stopped(state, step) {
            for (at, dependency) in self.dependencies(state, release, step) {
                let other = &release.steps()[at];
                if dependency.required && is_missing(state, other, dependency) {
                    return Turn::Skip(other.spec.name.clone());
                }
                if self.waits_for(state, release, step, other, dependency) {
                    turn = Turn::Later;
                }
            }
            if self.waits_for_database(state, release, step) {
                turn = Turn::Later;
            }
            for other in new_volumes::awaited(state, release, step) {
                if other.state == StepState::Failed {
                    return Turn::Skip(other.spec.name.clone());
                }
                turn = Turn::Later;
            }
        }
        self.fatal_failure.clone().map_or(turn, Turn::Skip)
    }

    /// Returns a member of the step's quorum that the release has updated, and that is not back yet.
    fn absent_peer<'a>(
        &self,
        state: &State,
        release: &'a StackRelease,
        step: &ReleaseStep,
    ) -> Option<&'a ReleaseStep> {
        if self.absent.is_empty() || !pacing::stops_member(state, step) {
            return None;
        }
        let mut absent = self.absent.iter().map(|at| &release.steps()[*at]);
        absent.find(|other| quorum::are_peers(&step.spec, &other.spec))
    }

    /// Returns what a step depends on by position, whether the file says so or its data implies it.
    fn dependencies(
        &self,
        state: &State,
        release: &StackRelease,
        step: &ReleaseStep,
    ) -> BTreeMap<usize, Dependency> {
        let steps = release.steps();
        let mut found = BTreeMap::new();
        for declared in step.after.iter().filter(|it| it.service != step.spec.name) {
            let position = steps.position(&declared.service);
            if let Some(at) = position.filter(|at| steps[*at].goal == StepGoal::Deploy) {
                let dependency = Dependency { waits: declared.waits, required: declared.required };
                found.entry(at).or_insert(dependency);
            }
        }
        if !self.retiring.is_empty() {
            for data in successors::new_data(state, &release.stack, step) {
                let writers = self.retiring.get(&data).into_iter().flatten();
                found.extend(writers.map(|at| (*at, Dependency { waits: true, required: true })));
            }
        }
        found
    }

    /// Checks whether a step waits for one that it depends on.
    fn waits_for(
        &self,
        state: &State,
        release: &StackRelease,
        step: &ReleaseStep,
        other: &ReleaseStep,
        dependency: Dependency,
    ) -> bool {
        // A rollback does not wait for a sick service that it has not touched.
        let waits = dependency.waits && (other.has_acted() || !release.goes_back())
            || pacing::is_restarted(state, other)
            || other.has_acted() && step_tasks::logs_to(step, other);
        other.state == StepState::Pending || waits && self.is_under_way(state, other)
    }

    fn waits_for_database(
        &self,
        state: &State,
        release: &StackRelease,
        step: &ReleaseStep,
    ) -> bool {
        !self.databases.is_empty()
            && pacing::may_be_client(state, step)
            && self.databases.iter().any(|at| self.is_under_way(state, &release.steps()[*at]))
    }

    /// Checks whether a step has yet to be taken, or its service to start.
    fn is_under_way(&self, state: &State, step: &ReleaseStep) -> bool {
        step.is_open() || pacing::is_healthy_early(state, step, self.now)
    }
}

fn fatal_failure(release: &StackRelease) -> Option<Name> {
    judging::fatal_failure(release).map(|step| step.spec.name.clone())
}

/// Checks whether a step will not get `other`, which it depends on.
fn is_missing(state: &State, other: &ReleaseStep, dependency: Dependency) -> bool {
    match other.state {
        StepState::Skipped => true,
        StepState::Failed => dependency.waits,
        StepState::Ready => {
            dependency.waits && other.goal == StepGoal::Deploy && stays_stopped(state, other)
        }
        StepState::Pending | StepState::Applied => false,
    }
}

/// Checks whether the service of a step is stopped, and not by a release.
fn stays_stopped(state: &State, step: &ReleaseStep) -> bool {
    !step.stopped && state.service(step.id).is_some_and(|it| it.stopped)
}
