//! Checks the history of clients for consistency, by the versions that the store assigns.
//!
//! The store assigns versions in the order of all writes, and a read returns value and version. So
//! the order of all operations is known, and no search is needed: the versions must be consistent
//! with each other, with the acknowledged writes, and with real time.

use crate::history::{Action, Operation, Outcome, VersionedValue};
use std::collections::BTreeMap;
use std::fmt;

/// A violation of consistency.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Violation {
    /// One value was seen with two versions, or one version with two values.
    Inconsistent(u32, VersionedValue, VersionedValue),
    /// A value was read that nobody wrote.
    NeverWritten(u32, VersionedValue),
    /// The value of a rejected write was read.
    Refused(Operation, VersionedValue),
    /// An operation finished before another one started, but comes after it in the order of
    /// versions: a stale read, or reordered writes.
    Backwards {
        /// The earlier one.
        before: Operation,
        /// Its version.
        at: u64,
        /// The later one.
        after: Operation,
        /// Its version.
        then: u64,
    },
    /// A compare-and-swap succeeded although there was another write in between: a lost update.
    LostUpdate {
        /// The swap.
        swap: Operation,
        /// Its own version.
        at: u64,
        /// Version of the write in between.
        between: u64,
    },
    /// An acknowledged write is lost: the final value is older.
    Lost {
        /// The write.
        write: Operation,
        /// The final value, if any.
        last: Option<VersionedValue>,
    },
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Violation::Inconsistent(key, one, other) => {
                write!(f, "register {key} was seen as {one:?} and as {other:?}")
            }
            Violation::NeverWritten(key, seen) => {
                write!(f, "register {key} was seen as {seen:?}, which nobody wrote")
            }
            Violation::Refused(op, seen) => {
                write!(f, "a rejected write was read as {seen:?}: {op:?}")
            }
            Violation::Backwards { before, at, after, then } => write!(
                f,
                "order {at} finished before order {then} started: {before:?} and then {after:?}"
            ),
            Violation::LostUpdate { swap, at, between } => {
                write!(f, "a swap to version {at} succeeded over version {between}: {swap:?}")
            }
            Violation::Lost { write, last } => {
                write!(f, "an acknowledged write was lost, the final value is {last:?}: {write:?}")
            }
        }
    }
}

/// All observed values of all registers, with their versions.
#[derive(Clone, Debug, Default)]
pub struct ObservedVersions {
    by_value: BTreeMap<(u32, u64), u64>,
    by_version: BTreeMap<(u32, u64), u64>,
    violations: Vec<Violation>,
}

impl ObservedVersions {
    /// Adds an observation, and detects contradictions to earlier ones.
    pub fn add(&mut self, key: u32, seen: VersionedValue) {
        let version = *self.by_value.entry((key, seen.value)).or_insert(seen.version);
        let value = *self.by_version.entry((key, seen.version)).or_insert(seen.value);
        if version != seen.version {
            let value = seen.value;
            let other = VersionedValue { value, version };
            self.violations.push(Violation::Inconsistent(key, other, seen));
        }
        if value != seen.value {
            let version = seen.version;
            let other = VersionedValue { value, version };
            self.violations.push(Violation::Inconsistent(key, other, seen));
        }
    }

    /// The version of a value, if it was ever observed.
    pub fn version(&self, key: u32, value: u64) -> Option<u64> {
        self.by_value.get(&(key, value)).copied()
    }

    /// Number of distinct observations.
    pub fn len(&self) -> usize {
        self.by_value.len()
    }

    /// Checks whether there are none.
    pub fn is_empty(&self) -> bool {
        self.by_value.is_empty()
    }

    fn between(&self, key: u32, low: u64, high: u64) -> Option<u64> {
        let mut inside = self.by_version.range((key, low + 1)..(key, high.max(low + 1)));
        inside.next().map(|((_, version), _)| *version)
    }
}

/// Checks the history of clients. `seen` may contain further observations, such as those of
/// watchers; those of the operations are added. `last` is the final state of all managers.
pub fn check_versions(
    operations: &[Operation],
    mut seen: ObservedVersions,
    last: &BTreeMap<u32, VersionedValue>,
) -> Vec<Violation> {
    for op in operations {
        if let Outcome::Read(content) = op.outcome {
            seen.add(op.key, content);
        }
    }
    for (key, content) in last {
        seen.add(*key, *content);
    }
    let mut violations = std::mem::take(&mut seen.violations);
    violations.extend(origins(operations, &seen));
    violations.extend(swaps(operations, &seen));
    violations.extend(order(operations, &seen));
    violations.extend(lost(operations, &seen, last));
    violations
}

/// Checks that every observed value was written by an operation that was not rejected.
fn origins(operations: &[Operation], seen: &ObservedVersions) -> Vec<Violation> {
    let mut writers: BTreeMap<(u32, u64), &Operation> = BTreeMap::new();
    for op in operations {
        if let Some(value) = op.action.value() {
            writers.insert((op.key, value), op);
        }
    }
    let judged = seen.by_value.iter().filter_map(|(&(key, value), &version)| {
        let content = VersionedValue { value, version };
        match writers.get(&(key, value)) {
            None => Some(Violation::NeverWritten(key, content)),
            Some(op) => match op.outcome {
                Outcome::Failed | Outcome::Mismatch => Some(Violation::Refused(**op, content)),
                Outcome::Done | Outcome::Unknown | Outcome::Read(_) => None,
            },
        }
    });
    judged.collect()
}

/// Checks that every successful compare-and-swap directly follows the version that it expected.
fn swaps(operations: &[Operation], seen: &ObservedVersions) -> Vec<Violation> {
    let judged = operations.iter().filter_map(|op| {
        let Action::Swap { version, value, .. } = op.action else {
            return None;
        };
        let at = seen.version(op.key, value)?;
        let between = if at > version { seen.between(op.key, version, at)? } else { at };
        let swap = *op;
        Some(Violation::LostUpdate { swap, at, between })
    });
    judged.collect()
}

/// Checks that the order of versions is consistent with real time. Writes of all registers have one
/// order; the revision of the state that a read shows gives its position in it, and within its
/// register also the version that it observed.
fn order(operations: &[Operation], seen: &ObservedVersions) -> Vec<Violation> {
    let written = |op: &Operation| match op.outcome {
        Outcome::Done | Outcome::Unknown => seen.version(op.key, op.action.value()?),
        Outcome::Mismatch | Outcome::Failed | Outcome::Read(_) => None,
    };
    let shown = |op: &Operation| match op.outcome {
        Outcome::Read(_) => Some(op.revision).filter(|revision| *revision > 0),
        Outcome::Done | Outcome::Unknown | Outcome::Mismatch | Outcome::Failed => None,
    };
    let mut all = Vec::new();
    let mut keys: BTreeMap<u32, Vec<(Operation, u64)>> = BTreeMap::new();
    for op in operations {
        let own = keys.entry(op.key).or_default();
        if let Some(at) = written(op) {
            all.push((*op, at));
            own.push((*op, at));
        }
        if let Outcome::Read(content) = op.outcome {
            own.push((*op, content.version));
        }
        all.extend(shown(op).map(|at| (*op, at)));
    }
    let mut violations = backwards(all);
    for (_, operations) in keys {
        violations.extend(backwards(operations));
    }
    violations
}

/// Finds operations that started after another one had finished, but are ordered before it. An
/// unknown write may take effect long after its timeout, so only its invocation counts.
fn backwards(mut operations: Vec<(Operation, u64)>) -> Vec<Violation> {
    operations.sort_by_key(|(op, _)| op.invoked);
    let mut ended: Vec<(Operation, u64)> =
        operations.iter().filter(|(op, _)| op.outcome != Outcome::Unknown).copied().collect();
    ended.sort_by_key(|(op, _)| op.returned);
    let mut ended = ended.into_iter().peekable();
    let mut highest: Option<(Operation, u64)> = None;
    let mut violations = Vec::new();
    for (after, then) in operations {
        while let Some((op, at)) = ended.next_if(|(op, _)| op.returned < after.invoked) {
            if highest.is_none_or(|(_, most)| at > most) {
                highest = Some((op, at));
            }
        }
        let Some((before, at)) = highest else {
            continue;
        };
        let fine = match after.action {
            Action::Read => then >= at,
            Action::Create(_) | Action::Write(_) | Action::Swap { .. } => then > at,
        };
        if !fine {
            violations.push(Violation::Backwards { before, at, after, then });
        }
    }
    violations
}

/// Checks that no acknowledged write is lost: the final value of its register exists and is not
/// older.
fn lost(
    operations: &[Operation],
    seen: &ObservedVersions,
    last: &BTreeMap<u32, VersionedValue>,
) -> Vec<Violation> {
    let judged = operations.iter().filter_map(|op| {
        let value = op.action.value()?;
        if op.outcome != Outcome::Done {
            return None;
        }
        let there = last.get(&op.key).copied();
        let kept = there.is_some_and(|content| {
            // Never observed: overwritten before any read.
            seen.version(op.key, value).is_none_or(|version| content.version >= version)
        });
        let write = *op;
        (!kept).then_some(Violation::Lost { write, last: there })
    });
    judged.collect()
}

#[cfg(test)]
#[path = "checker_tests.rs"]
mod tests;
