//! Holds the steps of a release, which may be thousands, so that its versions share most of them.

use crate::name::Name;
use crate::object::ReleaseStep;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Index;
use std::sync::Arc;
use std::{fmt, slice};

/// The steps of a release, in their order.
///
/// Each transaction copies a release, changes a few steps and compares the result with the original.
/// A copy therefore shares every step until that step changes, and shared steps are compared by
/// their address. There is no `iter_mut`, because it would have to copy them all. Questions about
/// all steps are asked once for each of them, so their answers are kept up to date here.
#[derive(Clone, Default)]
pub struct Steps {
    steps: Arc<Vec<Arc<ReleaseStep>>>,
    /// The position of the first step for each service.
    positions: Arc<BTreeMap<Name, usize>>,
    /// The services that steps depend on.
    dependencies: Arc<BTreeSet<Name>>,
    /// The number of steps that [remount](ReleaseStep::remounts).
    remounting: usize,
    /// The number of steps that are [one-way](ReleaseStep::is_one_way).
    one_way: usize,
}

impl Steps {
    /// Returns the number of steps.
    pub fn len(&self) -> usize {
        self.steps.len()
    }

    /// Checks whether there are no steps.
    pub fn is_empty(&self) -> bool {
        self.steps.is_empty()
    }

    /// Returns the steps in their order.
    pub fn iter(&self) -> StepsIter<'_> {
        StepsIter(self.steps.iter())
    }

    /// Returns the position of the first step for a service.
    pub fn position(&self, service: &Name) -> Option<usize> {
        self.positions.get(service).copied()
    }

    /// Returns the first step for a service.
    pub fn named(&self, service: &Name) -> Option<&ReleaseStep> {
        self.position(service).map(|at| &self[at])
    }

    /// Checks whether a step depends on a service.
    pub fn has_dependents(&self, service: &Name) -> bool {
        self.dependencies.contains(service)
    }

    /// Checks whether any step [remounts](ReleaseStep::remounts).
    pub fn any_remounts(&self) -> bool {
        self.remounting > 0
    }

    /// Checks whether any step is [one-way](ReleaseStep::is_one_way).
    pub fn any_is_one_way(&self) -> bool {
        self.one_way > 0
    }

    /// Adds a step at the end.
    pub fn push(&mut self, step: ReleaseStep) {
        self.push_shared(Arc::new(step));
    }

    fn push_shared(&mut self, step: Arc<ReleaseStep>) {
        let at = self.len();
        Arc::make_mut(&mut self.positions).entry(step.spec.name.clone()).or_insert(at);
        for dependency in &step.after {
            Arc::make_mut(&mut self.dependencies).insert(dependency.service.clone());
        }
        self.remounting += usize::from(step.remounts());
        self.one_way += usize::from(step.is_one_way());
        Arc::make_mut(&mut self.steps).push(step);
    }

    /// Replaces the step at a position. If the two are equal, the old one stays shared.
    ///
    /// # Panics
    ///
    /// If there is no step at that position.
    pub fn set(&mut self, at: usize, step: ReleaseStep) {
        if self[at] == step {
            return;
        }
        let old = std::mem::replace(&mut Arc::make_mut(&mut self.steps)[at], Arc::new(step));
        let new = Arc::clone(&self.steps[at]);
        if old.spec.name == new.spec.name && old.after == new.after {
            self.remounting += usize::from(new.remounts());
            self.remounting -= usize::from(old.remounts());
            self.one_way += usize::from(new.is_one_way());
            self.one_way -= usize::from(old.is_one_way());
        } else {
            let steps = std::mem::take(self).steps;
            steps.iter().for_each(|step| self.push_shared(Arc::clone(step)));
        }
    }

    /// Lets `change` work on a copy of the step at a position, [sets](Steps::set) that, and returns
    /// the result of `change`.
    ///
    /// # Panics
    ///
    /// If there is no step at that position.
    pub fn update<T>(&mut self, at: usize, change: impl FnOnce(&mut ReleaseStep) -> T) -> T {
        let mut step = self[at].clone();
        let result = change(&mut step);
        self.set(at, step);
        result
    }

    /// [Updates](Steps::update) each step in turn. Those that do not change stay shared.
    pub fn update_all(&mut self, mut change: impl FnMut(&mut ReleaseStep)) {
        for at in 0..self.len() {
            self.update(at, &mut change);
        }
    }

    /// Lists the steps that differ from those of `old`, with their positions. Returns `None` unless
    /// both have the same services in the same order.
    pub fn changed_since(&self, old: &Steps) -> Option<Vec<(usize, &ReleaseStep)>> {
        if self.len() != old.len() {
            return None;
        }
        let mut changed = Vec::new();
        for (at, (new, old)) in self.steps.iter().zip(old.steps.iter()).enumerate() {
            if is_same(new, old) {
                continue;
            }
            if new.spec.name != old.spec.name {
                return None;
            }
            changed.push((at, &**new));
        }
        Some(changed)
    }
}

fn is_same(one: &Arc<ReleaseStep>, other: &Arc<ReleaseStep>) -> bool {
    Arc::ptr_eq(one, other) || one == other
}

impl PartialEq for Steps {
    fn eq(&self, other: &Self) -> bool {
        if Arc::ptr_eq(&self.steps, &other.steps) {
            return true;
        }
        let mut pairs = self.steps.iter().zip(other.steps.iter());
        self.len() == other.len() && pairs.all(|(one, other)| is_same(one, other))
    }
}

impl Eq for Steps {}

impl fmt::Debug for Steps {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self).finish()
    }
}

impl Index<usize> for Steps {
    type Output = ReleaseStep;

    fn index(&self, at: usize) -> &ReleaseStep {
        &self.steps[at]
    }
}

impl FromIterator<ReleaseStep> for Steps {
    fn from_iter<I: IntoIterator<Item = ReleaseStep>>(iter: I) -> Self {
        let mut steps = Steps::default();
        for step in iter {
            steps.push(step);
        }
        steps
    }
}

impl<'a> IntoIterator for &'a Steps {
    type Item = &'a ReleaseStep;
    type IntoIter = StepsIter<'a>;

    fn into_iter(self) -> StepsIter<'a> {
        self.iter()
    }
}

/// The iterator of [`Steps::iter`].
#[derive(Clone, Debug)]
pub struct StepsIter<'a>(slice::Iter<'a, Arc<ReleaseStep>>);

impl<'a> Iterator for StepsIter<'a> {
    type Item = &'a ReleaseStep;

    fn next(&mut self) -> Option<&'a ReleaseStep> {
        self.0.next().map(|step| &**step)
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        self.0.size_hint()
    }
}

impl DoubleEndedIterator for StepsIter<'_> {
    fn next_back(&mut self) -> Option<Self::Item> {
        self.0.next_back().map(|step| &**step)
    }
}

impl ExactSizeIterator for StepsIter<'_> {}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture;
    use crate::object::{StepAction, StepDependency, StepGoal, StepState};
    use crate::spec::{Mount, MountSource, VolumeSource};

    fn step(n: u8) -> ReleaseStep {
        let service = fixture::service(n, 1);
        ReleaseStep::new(StepGoal::Deploy, service.id, service.spec)
    }

    fn steps(numbers: &[u8]) -> Steps {
        numbers.iter().copied().map(step).collect()
    }

    #[test]
    fn a_copy_shares_the_index_and_the_steps_that_have_not_changed() {
        let old = steps(&[1, 2, 3]);
        let mut new = old.clone();
        new.set(0, step(1));
        new.update_all(|step| step.state = StepState::Pending);
        assert!(Arc::ptr_eq(&new.steps, &old.steps));

        new.update(1, |step| step.state = StepState::Ready);
        let shared = [0, 1, 2].map(|at| Arc::ptr_eq(&new.steps[at], &old.steps[at]));
        assert_eq!(shared, [true, false, true]);
        assert!(Arc::ptr_eq(&new.positions, &old.positions));
        assert_ne!(new, old);
        assert_eq!(old, steps(&[1, 2, 3]));
    }

    #[test]
    fn changes_are_listed_only_between_steps_of_the_same_services() {
        let old = steps(&[1, 2, 3]);
        let mut new = steps(&[1, 2, 3]);
        assert_eq!(new.changed_since(&old), Some(Vec::new()));
        new.update(2, |step| step.state = StepState::Ready);
        assert_eq!(new.changed_since(&old), Some(vec![(2, &new[2])]));
        for other in [steps(&[1, 2]), steps(&[1, 3, 2]), steps(&[1, 2, 3, 4])] {
            assert_eq!(other.changed_since(&old), None);
            assert_ne!(other, old);
        }
    }

    #[test]
    fn the_answers_about_all_steps_follow_each_change() {
        let first = step(1).spec.name;
        let answers =
            |it: &Steps| [it.has_dependents(&first), it.any_remounts(), it.any_is_one_way()];
        let mut all = steps(&[1, 2]);
        assert_eq!(answers(&all), [false; 3]);
        all.update(0, |step| {
            let source = MountSource::Volume(VolumeSource::default());
            step.before = Some(step.spec.clone());
            step.spec.task.mounts =
                vec![Mount { target: "/data".into(), read_only: false, source }];
            (step.action, step.unproven_before) = (StepAction::Update, true);
        });
        assert_eq!(answers(&all), [false, true, true]);
        let dependency = StepDependency { service: first.clone(), waits: true, required: true };
        all.update(1, |step| step.after = vec![dependency]);
        assert_eq!(answers(&all), [true; 3]);
        all.set(0, step(1));
        assert_eq!(answers(&all), [true, false, false]);
        all.set(1, step(2));
        assert_eq!(answers(&all), [false; 3]);
    }

    #[test]
    fn a_name_finds_its_first_step_also_after_one_was_replaced() {
        let positions = |steps: &Steps| [1, 2, 3].map(|n| steps.position(&step(n).spec.name));
        let old = steps(&[1, 2, 1, 1]);
        let mut new = old.clone();
        new.set(0, step(3));
        assert_eq!(positions(&old), [Some(0), Some(1), None]);
        assert_eq!(positions(&new), [Some(2), Some(1), Some(0)]);
        assert_eq!(new.named(&step(2).spec.name), Some(&step(2)));
    }
}
