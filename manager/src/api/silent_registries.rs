//! Limits the wait for image registries, with a shorter timeout for one that timed out recently: a
//! stack has many services, and some clusters cannot reach any registry.

use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::{Instant, timeout};

/// Timeout for a registry. Without a response, nodes use a local image or pull by tag.
const PATIENCE: Duration = Duration::from_secs(5);
/// Timeout for a registry that timed out recently; enough for one that has recovered.
const LESS_PATIENCE: Duration = Duration::from_secs(1);
/// How long the short timeout applies.
const LATELY: Duration = Duration::from_secs(60);

/// Registries that timed out, and when.
#[derive(Debug, Default)]
pub(super) struct SilentRegistries(Mutex<BTreeMap<String, Instant>>);

impl SilentRegistries {
    /// Awaits a registry's response; `None` on timeout.
    pub(super) async fn wait<T>(
        &self,
        registry: &str,
        answer: impl Future<Output = T>,
    ) -> Option<T> {
        let patience = match self.0.lock().get(registry) {
            Some(since) if since.elapsed() < LATELY => LESS_PATIENCE,
            Some(_) | None => PATIENCE,
        };
        let answer = timeout(patience, answer).await.ok();
        let mut silent = self.0.lock();
        silent.retain(|other, since| other != registry && since.elapsed() < LATELY);
        if answer.is_none() {
            silent.insert(registry.to_owned(), Instant::now());
        }
        answer
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::future::{pending, ready};
    use tokio::time::advance;

    #[tokio::test(start_paused = true)]
    async fn unresponsive_registry_gets_the_full_timeout_only_once() {
        let registries = SilentRegistries::default();
        let silence = async |registry: &str| {
            let begun = Instant::now();
            assert_eq!(registries.wait(registry, pending::<()>()).await, None);
            begun.elapsed().as_secs()
        };
        assert_eq!(silence("a.example").await, 5);
        assert_eq!(silence("a.example").await, 1);
        assert_eq!(silence("b.example").await, 5, "another one");
        assert_eq!(registries.wait("a.example", ready(())).await, Some(()));
        assert_eq!(silence("a.example").await, 5, "it was back");
        advance(LATELY).await;
        assert_eq!(silence("a.example").await, 5, "long ago");
    }
}
