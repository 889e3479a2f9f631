//! Derives the spec to which a service is rolled back, for the managers and for clients that show it.

use crate::label::KnownLabel;
use crate::spec::{Constraint, ServiceSpec};

impl ServiceSpec {
    /// Returns the `previous` spec with the replica count and the update settings of this one. These are
    /// not rolled back, since a user changed them deliberately.
    #[must_use]
    pub fn restored(&self, previous: &ServiceSpec) -> ServiceSpec {
        ServiceSpec {
            mode: self.mode,
            update: self.update,
            rollback: self.rollback,
            ..previous.clone()
        }
    }

    /// Returns the spec that a user's rollback to `previous` gives.
    #[must_use]
    pub fn rollback_target(&self, previous: &ServiceSpec) -> ServiceSpec {
        let target = self.restored(previous);
        // While the service has that constraint, nothing else may keep it with its data yet.
        if self.take_over_constraint().is_some() {
            target
        } else {
            target.without_take_over_constraint()
        }
    }

    /// Returns it without the constraint of a take-over. Once its tasks have run, their data places a
    /// service, and may have moved since.
    #[must_use]
    pub fn without_take_over_constraint(&self) -> ServiceSpec {
        let mut spec = self.clone();
        if let Some(added) = self.take_over_constraint() {
            spec.task.constraints.retain(|constraint| *constraint != added);
        }
        spec.labels.remove(KnownLabel::TakeOverConstraint.key());
        spec
    }

    /// Returns the constraint by which a take-over holds a service on the node of its data, if it still does.
    fn take_over_constraint(&self) -> Option<Constraint> {
        let added: Constraint =
            self.labels.get(KnownLabel::TakeOverConstraint.key())?.parse().ok()?;
        self.task.constraints.contains(&added).then_some(added)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture;

    #[test]
    fn a_rollback_keeps_the_constraint_of_a_take_over_and_does_not_bring_it_back() {
        let (free, constraint) = (fixture::service(1, 1).spec, "node.hostname==n1");
        let mut held = free.clone();
        held.task.constraints.push(constraint.parse().unwrap());
        held.labels.insert(KnownLabel::TakeOverConstraint.key().to_owned(), constraint.to_owned());
        assert_eq!(held.rollback_target(&held), held);
        assert_eq!(free.rollback_target(&held), free);
    }
}
