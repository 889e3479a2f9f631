//! Limits the request rate per client, using the generic cell rate algorithm (GCRA).

use parking_lot::Mutex;
use std::collections::HashMap;
use std::net::{IpAddr, Ipv6Addr};
use std::time::Duration;
use tokio::time::Instant;
use weft_routes::RateLimit;

/// Number of independently locked shards.
const SHARDS: usize = 16;
/// Clients per generation; each shard keeps up to two generations. More than 130,000 concurrent
/// clients is an attack that no per-client limit can stop.
const GENERATION_SIZE: usize = 4_096;

/// The rate limiter for all routes and clients.
#[derive(Debug)]
pub(crate) struct RateLimiter {
    epoch: Instant,
    shards: [Mutex<RateLimitState>; SHARDS],
}

/// The theoretical arrival time of each client's next request, in nanoseconds, by route and
/// address. Two generations evict the least recently seen clients without a scan.
#[derive(Debug, Default)]
struct RateLimitState {
    recent: HashMap<(u64, IpAddr), u64>,
    previous: HashMap<(u64, IpAddr), u64>,
}

impl RateLimitState {
    fn of(&mut self, client: (u64, IpAddr)) -> &mut u64 {
        if !self.recent.contains_key(&client) {
            let due = self.previous.get(&client).copied().unwrap_or_default();
            if self.recent.len() >= GENERATION_SIZE {
                self.previous = std::mem::take(&mut self.recent);
            }
            self.recent.insert(client, due);
        }
        self.recent.entry(client).or_default()
    }
}

impl Default for RateLimiter {
    fn default() -> Self {
        Self { epoch: Instant::now(), shards: Default::default() }
    }
}

impl RateLimiter {
    /// Counts a request against the limit.
    ///
    /// # Errors
    /// The limit is exceeded. Returns the number of seconds until the next request is allowed.
    pub(crate) fn admit(&self, route: u64, client: IpAddr, limit: &RateLimit) -> Result<(), u64> {
        let now = nanos(self.epoch.elapsed());
        let client = network(client);
        let shard = match client {
            IpAddr::V4(addr) => crate::balance::hash(&addr.octets()),
            IpAddr::V6(addr) => crate::balance::hash(&addr.octets()),
        } % SHARDS as u64;
        let shard = usize::try_from(shard).unwrap_or(0);
        let Some(shard) = self.shards.get(shard) else {
            return Ok(());
        };
        let mut state = shard.lock();
        let due = state.of((route, client));
        *due = next(*due, now, limit).map_err(|wait| wait.div_ceil(1_000_000_000))?;
        Ok(())
    }
}

/// Returns the new theoretical arrival time if the request is allowed, or else how long the client
/// must wait.
fn next(due: u64, now: u64, limit: &RateLimit) -> Result<u64, u64> {
    let each = nanos(limit.period) / u64::from(limit.average.max(1));
    let due = due.max(now);
    let full = each * u64::from(limit.burst.max(1));
    match (due + each - now).checked_sub(full) {
        Some(wait) if wait > 0 => Err(wait),
        Some(_) | None => Ok(due + each),
    }
}

/// Groups IPv6 addresses by /64, since one client may own the whole prefix.
fn network(client: IpAddr) -> IpAddr {
    match client {
        IpAddr::V4(_) => client,
        IpAddr::V6(addr) => IpAddr::V6(Ipv6Addr::from_bits(addr.to_bits() & (u128::MAX << 64))),
    }
}

fn nanos(time: Duration) -> u64 {
    u64::try_from(time.as_nanos()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: u64 = 1_000_000_000;

    #[test]
    fn a_burst_is_allowed_and_then_the_average_rate() {
        let limit = RateLimit { average: 10, period: Duration::from_secs(1), burst: 5 };
        let mut due = 0;
        let mut taken = |now| match next(due, now, &limit) {
            Ok(next) => {
                due = next;
                true
            }
            Err(_) => false,
        };
        assert_eq!((0..20).filter(|_| taken(SECOND)).count(), 5);
        let ten_seconds = (0..10_000).map(|ms| SECOND + ms * 1_000_000);
        assert_eq!(ten_seconds.filter(|now| taken(*now)).count(), 99);
    }

    #[test]
    fn each_ipv4_address_and_ipv6_prefix_has_its_own_limit() {
        let rate_limiter = RateLimiter::default();
        let limit = RateLimit { average: 1, period: Duration::from_secs(3600), burst: 1 };
        let admit =
            |route, client: &str| rate_limiter.admit(route, client.parse().unwrap(), &limit);
        assert_eq!(admit(1, "192.0.2.1"), Ok(()));
        assert!(matches!(admit(1, "192.0.2.1"), Err(3500..=3600)));
        assert_eq!(admit(2, "192.0.2.1"), Ok(()));
        assert_eq!(admit(1, "2001:db8::1"), Ok(()));
        assert!(admit(1, "2001:db8::2").is_err());
    }

    #[test]
    fn an_active_client_is_not_evicted_by_many_others() {
        let mut state = RateLimitState::default();
        let client = |number: usize| {
            let number = u32::try_from(number).unwrap();
            (1, IpAddr::V4(number.into()))
        };
        *state.of(client(0)) = 7;
        *state.of(client(1)) = 7;
        for other in 2..5 * GENERATION_SIZE {
            *state.of(client(other)) = 1;
            assert_eq!(*state.of(client(0)), 7);
            assert!(state.recent.len() + state.previous.len() <= 2 * GENERATION_SIZE);
        }
        assert_eq!(*state.of(client(1)), 0, "it has not asked for long");
    }
}
