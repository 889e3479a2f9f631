//! Finds the steps that take over the data of another service, as a renamed one does. Pure.

use crate::release::members;
use std::collections::{BTreeMap, BTreeSet};
use weft_core::store::State;
use weft_deploy::plan::{newly_written_data, written_data};
use weft_proto::Name;
use weft_proto::object::{ReleaseStep, StepGoal, Steps};
use weft_proto::spec::{DataSource, ServiceSpec};

/// Knows for all data the first of some steps that starts writing to it.
pub(super) struct Successors<'a> {
    steps: &'a Steps,
    positions: BTreeMap<DataSource, usize>,
}

impl<'a> Successors<'a> {
    pub(super) fn among(state: &State, stack: &Name, steps: &'a Steps) -> Self {
        let mut positions = BTreeMap::new();
        for (at, step) in steps.iter().enumerate() {
            for data in new_data(state, stack, step) {
                positions.entry(data).or_insert(at);
            }
        }
        Successors { steps, positions }
    }

    /// Returns the first step that starts writing to the data of a spec.
    pub(super) fn of(&self, writer: &ServiceSpec) -> Option<&'a ReleaseStep> {
        let (steps, written) = (self.steps, written_data(writer));
        let first = written.iter().filter_map(|data| self.positions.get(data)).min()?;
        Some(&steps[*first])
    }
}

/// Returns the data that a step starts writing to.
pub(super) fn new_data(state: &State, stack: &Name, step: &ReleaseStep) -> BTreeSet<DataSource> {
    if step.goal != StepGoal::Deploy || step.spec.task.mounts.is_empty() {
        return BTreeSet::new();
    }
    let old = members::named(state, stack, &step.spec.name).filter(|old| !old.stopped);
    newly_written_data(old.map(|old| &old.spec), &step.spec)
}
