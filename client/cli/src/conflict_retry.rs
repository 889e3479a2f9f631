//! Retries read-modify-write changes to a service after a version conflict.

use weft_client::RequestError;
use weft_client::service_change::ATTEMPTS;

/// Runs a change, and repeats it on the latest version after each conflict. Conflicts are common
/// during a rolling update, which records its progress in the service.
pub(crate) async fn retry_on_conflict<T>(
    mut change: impl AsyncFnMut() -> anyhow::Result<T>,
) -> anyhow::Result<T> {
    for _ in 1..ATTEMPTS {
        match change().await {
            Err(error) if is_outdated(&error) => {}
            done => return done,
        }
    }
    change().await
}

fn is_outdated(error: &anyhow::Error) -> bool {
    error.downcast_ref::<RequestError>().is_some_and(RequestError::is_outdated)
}

#[cfg(test)]
mod tests {
    use super::*;
    use tonic::Status;

    /// Returns the number of attempts and whether the change succeeded, if the first attempts fail
    /// with this status.
    async fn tried(refusals: u32, with: fn(&'static str) -> Status) -> (u32, bool) {
        let mut attempts = 0;
        let done = retry_on_conflict(async || {
            attempts += 1;
            if attempts > refusals {
                Ok(())
            } else {
                Err(RequestError::from(with("it was changed")).into())
            }
        })
        .await
        .is_ok();
        (attempts, done)
    }

    #[tokio::test]
    async fn only_a_version_conflict_is_retried() {
        assert_eq!(tried(0, Status::aborted).await, (1, true));
        assert_eq!(tried(5, Status::aborted).await, (6, true));
        assert_eq!(tried(99, Status::aborted).await, (ATTEMPTS, false));
        assert_eq!(tried(5, Status::invalid_argument).await, (1, false));
    }
}
