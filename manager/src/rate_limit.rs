//! Limits the rate of requests, per caller and in total, with token buckets (GCRA).

use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;

/// Holds the parameters of a rate limit.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Rate {
    /// Sustained interval between requests of one caller.
    interval: Duration,
    /// The same for all callers together; zero for no such limit.
    total_interval: Duration,
    /// Burst size, both per caller and in total.
    burst: u32,
    /// Maximum delay before a request is rejected; zero for no delays.
    max_wait: Duration,
}

/// Joins per source address. In total 20 per second: a join costs a log entry and a signature; a
/// rack of machines, which may be behind one address, joins within seconds, and most of the log's
/// capacity is left for others. Half of that per source, so that none can starve all others. Delays
/// stay below the clients' deadlines.
pub(crate) const JOINS: Rate = Rate {
    interval: Duration::from_millis(100),
    total_interval: Duration::from_millis(50),
    burst: 20,
    max_wait: Duration::from_secs(5),
};

/// Certificate renewals per node, so that a misbehaving one cannot keep a manager busy with
/// signatures. A node renews a few times a day, and once more when its role, the root CA or the
/// certificate lifetime changes; the burst is for retries after lost responses.
pub(crate) const RENEWALS: Rate = Rate {
    interval: Duration::from_secs(1),
    total_interval: Duration::ZERO,
    burst: 10,
    max_wait: Duration::ZERO,
};

/// Calls before a sign-in, per source address. An office or a pool of runners may be behind one. The
/// total is high, so that a few strangers cannot use it up: a refusal costs one signature check or a few
/// requests to the provider.
pub(crate) const LOGINS: Rate = Rate {
    interval: Duration::from_millis(100),
    total_interval: Duration::from_millis(10),
    burst: 20,
    max_wait: Duration::from_secs(2),
};

impl Rate {
    /// Returns the delay of a request that conforms at `due`, or an error when it is too long.
    fn wait(&self, due: Instant, interval: Duration, now: Instant) -> Result<Duration, Duration> {
        let wait = (due - now).saturating_sub(interval * (self.burst - 1));
        if wait > self.max_wait {
            return Err(wait);
        }
        Ok(wait)
    }
}

/// Delays requests that come too fast, and rejects those that would be delayed for too long.
/// Remembers a caller, in about 100 bytes, until its next request would conform anyway. So the
/// total rate bounds the memory; without one, callers must be limited in number.
#[derive(Debug)]
pub(crate) struct RateLimiter<K> {
    rate: Rate,
    due: Mutex<Due<K>>,
}

/// Times when the next request would conform to the rate without a burst.
#[derive(Debug)]
struct Due<K> {
    /// For all callers together; `None` before the first request.
    total: Option<Instant>,
    callers: BTreeMap<K, Instant>,
}

impl<K: Ord> RateLimiter<K> {
    /// Creates a limiter for this rate.
    pub(crate) fn new(rate: Rate) -> Self {
        let due = Due { total: None, callers: BTreeMap::new() };
        RateLimiter { rate, due: Mutex::new(due) }
    }

    /// Admits a request at the returned time, or rejects it with the time until it could be
    /// retried. Rejected requests consume nothing.
    pub(crate) fn acquire(&self, caller: K, now: Instant) -> Result<Instant, Duration> {
        let rate = &self.rate;
        let mut due = self.due.lock();
        let own = due.callers.get(&caller).map_or(now, |due| now.max(*due));
        let total = due.total.map_or(now, |due| now.max(due));
        let own_wait = rate.wait(own, rate.interval, now)?;
        let wait = own_wait.max(rate.wait(total, rate.total_interval, now)?);
        if !due.callers.contains_key(&caller) {
            due.callers.retain(|_, due| *due > now);
        }
        due.callers.insert(caller, own + rate.interval);
        due.total = Some(total + rate.total_interval);
        Ok(now + wait)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn joins() -> (RateLimiter<u32>, Instant) {
        (RateLimiter::new(JOINS), Instant::now())
    }

    fn renewals() -> (RateLimiter<u32>, Instant) {
        (RateLimiter::new(RENEWALS), Instant::now())
    }

    #[tokio::test]
    async fn burst_passes_then_calls_are_delayed_then_rejected() {
        let (limiter, now) = joins();
        for n in 0..JOINS.burst {
            assert_eq!(limiter.acquire(n, now), Ok(now));
        }
        let interval = JOINS.total_interval;
        assert_eq!(limiter.acquire(90, now), Ok(now + interval));
        assert_eq!(limiter.acquire(91, now), Ok(now + 2 * interval));
        let passed = (100..1000).filter(|n| limiter.acquire(*n, now).is_ok());
        assert_eq!(passed.count(), 98, "five seconds' worth of calls in all");
        assert!(limiter.acquire(90, now).is_err());
    }

    #[tokio::test]
    async fn flood_from_one_source_does_not_starve_others() {
        let (limiter, begin) = joins();
        for second in 0..60 {
            let now = begin + Duration::from_secs(second);
            for _ in 0..10_000 {
                let _ = limiter.acquire(1, now);
            }
            let turn = limiter.acquire(2, now).expect("an honest one has its turn");
            assert!(turn <= now + JOINS.max_wait * 3 / 5, "{:?}", turn - now);
        }
    }

    #[tokio::test]
    async fn sources_take_bounded_memory_and_are_evicted() {
        let (limiter, begin) = joins();
        for n in 0..100_000 {
            // One every 50 ms, so that none is rejected because of the total rate.
            let _ = limiter.acquire(n, begin + JOINS.total_interval * n);
            assert!(limiter.due.lock().callers.len() <= 1024);
        }
        let later = begin + JOINS.total_interval * 200_000;
        assert_eq!(limiter.acquire(7, later), Ok(later));
        for n in 0..100_000 {
            let _ = limiter.acquire(n, later);
        }
        assert!(limiter.due.lock().callers.len() <= 1024);
    }

    #[tokio::test]
    async fn backlog_drains_while_idle() {
        let (limiter, now) = joins();
        while limiter.acquire(1, now).is_ok() {}
        let later = now + Duration::from_secs(60);
        for _ in 0..JOINS.burst {
            assert_eq!(limiter.acquire(1, later), Ok(later));
        }
    }

    #[tokio::test]
    async fn busy_node_is_served_once_a_second_and_others_immediately() {
        let (limiter, begin) = renewals();
        let mut served = 0;
        for tenth in 0..600_u32 {
            let now = begin + Duration::from_millis(100) * tenth;
            served += (0..100).filter(|_| limiter.acquire(1, now).is_ok()).count();
        }
        assert_eq!(served, 10 + 59);
        let later = begin + Duration::from_secs(60);
        assert!((2..1_000).all(|n| limiter.acquire(n, later).is_ok()));
    }

    #[tokio::test]
    async fn idle_callers_are_evicted() {
        let (limiter, begin) = renewals();
        for n in 0..1_000 {
            limiter.acquire(n, begin).unwrap();
        }
        let later = begin + RENEWALS.interval * 2;
        limiter.acquire(1_000, later).unwrap();
        assert_eq!(limiter.due.lock().callers.len(), 1);
    }
}
