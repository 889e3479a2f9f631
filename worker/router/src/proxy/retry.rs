//! Decides whether a request may be retried.

use crate::proxy::error::ProxyError;
use crate::upstream::Target;
use http::Method;
use std::cell::Cell;
use std::rc::Rc;

/// Maximum number of attempts per request.
const ATTEMPTS_MAX: usize = 4;
/// Cost of a retry in tokens. Each request deposits one.
const RETRY_COST: u32 = 5;
/// Maximum balance per thread: 2,000 retries, as many requests as a thread may have in flight when
/// it loses a busy task.
const BALANCE_MAX: u32 = 2_000 * RETRY_COST;
/// Milliseconds per free token, which allows ten retries a second without any traffic.
const REFILL_MS: u64 = 20;

/// Limits retries to a fraction of the requests, so that they never amplify an overload.
#[derive(Debug)]
pub(crate) struct RetryBudget {
    balance: Cell<u32>,
    at: Cell<u64>,
}

impl Default for RetryBudget {
    fn default() -> Self {
        Self { balance: Cell::new(BALANCE_MAX), at: Cell::new(0) }
    }
}

impl RetryBudget {
    /// Deposits the token for a new request.
    pub(crate) fn deposit(&self) {
        self.balance.set(BALANCE_MAX.min(self.balance.get() + 1));
    }

    /// Withdraws one retry, if the balance allows it. `now` is in milliseconds.
    fn withdraw(&self, now: u64) -> bool {
        let time = now.saturating_sub(self.at.replace(now)) / REFILL_MS;
        let earned = u32::try_from(time).unwrap_or(BALANCE_MAX).min(BALANCE_MAX);
        let balance = BALANCE_MAX.min(self.balance.get() + earned);
        let left = balance.checked_sub(RETRY_COST);
        self.balance.set(left.unwrap_or(balance));
        left.is_some()
    }
}

/// A failed attempt.
#[derive(Debug)]
pub(crate) struct Failure {
    /// The error to return to the client if there is no retry.
    pub(crate) problem: ProxyError,
    /// How much of the request the task may have received.
    pub(crate) progress: Progress,
    /// True if the connection came from the pool. The task may simply have closed it while it was
    /// idle.
    pub(crate) reused: bool,
}

/// How much of a failed request the task may have received.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Progress {
    /// Nothing was sent.
    Unsent,
    /// Only the headers. The body is still unread.
    HeadersSent,
    /// The whole request, which has no body.
    FullySent,
    /// The request cannot be retried: its body is consumed, or it has timed out.
    NotRetryable,
}

/// The failed attempts of a request.
#[derive(Debug, Default)]
pub(crate) struct Attempts {
    targets: Vec<Rc<Target>>,
    count: usize,
    /// True if a task received the whole request and then closed the connection.
    broken: bool,
    last: Option<ProxyError>,
}

impl Attempts {
    /// Returns true if an attempt with this task has failed.
    pub(crate) fn has(&self, target: &Rc<Target>) -> bool {
        self.targets.iter().any(|attempts| Rc::ptr_eq(attempts, target))
    }

    /// Returns true if any attempt has failed.
    pub(crate) fn any(&self) -> bool {
        self.count > 0
    }

    /// Returns the error of the last attempt, once no task is left to try.
    pub(crate) fn into_error(self) -> ProxyError {
        self.last.unwrap_or(ProxyError::NoTask)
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
        budget: &RetryBudget,
        now: u64,
    ) -> Result<(), ProxyError> {
        let Failure { problem: error, progress, reused } = failure;
        self.count += 1;
        // A request that crashes a task must not crash all of them.
        let crashed = progress == Progress::FullySent && !reused;
        let allowed = self.count < ATTEMPTS_MAX && may_retry(progress, method);
        if !allowed || crashed && self.broken || !budget.withdraw(now) {
            return Err(error);
        }
        self.broken |= crashed;
        if !reused {
            self.targets.push(target);
        }
        self.last = Some(error);
        Ok(())
    }
}

/// A request that a task may have acted on is retried only if it is idempotent (RFC 9110, 9.2.2).
fn may_retry(progress: Progress, method: &Method) -> bool {
    match progress {
        Progress::Unsent | Progress::HeadersSent => true,
        Progress::FullySent => method.is_idempotent(),
        Progress::NotRetryable => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_are_retried_only_when_that_is_safe() {
        assert!(may_retry(Progress::Unsent, &Method::POST));
        assert!(may_retry(Progress::HeadersSent, &Method::POST));
        assert!(may_retry(Progress::FullySent, &Method::GET));
        assert!(!may_retry(Progress::FullySent, &Method::POST));
        assert!(!may_retry(Progress::NotRetryable, &Method::GET));
    }

    #[test]
    fn retries_are_limited_to_a_fraction_of_the_requests() {
        let budget = RetryBudget::default();
        assert_eq!((0..5_000).filter(|_| budget.withdraw(0)).count(), 2_000);
        (0..50).for_each(|_| budget.deposit());
        assert_eq!((0..50).filter(|_| budget.withdraw(0)).count(), 10);
        assert_eq!((0..50).filter(|_| budget.withdraw(1_000)).count(), 10);
    }
}
