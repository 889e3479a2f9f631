//! Decides whether a request may be sent once more.

use crate::proxy::problem::Problem;
use crate::upstream::Target;
use http::Method;
use std::cell::Cell;
use std::rc::Rc;

/// Times that one request is tried.
const TRIES_MAX: usize = 4;
/// Requests that earn one retry.
const PRICE: u32 = 5;
/// What a thread can save: 2,000 retries, as many as one that loses a busy task has requests open.
const SAVED_MAX: u32 = 2_000 * PRICE;
/// Milliseconds that earn as much as one request: ten retries a second without any.
const EARNING_MS: u64 = 20;

/// Limits retries to a part of the requests, so that they never make an overload worse.
#[derive(Debug)]
pub(crate) struct Budget {
    saved: Cell<u32>,
    at: Cell<u64>,
}

impl Default for Budget {
    fn default() -> Self {
        Self { saved: Cell::new(SAVED_MAX), at: Cell::new(0) }
    }
}

impl Budget {
    /// A request came.
    pub(crate) fn earn(&self) {
        self.saved.set(SAVED_MAX.min(self.saved.get() + 1));
    }

    /// Takes a retry; `now` in milliseconds.
    fn spend(&self, now: u64) -> bool {
        let time = now.saturating_sub(self.at.replace(now)) / EARNING_MS;
        let earned = u32::try_from(time).unwrap_or(SAVED_MAX).min(SAVED_MAX);
        let saved = SAVED_MAX.min(self.saved.get() + earned);
        let left = saved.checked_sub(PRICE);
        self.saved.set(left.unwrap_or(saved));
        left.is_some()
    }
}

/// How a request was lost.
#[derive(Debug)]
pub(crate) struct Failure {
    /// What to tell the client if that was all.
    pub(crate) problem: Problem,
    /// What the task may know of the request.
    pub(crate) known: Known,
    /// The connection had served others before: the task may only have closed it in the meantime.
    pub(crate) reused: bool,
}

/// What a task may know of a request that it did not answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Known {
    /// Nothing: it was not sent.
    Nothing,
    /// Its head, and nothing of its body, which is still there.
    Head,
    /// All of it, and it has no body.
    All,
    /// It was told, and nobody else can be: its body is gone, or the time is over.
    Final,
}

/// What was tried for a request.
#[derive(Debug, Default)]
pub(crate) struct Tried {
    targets: Vec<Rc<Target>>,
    times: usize,
    /// A task was told all, and broke off.
    broken: bool,
    last: Option<Problem>,
}

impl Tried {
    /// Returns true if a task has failed before.
    pub(crate) fn has(&self, target: &Rc<Target>) -> bool {
        self.targets.iter().any(|tried| Rc::ptr_eq(tried, target))
    }

    /// Returns true if this is not the first try.
    pub(crate) fn any(&self) -> bool {
        self.times > 0
    }

    /// No task is left: says what was wrong with the last one.
    pub(crate) fn give_up(self) -> Problem {
        self.last.unwrap_or(Problem::NoTask)
    }

    /// Takes note of a failure.
    ///
    /// # Errors
    /// The request must not be sent again.
    pub(crate) fn add(
        &mut self,
        target: Rc<Target>,
        failure: Failure,
        method: &Method,
        budget: &Budget,
        now: u64,
    ) -> Result<(), Problem> {
        let Failure { problem, known, reused } = failure;
        self.times += 1;
        // A request that ends its task must not end them all.
        let deadly = known == Known::All && !reused;
        let allowed = self.times < TRIES_MAX && may_repeat(known, method);
        if !allowed || deadly && self.broken || !budget.spend(now) {
            return Err(problem);
        }
        self.broken |= deadly;
        if !reused {
            self.targets.push(target);
        }
        self.last = Some(problem);
        Ok(())
    }
}

/// A request that a task may have acted on is repeated only if that changes nothing (RFC 9110, 9.2.2).
fn may_repeat(known: Known, method: &Method) -> bool {
    match known {
        Known::Nothing | Known::Head => true,
        Known::All => method.is_idempotent(),
        Known::Final => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_is_safe_is_repeated() {
        assert!(may_repeat(Known::Nothing, &Method::POST));
        assert!(may_repeat(Known::Head, &Method::POST));
        assert!(may_repeat(Known::All, &Method::GET));
        assert!(!may_repeat(Known::All, &Method::POST));
        assert!(!may_repeat(Known::Final, &Method::GET));
    }

    #[test]
    fn retries_are_a_part_of_the_requests() {
        let budget = Budget::default();
        assert_eq!((0..5_000).filter(|_| budget.spend(0)).count(), 2_000);
        (0..50).for_each(|_| budget.earn());
        assert_eq!((0..50).filter(|_| budget.spend(0)).count(), 10);
        assert_eq!((0..50).filter(|_| budget.spend(1_000)).count(), 10);
    }
}
