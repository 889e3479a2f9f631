//! Defines the change of a release that carries only the steps that differ.

use crate::object::{ReleaseStep, StackRelease, Steps};
use std::collections::BTreeSet;

/// The difference between two versions of a release (a patch).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReleaseUpdate {
    /// The new release, with only its changed steps, and without its unselected services. Its `meta`
    /// is that of the version which it changes.
    pub release: StackRelease,
    /// The position of each of its `services` in the whole release.
    pub service_positions: Vec<usize>,
    /// The same for `undo`.
    pub undo_positions: Vec<usize>,
}

impl ReleaseUpdate {
    /// Returns what turns `old` into `new`; `None` if their lists of services differ.
    pub fn between(old: &StackRelease, new: &StackRelease) -> Option<Self> {
        if new.unselected != old.unselected {
            return None;
        }
        let (service_positions, services) = changed(&old.services, &new.services)?;
        let (undo_positions, undo) = changed(&old.undo, &new.undo)?;
        let unselected = BTreeSet::new();
        let release = StackRelease { meta: old.meta, unselected, services, undo, ..new.clone() };
        Some(ReleaseUpdate { release, service_positions, undo_positions })
    }

    /// Returns the new release, which shares the other steps with `old`; `None` if that has no step
    /// at one of the positions.
    pub fn applied_to(self, old: &StackRelease) -> Option<StackRelease> {
        let services = replaced(&old.services, &self.service_positions, &self.release.services)?;
        let undo = replaced(&old.undo, &self.undo_positions, &self.release.undo)?;
        Some(StackRelease { unselected: old.unselected.clone(), services, undo, ..self.release })
    }
}

fn changed(old: &Steps, new: &Steps) -> Option<(Vec<usize>, Steps)> {
    let changed = new.changed_since(old)?;
    let positions = changed.iter().map(|(at, _)| *at).collect();
    Some((positions, changed.iter().map(|(_, step)| ReleaseStep::clone(step)).collect()))
}

fn replaced(old: &Steps, positions: &[usize], changed: &Steps) -> Option<Steps> {
    let mut steps = old.clone();
    for (&at, step) in positions.iter().zip(changed) {
        if at >= steps.len() {
            return None;
        }
        steps.set(at, ReleaseStep::clone(step));
    }
    Some(steps)
}
