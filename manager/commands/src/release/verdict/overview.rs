//! Answers the questions about a release as a whole. Each takes a look at all steps, which may be
//! thousands, so it is answered once for all verdicts, and only if one of them asks.

use crate::release::members;
use std::cell::OnceCell;
use std::collections::BTreeSet;
use weft_core::orchestrator;
use weft_core::store::State;
use weft_proto::Name;
use weft_proto::object::{ReleaseStep, StackRelease, StepGoal, StepState};

/// A release in a state.
pub(in crate::release) struct Overview<'a> {
    pub(super) state: &'a State,
    pub(super) release: &'a StackRelease,
    changes_specs: OnceCell<bool>,
    is_reversible: OnceCell<bool>,
    dependencies: OnceCell<BTreeSet<Name>>,
    owners_of_pending: OnceCell<BTreeSet<Name>>,
}

impl<'a> Overview<'a> {
    pub(in crate::release) fn of(state: &'a State, release: &'a StackRelease) -> Self {
        Overview {
            state,
            release,
            changes_specs: OnceCell::new(),
            is_reversible: OnceCell::new(),
            dependencies: OnceCell::new(),
            owners_of_pending: OnceCell::new(),
        }
    }

    /// Checks whether any step is to change its service.
    pub(super) fn changes_specs(&self) -> bool {
        *self.changes_specs.get_or_init(|| self.release.steps().iter().any(members::changes_spec))
    }

    /// Checks whether another step waits until a service works.
    pub(super) fn is_dependency(&self, service: &Name) -> bool {
        let dependencies = self.dependencies.get_or_init(|| {
            let all = self.release.steps().iter().flat_map(|step| &step.after);
            all.filter(|it| it.waits).map(|it| it.service.clone()).collect()
        });
        dependencies.contains(service)
    }

    /// Checks whether the release has yet to write a service that uses the network of `owner`.
    pub(super) fn has_pending_joiner(&self, owner: &Name) -> bool {
        let owners = self.owners_of_pending.get_or_init(|| {
            let steps = self.release.steps().iter();
            steps
                .filter(|step| step.goal == StepGoal::Deploy && step.state == StepState::Pending)
                .filter_map(|step| step.spec.task.options.network_owner.as_ref())
                .map(|owner| owner.service.clone())
                .collect()
        });
        owners.contains(owner)
    }

    /// Checks whether a failure would undo all that a deployment does, however far it has come.
    pub(super) fn is_reversible(&self) -> bool {
        *self.is_reversible.get_or_init(|| {
            let steps = self.release.steps().iter();
            let mut changes = steps.filter(|it| it.has_acted() || members::changes_spec(it));
            changes.all(|step| can_be_undone(self.state, step))
        })
    }
}

fn can_be_undone(state: &State, step: &ReleaseStep) -> bool {
    let keeps_no_data = || {
        state.service(step.id).is_some_and(|it| {
            step.before.as_ref().is_some_and(|old| old.task.mounts == step.spec.task.mounts)
                && orchestrator::exclusive_data_of_service(state, it).is_none()
        })
    };
    step.rolls_back && !step.runs_once() && !step.unproven_before && keeps_no_data()
}
