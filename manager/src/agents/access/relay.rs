//! Relays frames between a client and a task's agent until one side closes.

use crate::agents::access::{AgentLink, Frames};
use futures::StreamExt;
use std::pin::pin;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::timeout;
use tonic::Status;
use weft_proto::access::{FlowMeter, Overflow};
use weft_proto::wire::access_frame::Kind;
use weft_proto::wire::{AccessEnded, AccessFrame};

/// Grace period for the client to close a finished stream.
const CLOSE_GRACE: Duration = Duration::from_secs(2);

/// Relays frames in both directions. Returns the agent's final frame, or `None` if the client
/// disconnected, `cut` resolved, or the agent was lost. The remaining side is notified.
///
/// A frame is either forwarded immediately or not read, so a slow side blocks no other stream. Both
/// sides must respect their window; otherwise their data would fill shared connections.
pub async fn relay(
    mut client: Frames,
    to_client: mpsc::Sender<Result<AccessFrame, Status>>,
    mut link: AgentLink,
    cut: impl Future<Output = Status>,
) -> Option<AccessEnded> {
    let (mut up, mut down) = (FlowMeter::default(), FlowMeter::default());
    let mut waiting = None;
    let mut cut = pin!(cut);
    let reason = loop {
        tokio::select! {
            () = to_client.closed() => return None,
            reason = &mut cut => break reason,
            frame = client.next(), if waiting.is_none() => {
                // A client signals end of input with a frame, so a closed stream means that it
                // disconnected.
                let frame = frame?.ok()?;
                if let Err(overflow) = up.check(&frame) {
                    break refused(overflow);
                }
                down.hear(&frame);
                waiting = Some(frame);
            }
            permit = link.to_agent.reserve(), if waiting.is_some() => {
                // If the agent is gone, its own frames end too.
                if let (Ok(permit), Some(frame)) = (permit, waiting.take()) {
                    permit.send(frame);
                }
            }
            frame = link.from_agent.next() => {
                let frame = match frame {
                    Some(Ok(frame)) => frame,
                    Some(Err(_)) | None => break Status::unavailable(LOST),
                };
                if let Err(overflow) = down.check(&frame) {
                    break refused(overflow);
                }
                up.hear(&frame);
                let ended = if let Some(Kind::Ended(ended)) = &frame.kind {
                    Some(ended.clone())
                } else {
                    None
                };
                // The window of a well-behaved agent always fits into the queue.
                if to_client.try_send(Ok(frame)).is_err() {
                    break refused(Overflow);
                }
                if ended.is_some() {
                    drop(to_client);
                    // Dropping a request before its end resets the stream, which would discard the
                    // last frames.
                    let left = async { while let Some(Ok(_)) = client.next().await {} };
                    drop(timeout(CLOSE_GRACE, left).await);
                    return ended;
                }
            }
        }
    };
    // A client that does not read is disconnected anyway.
    let _ = to_client.try_send(Err(reason));
    None
}

const LOST: &str =
    "the connection to the task's node was lost; the operation in the task was terminated";

fn refused(overflow: Overflow) -> Status {
    Status::resource_exhausted(overflow.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::stream;
    use std::future::pending;
    use tokio::task::JoinHandle;
    use tokio_stream::wrappers::ReceiverStream;
    use weft_proto::access::{FRAMES, WINDOW};

    /// A relay with both of its ends.
    struct TestBed {
        client: mpsc::Sender<Result<AccessFrame, Status>>,
        at_client: mpsc::Receiver<Result<AccessFrame, Status>>,
        agent: mpsc::Sender<Result<AccessFrame, Status>>,
        at_agent: mpsc::Receiver<AccessFrame>,
        relay: JoinHandle<Option<AccessEnded>>,
    }

    fn bed(cut: impl Future<Output = Status> + Send + 'static) -> TestBed {
        let (client, from_client) = mpsc::channel(FRAMES);
        let (to_client, at_client) = mpsc::channel(FRAMES);
        let (agent, from_agent) = mpsc::channel(FRAMES);
        let (to_agent, at_agent) = mpsc::channel(FRAMES);
        let link = AgentLink { to_agent, from_agent: ReceiverStream::new(from_agent).boxed() };
        let from_client = ReceiverStream::new(from_client).boxed();
        let relay = tokio::spawn(relay(from_client, to_client, link, cut));
        TestBed { client, at_client, agent, at_agent, relay }
    }

    fn chunk() -> AccessFrame {
        Kind::Data(vec![7; 100].into()).into()
    }

    #[tokio::test]
    async fn frames_pass_in_order_and_the_end_is_returned() {
        let mut bed = bed(pending());
        bed.client.send(Ok(chunk())).await.unwrap();
        bed.client.send(Ok(Kind::End(true).into())).await.unwrap();
        assert_eq!(bed.at_agent.recv().await, Some(chunk()));
        assert_eq!(bed.at_agent.recv().await, Some(Kind::End(true).into()));
        let ended = AccessEnded { code: 3, message: String::new() };
        bed.agent.send(Ok(chunk())).await.unwrap();
        let last = AccessFrame::from(Kind::Ended(ended.clone()));
        bed.agent.send(Ok(last.clone())).await.unwrap();
        assert_eq!(bed.at_client.recv().await.unwrap().unwrap(), chunk());
        assert_eq!(bed.at_client.recv().await.unwrap().unwrap(), last);
        assert_eq!(bed.relay.await.unwrap(), Some(ended));
        assert_eq!(bed.at_agent.recv().await, None);
    }

    #[tokio::test]
    async fn agent_is_notified_when_the_client_disconnects() {
        let mut bed = bed(pending());
        drop(bed.client);
        assert_eq!(bed.at_agent.recv().await, None);
        assert_eq!(bed.relay.await.unwrap(), None);
    }

    #[tokio::test]
    async fn revoked_client_is_disconnected_even_if_it_does_not_read() {
        let (revoke, revoked) = tokio::sync::oneshot::channel::<()>();
        let mut bed = bed(async move {
            revoked.await.unwrap();
            Status::permission_denied("no more")
        });
        for _ in 0..WINDOW {
            bed.agent.send(Ok(chunk())).await.unwrap();
        }
        revoke.send(()).unwrap();
        assert_eq!(bed.at_agent.recv().await, None);
        assert_eq!(bed.relay.await.unwrap(), None);
        let all: Vec<_> =
            stream::poll_fn(|context| bed.at_client.poll_recv(context)).collect().await;
        let last = all.last().unwrap().as_ref().unwrap_err();
        assert_eq!(last.message(), "no more");
    }

    #[tokio::test]
    async fn side_that_exceeds_its_window_is_disconnected() {
        let mut bed = bed(pending());
        for _ in 0..=WINDOW {
            bed.client.send(Ok(chunk())).await.unwrap();
        }
        let refused = bed.at_client.recv().await.unwrap().unwrap_err();
        assert_eq!(refused.code(), tonic::Code::ResourceExhausted);
        assert_eq!(bed.relay.await.unwrap(), None);
    }

    #[tokio::test]
    async fn lost_agent_is_reported_to_the_client() {
        let mut bed = bed(pending());
        drop(bed.agent);
        let lost = bed.at_client.recv().await.unwrap().unwrap_err();
        assert!(lost.message().contains("was lost"), "{lost}");
    }
}
