//! Decides whether a request may be retried.

use crate::proxy::error::Problem;
use crate::upstream::Target;
use http::Method;
use std::cell::Cell;
use std::rc::Rc;

/// Maximum number of attempts per request.
const TRIES_MAX: usize = 4;
/// Cost of a retry in tokens. Each request deposits one.
const PRICE: u32 = 5;
/// Maximum balance per thread: 2,000 retries, as many requests as a thread may have in flight when
/// it loses a busy task.
const SAVED_MAX: u32 = 2_000 * PRICE;
/// Milliseconds per free token, which allows ten retries a second without any traffic.
const EARNING_MS: u64 = 20;

/// Limits retries to a fraction of the requests, so that they never amplify an overload.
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
    /// Deposits the token for a new request.
    pub(crate) fn earn(&self) {
        self.saved.set(SAVED_MAX.min(self.saved.get() + 1));
    }

    /// Withdraws one retry, if the balance allows it. `now` is in milliseconds.
    fn spend(&self, now: u64) -> bool {
        let time = now.saturating_sub(self.at.replace(now)) / EARNING_MS;
        let earned = u32::try_from(time).unwrap_or(SAVED_MAX).min(SAVED_MAX);
        let saved = SAVED_MAX.min(self.saved.get() + earned);
        let left = saved.checked_sub(PRICE);
        self.saved.set(left.unwrap_or(saved));
        left.is_some()
    }
}

/// A failed attempt.
#[derive(Debug)]
pub(crate) struct Failure {
    /// The error to return to the client if there is no retry.
    pub(crate) problem: Problem,
    /// How much of the request the task may have received.
    pub(crate) known: Known,
    /// True if the connection came from the pool. The task may simply have closed it while it was
    /// idle.
    pub(crate) reused: bool,
}

/// How much of a failed request the task may have received.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Known {
    /// Nothing was sent.
    Nothing,
    /// Only the headers. The body is still unread.
    Head,
    /// The whole request, which has no body.
    All,
    /// The request cannot be retried: its body is consumed, or it has timed out.
    Final,
}

/// The failed attempts of a request.
#[derive(Debug, Default)]
pub(crate) struct Tried {
    targets: Vec<Rc<Target>>,
    times: usize,
    /// True if a task received the whole request and then closed the connection.
    broken: bool,
    last: Option<Problem>,
}

impl Tried {
    /// Returns true if an attempt with this task has failed.
    pub(crate) fn has(&self, target: &Rc<Target>) -> bool {
        self.targets.iter().any(|tried| Rc::ptr_eq(tried, target))
    }

    /// Returns true if any attempt has failed.
    pub(crate) fn any(&self) -> bool {
        self.times > 0
    }

    /// Returns the error of the last attempt, once no task is left to try.
    pub(crate) fn give_up(self) -> Problem {
        self.last.unwrap_or(Problem::NoTask)
    }

    /// Records a failed attempt.
    ///
    /// # Errors
    /// The request must not be retried.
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
        // A request that crashes a task must not crash all of them.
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

/// A request that a task may have acted on is retried only if it is idempotent (RFC 9110, 9.2.2).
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
    fn requests_are_retried_only_when_that_is_safe() {
        assert!(may_repeat(Known::Nothing, &Method::POST));
        assert!(may_repeat(Known::Head, &Method::POST));
        assert!(may_repeat(Known::All, &Method::GET));
        assert!(!may_repeat(Known::All, &Method::POST));
        assert!(!may_repeat(Known::Final, &Method::GET));
    }

    #[test]
    fn retries_are_limited_to_a_fraction_of_the_requests() {
        let budget = Budget::default();
        assert_eq!((0..5_000).filter(|_| budget.spend(0)).count(), 2_000);
        (0..50).for_each(|_| budget.earn());
        assert_eq!((0..50).filter(|_| budget.spend(0)).count(), 10);
        assert_eq!((0..50).filter(|_| budget.spend(1_000)).count(), 10);
    }
}
