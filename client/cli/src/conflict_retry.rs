//! Repeats changes that read a service first, when somebody else changed it in between.

use weft_client::RequestError;

/// Most attempts: each one that fails means that another change was made.
const ATTEMPTS: u32 = 32;

/// Makes a change, again on what is there then while the service was changed meanwhile. An update in
/// progress also writes how far it is.
pub(crate) async fn until_current<T>(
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

    /// How often a change is tried whose first attempts end like this, and whether it is made.
    async fn tried(refusals: u32, with: fn(&'static str) -> Status) -> (u32, bool) {
        let mut attempts = 0;
        let done = until_current(async || {
            attempts += 1;
            match attempts > refusals {
                true => Ok(()),
                false => Err(RequestError::from(with("it was changed")).into()),
            }
        })
        .await
        .is_ok();
        (attempts, done)
    }

    #[tokio::test]
    async fn only_a_change_that_came_too_late_is_repeated() {
        assert_eq!(tried(0, Status::aborted).await, (1, true));
        assert_eq!(tried(5, Status::aborted).await, (6, true));
        assert_eq!(tried(99, Status::aborted).await, (ATTEMPTS, false));
        assert_eq!(tried(5, Status::invalid_argument).await, (1, false));
    }
}
