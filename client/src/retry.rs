//! Retries idempotent requests across leader elections and daemon restarts.

use crate::connection::{Client, Control};
use crate::error::RequestError;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::time::{Instant, sleep};
use tonic::{Response, Status};
use weft_proto::reason::pushback;

/// How long requests are retried: longer than an election or a daemon restart takes, shorter than
/// managers remember request IDs.
pub(crate) const RETRY_TIMEOUT: Duration = Duration::from_secs(20);
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// What a call does.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Effect {
    Reads,
    Changes,
}

impl Client {
    /// Retries a call while there is no leader or the connection is broken, and prints one notice
    /// to stderr. Only for idempotent calls, such as those with a `request_id`.
    pub async fn retry<T, F>(&self, call: impl FnMut(Control) -> F) -> Result<T, RequestError>
    where
        F: Future<Output = Result<Response<T>, Status>>,
    {
        self.repeat(Effect::Changes, call).await
    }

    /// Sends a request that changes nothing, and retries it as [`Client::retry`] does, so that no
    /// command stops halfway. Only the first call of a command reports at once that there is no leader:
    /// a user who asks during an outage wants to know that.
    pub async fn read<Q: Clone, T>(
        &self,
        request: &Q,
        call: impl AsyncFn(&mut Control, Q) -> Result<Response<T>, Status>,
    ) -> Result<T, RequestError> {
        self.repeat_request(Effect::Reads, request, call).await
    }

    async fn repeat_request<Q: Clone, T>(
        &self,
        effect: Effect,
        request: &Q,
        call: impl AsyncFn(&mut Control, Q) -> Result<Response<T>, Status>,
    ) -> Result<T, RequestError> {
        let call = &call;
        let attempt =
            |mut control: Control| async move { call(&mut control, request.clone()).await };
        self.repeat(effect, attempt).await
    }

    async fn repeat<T, F>(
        &self,
        effect: Effect,
        mut call: impl FnMut(Control) -> F,
    ) -> Result<T, RequestError>
    where
        F: Future<Output = Result<Response<T>, Status>>,
    {
        let deadline = Instant::now() + RETRY_TIMEOUT;
        let mut waits_for_leader =
            effect == Effect::Changes || self.has_begun.load(Ordering::Relaxed);
        let (mut reported, mut may_be_applied) = (false, false);
        loop {
            let error = match call(self.control()).await {
                Ok(response) => {
                    self.has_begun.store(true, Ordering::Relaxed);
                    return Ok(response.into_inner());
                }
                Err(status) => {
                    may_be_applied |= effect == Effect::Changes && pushback(&status).is_none();
                    RequestError::from(status)
                }
            };
            // The manager that was lost may have been the leader.
            waits_for_leader |= error.is_disconnected();
            if !error.is_retryable() || !waits_for_leader {
                return Err(error);
            }
            if Instant::now() >= deadline {
                return Err(if may_be_applied { error.maybe_applied() } else { error });
            }
            if !reported {
                let reason = crate::terminal_text::one_line(&error.to_string());
                eprintln!("weft: {reason}; retrying for {} s", RETRY_TIMEOUT.as_secs());
                reported = true;
            }
            sleep(RETRY_DELAY).await;
        }
    }

    /// Sends an idempotent request as [`Client::retry`] does.
    pub async fn send<Q: Clone, T>(
        &self,
        request: &Q,
        call: impl AsyncFn(&mut Control, Q) -> Result<Response<T>, Status>,
    ) -> Result<T, RequestError> {
        self.repeat_request(Effect::Changes, request, call).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fake::FakeCluster;
    use weft_proto::wire;

    #[tokio::test(start_paused = true)]
    async fn a_change_waits_twenty_seconds_for_a_leader() {
        let fake = FakeCluster::default().fails("CreateService", Status::unavailable("no leader"));
        let client = Client::new(fake.channel());
        let request = wire::CreateServiceRequest::default();
        let start = Instant::now();

        let error = client.send(&request, Control::create_service).await.unwrap_err();

        assert!(error.is_retryable(), "{error}");
        assert_eq!(start.elapsed().as_secs(), 20);
    }

    #[tokio::test(start_paused = true)]
    async fn only_the_first_read_of_a_command_does_not_wait_for_a_leader() {
        let listed = wire::ListNodesResponse::default();
        let fake = FakeCluster::default()
            .fails("ListNodes", Status::unavailable("no leader"))
            .returns("ListNodes", &listed)
            .fails("ListNodes", Status::unavailable("no leader"))
            .returns("ListNodes", &listed)
            .fails("ListNodes", Status::unavailable("no leader"));
        let client = Client::new(fake.channel());
        let request = wire::ListNodesRequest::default();

        client.read(&request, Control::list_nodes).await.unwrap_err();
        assert_eq!(fake.calls("ListNodes"), 1);
        client.read(&request, Control::list_nodes).await.unwrap();
        client.continued().read(&request, Control::list_nodes).await.unwrap();
        assert_eq!(fake.calls("ListNodes"), 4);

        let error = client.read(&request, Control::list_nodes).await.unwrap_err();
        assert_eq!(error.to_string(), "no leader", "a read cannot have changed anything");
    }
}
