//! Checks linearizability: searches for an order of the operations that a single register could
//! have executed.
//!
//! This is the algorithm of Wing and Gong, with Lowe's cache of visited states. It walks through
//! invocations and responses in time order. An operation may be linearized next if the register
//! allows it. A response whose operation is not linearized yet means that the last choice was
//! wrong, and the search backtracks. A combination of linearized operations and state that was
//! visited before is not tried again.

use crate::history::History;
use crate::operation::{Operation, Outcome, Shown, Value};
use crate::register::{Step, ValueId, ValueInterner};
use crate::visited::VisitedStates;

/// Search steps per key. A valid history takes about two per operation; this many take a few
/// seconds, and a few hundred MiB for the cache.
pub const DEFAULT_BUDGET: u64 = 5_000_000;

/// Statistics of a successful search.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Summary {
    /// Registers.
    pub keys: usize,
    /// Operations, those without effect included.
    pub operations: usize,
    /// Steps of the search.
    pub steps: u64,
}

/// Reason for rejecting a history.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Problem {
    /// Not linearizable.
    #[error(
        "key {key} is not linearizable: after the longest valid prefix of {explained} operations \
         the value is {}, and {stuck} cannot be linearized; concurrent operations: {}",
        Shown(value),
        list(concurrent)
    )]
    Violation {
        /// The register.
        key: String,
        /// Number of operations in the longest valid prefix.
        explained: usize,
        /// The value after it.
        value: Value,
        /// An operation that had to take effect by then, and could not.
        stuck: Box<Operation>,
        /// Concurrent operations that were not linearized either.
        concurrent: Vec<Operation>,
    },
    /// The search exceeded its budget, without a result.
    #[error("key {key}: no result within {steps} steps for {operations} operations")]
    GaveUp {
        /// The register.
        key: String,
        /// Number of operations.
        operations: usize,
        /// Budget in steps.
        steps: u64,
    },
}

fn list(operations: &[Operation]) -> String {
    let shown: Vec<String> = operations.iter().map(Operation::to_string).collect();
    if shown.is_empty() { "nothing".to_owned() } else { shown.join("; ") }
}

/// Checks that a history of registers, which are absent at first, is linearizable.
///
/// # Errors
/// The first key with a violation, or whose search took more than `budget` steps.
pub fn linearizable(history: &History, budget: u64) -> Result<Summary, Problem> {
    let keys = history.by_key();
    let mut summary = Summary { keys: keys.len(), operations: history.len(), steps: 0 };
    for (key, operations) in keys {
        summary.steps += Search::new(key, &operations).run(budget)?;
    }
    Ok(summary)
}

/// An invocation or a response on the timeline.
#[derive(Clone, Copy, Debug)]
struct Event {
    at: u64,
    op: usize,
    kind: Kind,
}

/// Invocations sort before responses of the same time, so the two operations overlap.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    Invoke,
    Return,
}

/// Sentinel of the event list.
const HEAD: usize = 0;

struct Search<'a> {
    key: &'a str,
    /// The operations that have an effect or an observation.
    operations: Vec<&'a Operation>,
    steps: Vec<Step>,
    interner: ValueInterner<'a>,
    /// Event `e` is at `e + 1`; 0 is the head of the ring.
    events: Vec<Event>,
    next: Vec<usize>,
    prev: Vec<usize>,
    /// Positions of each operation's events; an unknown operation has no response.
    invoke: Vec<usize>,
    response: Vec<Option<usize>>,
    visited: VisitedStates,
    /// Number of operations with a response that are not linearized yet.
    missing: usize,
}

impl<'a> Search<'a> {
    fn new(key: &'a str, all: &[&'a Operation]) -> Search<'a> {
        let mut interner = ValueInterner::default();
        let mut operations = Vec::new();
        let mut steps = Vec::new();
        for &op in all {
            if let Some(step) = Step::of(op, &mut interner) {
                operations.push(op);
                steps.push(step);
            }
        }
        drop_unseen(&mut operations, &mut steps);
        let mut events = Vec::new();
        for (op, operation) in operations.iter().enumerate() {
            let (kind, at) = (Kind::Invoke, operation.invoked);
            events.push(Event { at, op, kind });
            if let Some(at) = answered(operation) {
                let kind = Kind::Return;
                events.push(Event { at, op, kind });
            }
        }
        events.sort_by_key(|event| (event.at, event.kind, event.op));
        let mut invoke = vec![HEAD; operations.len()];
        let mut response = vec![None; operations.len()];
        for (place, event) in events.iter().enumerate() {
            match event.kind {
                Kind::Invoke => invoke[event.op] = place + 1,
                Kind::Return => response[event.op] = Some(place + 1),
            }
        }
        let ring = events.len() + 1;
        let required: Vec<bool> = operations.iter().map(|op| answered(op).is_some()).collect();
        Search {
            key,
            steps,
            interner,
            next: (0..ring).map(|place| (place + 1) % ring).collect(),
            prev: (0..ring).map(|place| (place + ring - 1) % ring).collect(),
            invoke,
            response,
            missing: required.iter().filter(|required| **required).count(),
            visited: VisitedStates::new(required),
            operations,
            events,
        }
    }

    /// Runs the search, and returns the number of steps.
    fn run(mut self, budget: u64) -> Result<u64, Problem> {
        let mut state: ValueId = 0;
        let mut put: Vec<(usize, ValueId)> = Vec::new();
        let mut furthest = Furthest::default();
        let mut at = self.next[HEAD];
        let mut taken = 0;
        while self.missing > 0 {
            taken += 1;
            if taken > budget {
                return Err(Problem::GaveUp {
                    key: self.key.to_owned(),
                    operations: self.operations.len(),
                    steps: budget,
                });
            }
            // The ring contains a response as long as an operation is missing, so the head is never
            // reached.
            let event = self.events[at - 1];
            match event.kind {
                Kind::Invoke => {
                    let after = self.steps[event.op].apply(state);
                    match after.filter(|after| self.try_put(event.op, *after)) {
                        Some(after) => {
                            put.push((event.op, state));
                            state = after;
                            at = self.next[HEAD];
                        }
                        None => at = self.next[at],
                    }
                }
                Kind::Return => {
                    furthest.note(&put, state, event.op);
                    let Some((op, before)) = put.pop() else {
                        return Err(self.violation(&furthest));
                    };
                    state = before;
                    self.take_back(op);
                    at = self.next[self.invoke[op]];
                }
            }
        }
        Ok(taken)
    }

    /// Linearizes an operation and unlinks it from the ring, unless that state was visited before.
    fn try_put(&mut self, op: usize, after: ValueId) -> bool {
        self.visited.put(op);
        if !self.visited.is_new(after) {
            self.visited.take_back(op);
            return false;
        }
        self.unlink(self.invoke[op]);
        if let Some(response) = self.response[op] {
            self.unlink(response);
            self.missing -= 1;
        }
        true
    }

    fn take_back(&mut self, op: usize) {
        self.visited.take_back(op);
        if let Some(response) = self.response[op] {
            self.link(response);
            self.missing += 1;
        }
        self.link(self.invoke[op]);
    }

    fn unlink(&mut self, place: usize) {
        let (prev, next) = (self.prev[place], self.next[place]);
        self.next[prev] = next;
        self.prev[next] = prev;
    }

    /// Undoes [`Search::unlink`]. Must be called in reverse order.
    fn link(&mut self, place: usize) {
        let (prev, next) = (self.prev[place], self.next[place]);
        self.next[prev] = place;
        self.prev[next] = place;
    }

    fn violation(&self, furthest: &Furthest) -> Problem {
        let stuck = self.operations[furthest.stuck];
        let deadline = stuck.returned.unwrap_or(u64::MAX);
        let concurrent = |(op, operation): (usize, &&'a Operation)| {
            let left = op != furthest.stuck && !furthest.put.contains(&op);
            (left && operation.invoked <= deadline).then(|| (*operation).clone())
        };
        let left = self.operations.iter().enumerate();
        Problem::Violation {
            key: self.key.to_owned(),
            explained: furthest.put.len(),
            value: self.interner.value(furthest.state),
            stuck: Box::new(stuck.clone()),
            concurrent: left.filter_map(concurrent).collect(),
        }
    }
}

/// Drops unknown operations without an observable effect: writes of values that were never read,
/// and never expected by a compare-and-set. An order with such a write is also valid without it,
/// unless a client observed what the value was *not*.
fn drop_unseen(operations: &mut Vec<&Operation>, steps: &mut Vec<Step>) {
    if steps.iter().any(|step| matches!(step, Step::IsNot(_))) {
        return;
    }
    let noticed: Vec<ValueId> = steps
        .iter()
        .filter_map(|step| match step {
            Step::Is(seen) | Step::Swap(seen, _) => Some(*seen),
            Step::IsNot(_) | Step::Put(_) => None,
        })
        .collect();
    let keep: Vec<bool> = operations
        .iter()
        .zip(steps.iter())
        .map(|(op, step)| match step {
            Step::Put(new) | Step::Swap(_, new) => answered(op).is_some() || noticed.contains(new),
            Step::Is(_) | Step::IsNot(_) => true,
        })
        .collect();
    let mut kept = keep.iter();
    operations.retain(|_| *kept.next().unwrap_or(&true));
    let mut kept = keep.iter();
    steps.retain(|_| *kept.next().unwrap_or(&true));
}

/// Time at which an operation has certainly taken effect; never for an unknown one.
fn answered(op: &Operation) -> Option<u64> {
    match op.outcome {
        Outcome::Unknown => None,
        Outcome::Done | Outcome::Read(_) | Outcome::Mismatch | Outcome::Failed => op.returned,
    }
}

/// The longest valid prefix, for the error message.
#[derive(Debug, Default)]
struct Furthest {
    put: Vec<usize>,
    state: ValueId,
    stuck: usize,
    any: bool,
}

impl Furthest {
    fn note(&mut self, put: &[(usize, ValueId)], state: ValueId, stuck: usize) {
        if !self.any || put.len() > self.put.len() {
            self.put = put.iter().map(|(op, _)| *op).collect();
            self.state = state;
            self.stuck = stuck;
            self.any = true;
        }
    }
}
