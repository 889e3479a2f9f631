//! Keeps what a provider has published, and limits how often strangers can make a manager fetch it.

use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep_until};
use weft_commands::user::oidc::error::LoginError;

/// How long a key is trusted after its provider has withdrawn it.
const MAX_AGE: Duration = Duration::from_secs(5 * 60);

/// Minimum time between two fetches. Callers wait for the next one, so a new key is never refused.
const MIN_INTERVAL: Duration = Duration::from_secs(2);

#[derive(Debug)]
pub(crate) struct Cache<T> {
    /// With the time at which its fetch began.
    value: Mutex<Option<(Instant, Arc<T>)>>,
    fetches: tokio::sync::Mutex<Fetches>,
}

#[derive(Debug, Default)]
struct Fetches {
    next: Option<Instant>,
    /// With the time at which it ended.
    failure: Option<(Instant, LoginError)>,
}

impl<T> Default for Cache<T> {
    fn default() -> Self {
        Cache { value: Mutex::default(), fetches: tokio::sync::Mutex::default() }
    }
}

impl<T> Cache<T> {
    /// Returns a recent value, which is no older than `since`. Callers that wait together share a fetch.
    pub(super) async fn get(
        &self,
        since: Option<Instant>,
        fetch: impl Future<Output = Result<T, LoginError>>,
    ) -> Result<Arc<T>, LoginError> {
        let asked = Instant::now();
        let cached = || {
            self.value.lock().clone().filter(|(at, _)| at.elapsed() < MAX_AGE && Some(*at) >= since)
        };
        if let Some((_, value)) = cached() {
            return Ok(value);
        }
        let mut fetches = self.fetches.lock().await;
        if let Some((_, value)) = cached() {
            return Ok(value);
        }
        if let Some((_, error)) = fetches.failure.as_ref().filter(|(at, _)| *at > asked) {
            return Err(error.clone());
        }
        sleep_until(fetches.next.unwrap_or(asked)).await;
        let began = Instant::now();
        fetches.next = Some(began + MIN_INTERVAL);
        let value = Arc::new(
            fetch
                .await
                .inspect_err(|error| fetches.failure = Some((Instant::now(), error.clone())))?,
        );
        *self.value.lock() = Some((began, value.clone()));
        Ok(value)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::future::join_all;
    use std::cell::Cell;
    use tokio::time::sleep;

    async fn fetch(count: &Cell<u32>, works: bool) -> Result<u32, LoginError> {
        count.set(count.get() + 1);
        sleep(Duration::from_millis(10)).await;
        works.then(|| count.get()).ok_or(LoginError::Provider("down".to_owned()))
    }

    #[tokio::test(start_paused = true)]
    async fn a_flood_of_unknown_keys_waits_for_one_fetch() {
        let (cache, count, began) = (Cache::default(), Cell::new(0), Instant::now());
        cache.get(None, fetch(&count, true)).await.unwrap();
        let now = Some(Instant::now());
        let all = join_all((0..100).map(|_| cache.get(now, fetch(&count, true)))).await;
        assert!(all.iter().all(|it| *it == Ok(Arc::new(2))));
        assert!(began.elapsed() >= MIN_INTERVAL);
    }

    #[tokio::test(start_paused = true)]
    async fn keys_outlast_only_a_short_outage_and_a_failure_is_not_kept() {
        let (cache, count) = (Cache::default(), Cell::new(0));
        cache.get(None, fetch(&count, true)).await.unwrap();
        cache.get(Some(Instant::now()), fetch(&count, false)).await.unwrap_err();
        assert_eq!(cache.get(None, fetch(&count, false)).await, Ok(Arc::new(1)));
        sleep(MAX_AGE).await;
        let all = join_all((0..100).map(|_| cache.get(None, fetch(&count, false)))).await;
        assert!(all.iter().all(Result::is_err));
        assert_eq!(cache.get(None, fetch(&count, true)).await, Ok(Arc::new(4)));
    }
}
