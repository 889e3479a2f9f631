//! Finds the manager that a node's agent is connected to.

use crate::agents::{Peers, Unreachable};
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use std::time::Duration;
use tokio::time::{Instant, sleep};
use tonic::transport::Channel;
use weft_proto::NodeId;

/// How long to retry a node without a session. An agent that lost its manager has reconnected by
/// then.
pub(super) const RETRY_FOR: Duration = Duration::from_secs(3);
/// Interval between those retries.
const RETRY_INTERVAL: Duration = Duration::from_millis(200);

/// Returns the first response of an agent: through this manager with `here`, or else through another
/// with `there`. The others are asked all at once, so that one that hangs does not hide the agent.
pub(crate) async fn reach<T, Here, There>(
    peers: &dyn Peers,
    here: impl Fn() -> Here,
    there: impl Fn(NodeId, Channel) -> There,
) -> Result<T, Unreachable>
where
    Here: Future<Output = Result<T, Unreachable>>,
    There: Future<Output = Result<T, Unreachable>>,
{
    let until = Instant::now() + RETRY_FOR;
    loop {
        let mut reason = match here().await {
            Err(reason @ Unreachable::NoSession) => reason,
            outcome => return outcome,
        };
        let mut calls: FuturesUnordered<There> = peers
            .channels()
            .into_iter()
            .map(|(manager, channel)| there(manager, channel))
            .collect();
        while let Some(outcome) = calls.next().await {
            match outcome {
                Ok(response) => return Ok(response),
                Err(other) => reason = reason.max(other),
            }
        }
        if reason != Unreachable::NoSession || Instant::now() >= until {
            return Err(reason);
        }
        sleep(RETRY_INTERVAL).await;
    }
}
