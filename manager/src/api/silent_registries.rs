//! Waits for image registries, and not as long for one that was silent lately: a stack has many services,
//! and some clusters reach no registry at all.

use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::{Instant, timeout};

/// Time for a registry to answer. Without an answer, nodes use what they have or get under the name.
const PATIENCE: Duration = Duration::from_secs(5);
/// The same for one that was silent lately: enough for one that is back.
const LESS_PATIENCE: Duration = Duration::from_secs(1);
/// How long that counts.
const LATELY: Duration = Duration::from_secs(60);

/// Registries that did not answer in time, with the moment of that.
#[derive(Debug, Default)]
pub(super) struct SilentRegistries(Mutex<BTreeMap<String, Instant>>);

impl SilentRegistries {
    /// Awaits the answer of a registry; `None` if it takes too long.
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
    async fn a_registry_that_does_not_answer_is_waited_for_once() {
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
