//! Limits the wait for image registries, with a shorter timeout for one that timed out recently: a
//! stack has many services, and some clusters cannot reach any registry.

use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::{Instant, timeout};

/// Timeout for a registry. Without a response, nodes use a local image or pull by tag.
const TIMEOUT: Duration = Duration::from_secs(5);
/// Timeout for a registry that timed out recently; enough for one that has recovered.
const SHORT_TIMEOUT: Duration = Duration::from_secs(1);
/// How long the short timeout applies.
const FAILURE_WINDOW: Duration = Duration::from_secs(60);

/// Registries that timed out, and when.
#[derive(Debug, Default)]
pub(crate) struct RegistryTimeouts(Mutex<BTreeMap<String, Instant>>);

impl RegistryTimeouts {
    /// Awaits a registry's response; `None` on timeout.
    pub(in crate::api) async fn wait<T>(
        &self,
        registry: &str,
        response: impl Future<Output = T>,
    ) -> Option<T> {
        let max_wait = match self.0.lock().get(registry) {
            Some(since) if since.elapsed() < FAILURE_WINDOW => SHORT_TIMEOUT,
            Some(_) | None => TIMEOUT,
        };
        let response = timeout(max_wait, response).await.ok();
        let mut silent = self.0.lock();
        silent.retain(|other, since| other != registry && since.elapsed() < FAILURE_WINDOW);
        if response.is_none() {
            silent.insert(registry.to_owned(), Instant::now());
        }
        response
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::future::{pending, ready};
    use tokio::time::advance;

    #[tokio::test(start_paused = true)]
    async fn unresponsive_registry_gets_the_full_timeout_only_once() {
        let registries = RegistryTimeouts::default();
        let silence = async |registry: &str| {
            let started = Instant::now();
            assert_eq!(registries.wait(registry, pending::<()>()).await, None);
            started.elapsed().as_secs()
        };
        assert_eq!(silence("a.example").await, 5);
        assert_eq!(silence("a.example").await, 1);
        assert_eq!(silence("b.example").await, 5, "another one");
        assert_eq!(registries.wait("a.example", ready(())).await, Some(()));
        assert_eq!(silence("a.example").await, 5, "it was back");
        advance(FAILURE_WINDOW).await;
        assert_eq!(silence("a.example").await, 5, "long ago");
    }
}
