//! Caches visited search states: combinations of linearized operations and register value.

use crate::register::ValueId;
use std::collections::{BTreeSet, HashSet};

/// The set of linearized operations, in a form that compares cheaply.
///
/// Operations are numbered by invocation, and nearly always the required ones that are done are
/// all up to some number and a few beyond it; so only that number and the exceptions are kept.
#[derive(Debug)]
pub(crate) struct VisitedStates {
    /// Operations that must be linearized; the others may never take effect.
    required: Vec<bool>,
    /// The first required one that is not done.
    base: usize,
    /// Done, and not implied by `base`.
    apart: BTreeSet<usize>,
    seen: HashSet<Box<[u32]>>,
}

impl VisitedStates {
    /// Nothing done yet.
    pub(crate) fn new(required: Vec<bool>) -> VisitedStates {
        let mut visited =
            VisitedStates { required, base: 0, apart: BTreeSet::new(), seen: HashSet::new() };
        visited.advance();
        visited
    }

    /// Marks an operation done.
    pub(crate) fn put(&mut self, op: usize) {
        self.apart.insert(op);
        self.advance();
    }

    /// Marks a done operation not done.
    pub(crate) fn take_back(&mut self, op: usize) {
        self.apart.remove(&op);
        if self.required[op] && op < self.base {
            let implied = (op + 1..self.base).filter(|&op| self.required[op]);
            self.apart.extend(implied);
            self.base = op;
        }
    }

    fn advance(&mut self) {
        while self.base < self.required.len() {
            if self.required[self.base] && !self.apart.remove(&self.base) {
                return;
            }
            self.base += 1;
        }
    }

    /// Inserts this combination; `true` if it is new.
    pub(crate) fn is_new(&mut self, state: ValueId) -> bool {
        let number = |op: usize| u32::try_from(op).unwrap_or(u32::MAX);
        let key: Box<[u32]> = [state, number(self.base)]
            .into_iter()
            .chain(self.apart.iter().map(|&op| number(op)))
            .collect();
        self.seen.insert(key)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_set_is_recognized_regardless_of_the_order_of_its_steps() {
        let mut visited = VisitedStates::new(vec![true, false, true, true]);
        visited.put(2);
        visited.put(0);
        assert!(visited.is_new(1));
        visited.put(3);
        assert!(visited.is_new(1));
        visited.take_back(3);
        visited.take_back(0);
        visited.put(0);
        assert!(!visited.is_new(1), "0 and 2");
        assert!(visited.is_new(2), "another state");
        visited.put(1);
        assert!(visited.is_new(1), "with what may never happen");
        visited.take_back(1);
        visited.take_back(2);
        assert!(visited.is_new(1), "0 alone");
    }
}
