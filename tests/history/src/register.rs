//! Models a register as a state machine, with interned values.

use crate::operation::{Action, Operation, Outcome, Value};
use std::collections::BTreeMap;

/// Interned value of one key; 0: absent.
pub(crate) type ValueId = u32;

/// Interns values, so that states compare and hash as integers.
#[derive(Debug, Default)]
pub(crate) struct ValueInterner<'a> {
    known: BTreeMap<&'a str, ValueId>,
    names: Vec<&'a str>,
}

impl<'a> ValueInterner<'a> {
    pub(crate) fn of(&mut self, value: &'a Value) -> ValueId {
        let Some(value) = value else { return 0 };
        let names = &mut self.names;
        *self.known.entry(value).or_insert_with(|| {
            names.push(value);
            // A key with 2^32 different values does not fit into memory.
            ValueId::try_from(names.len()).unwrap_or(ValueId::MAX)
        })
    }

    pub(crate) fn value(&self, number: ValueId) -> Value {
        let place = (number as usize).checked_sub(1)?;
        self.names.get(place).map(|name| (*name).to_owned())
    }
}

/// Effect of an operation on a register, and what the client observed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    /// Observed this value.
    Is(ValueId),
    /// Observed another value than this.
    IsNot(ValueId),
    /// Wrote this value.
    Put(ValueId),
    /// Observed the first value and wrote the second.
    Swap(ValueId, ValueId),
}

impl Step {
    /// Applies the step; `None` if the observation contradicts the state.
    pub(crate) fn apply(self, state: ValueId) -> Option<ValueId> {
        match self {
            Step::Is(seen) => (state == seen).then_some(state),
            Step::IsNot(other) => (state != other).then_some(state),
            Step::Put(new) => Some(new),
            Step::Swap(expect, new) => (state == expect).then_some(new),
        }
    }

    /// The step of an operation; `None` if it neither observed nor changed anything.
    pub(crate) fn of<'a>(op: &'a Operation, interner: &mut ValueInterner<'a>) -> Option<Step> {
        match (&op.action, &op.outcome) {
            (_, Outcome::Failed) | (Action::Read, Outcome::Unknown) => None,
            (Action::Read, Outcome::Read(seen)) => Some(Step::Is(interner.of(seen))),
            (Action::Write(new), Outcome::Done | Outcome::Unknown) => {
                Some(Step::Put(interner.of(new)))
            }
            (Action::Cas { expect, new }, Outcome::Done | Outcome::Unknown) => {
                Some(Step::Swap(interner.of(expect), interner.of(new)))
            }
            (Action::Cas { expect, .. }, Outcome::Mismatch) => {
                Some(Step::IsNot(interner.of(expect)))
            }
            // Mismatched results, which are rejected when a recording is read.
            (Action::Read, Outcome::Done | Outcome::Mismatch)
            | (Action::Write(_), Outcome::Read(_) | Outcome::Mismatch)
            | (Action::Cas { .. }, Outcome::Read(_)) => None,
        }
    }
}

/// Checks that an outcome is possible for an action.
pub(crate) fn fits(action: &Action, outcome: &Outcome) -> bool {
    match (action, outcome) {
        (_, Outcome::Failed | Outcome::Unknown)
        | (Action::Read, Outcome::Read(_))
        | (Action::Write(_) | Action::Cas { .. }, Outcome::Done)
        | (Action::Cas { .. }, Outcome::Mismatch) => true,
        (Action::Read, Outcome::Done | Outcome::Mismatch)
        | (Action::Write(_), Outcome::Read(_) | Outcome::Mismatch)
        | (Action::Cas { .. }, Outcome::Read(_)) => false,
    }
}
