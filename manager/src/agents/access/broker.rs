//! Requests streams into tasks from the agents connected to this manager.

use crate::agents::access::{AgentLink, Frames};
use crate::agents::sessions::{SentOn, SessionRegistry};
use crate::agents::{Pending, Responder, Unreachable};
use futures::StreamExt;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::timeout;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;
use weft_proto::access::FRAMES;
use weft_proto::wire::access_frame::Kind;
use weft_proto::wire::manager_message::Kind as ToAgent;
use weft_proto::{NodeId, wire};

/// Timeout for an agent to open its stream; allows for a handshake on a busy machine.
const OPEN_TIMEOUT: Duration = Duration::from_secs(10);

/// Matches the streams that agents open with pending requests. Clones share their state.
#[derive(Clone, Debug, Default)]
pub struct AccessBroker {
    sessions: Arc<SessionRegistry>,
    pending: Arc<Pending<AgentLink>>,
}

impl AccessBroker {
    /// Creates a broker for the agents in `sessions`.
    pub fn new(sessions: Arc<SessionRegistry>) -> Self {
        AccessBroker { sessions, pending: Arc::default() }
    }

    /// Returns true if a node's agent is connected here.
    pub fn holds(&self, node: NodeId) -> bool {
        self.sessions.holds(node)
    }

    /// Opens a stream to a node whose agent is connected here.
    ///
    /// # Errors
    /// The agent is not connected, or does not respond.
    pub async fn open(&self, node: NodeId) -> Result<AgentLink, Unreachable> {
        let request = |id| ToAgent::Access(wire::AccessRequest { id });
        let (link, carrier) = self.pending.send(&self.sessions, node, request)?;
        tokio::select! {
            // The agent responds on another connection, so a closed session alone is not a failure.
            biased;
            link = timeout(OPEN_TIMEOUT, link) => link.ok().and_then(Result::ok).ok_or(Unreachable::Silent),
            () = lost(&carrier) => Err(Unreachable::NoSession),
        }
    }

    /// Connects a stream that an agent opened with its pending request. Returns the frames for the
    /// agent.
    ///
    /// # Errors
    /// No such request is pending.
    pub(crate) async fn answer(&self, node: NodeId, mut frames: Frames) -> Result<Frames, Status> {
        let first = timeout(OPEN_TIMEOUT, frames.next())
            .await
            .map_err(|_| Status::deadline_exceeded("timed out waiting for the first frame"))?;
        let Some(Kind::Request(id)) = first.transpose()?.and_then(|frame| frame.kind) else {
            return Err(Status::invalid_argument(
                "the first frame must contain the request number",
            ));
        };
        let nobody = || Status::not_found("no request is pending for this stream");
        let waiting = self.pending.take(id, Responder::Node(node)).ok_or_else(nobody)?;
        let (to_agent, queue) = mpsc::channel(FRAMES);
        let link = AgentLink { to_agent, from_agent: frames };
        waiting.send(link).map_err(|_| nobody())?;
        Ok(ReceiverStream::new(queue).map(Ok).boxed())
    }
}

/// Grace period for an agent to respond to a request sent just before its session closed.
const SESSION_GRACE: Duration = Duration::from_secs(1);

async fn lost(carrier: &SentOn) {
    carrier.ended.cancelled().await;
    tokio::time::sleep(SESSION_GRACE).await;
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::agents::sessions::SessionHandle;
    use futures::stream;
    use weft_core::fixture::node_id;

    async fn next_request(session: &mut SessionHandle) -> u64 {
        let Some(ToAgent::Access(request)) = session.messages.recv().await else {
            panic!("nothing was asked");
        };
        request.id
    }

    fn stream_of(frames: Vec<Kind>) -> Frames {
        stream::iter(frames).map(|kind| Ok(kind.into())).chain(stream::pending()).boxed()
    }

    #[tokio::test]
    async fn stream_reaches_the_requester_and_only_from_the_target_node() {
        let broker = AccessBroker::default();
        let [mut one, _other] = [1, 2].map(|n| broker.sessions.register(node_id(n), 0));
        let response = async {
            let id = next_request(&mut one).await;
            let forged = broker.answer(node_id(2), stream_of(vec![Kind::Request(id)])).await;
            assert_eq!(forged.err().unwrap().code(), tonic::Code::NotFound);
            let frames = stream_of(vec![Kind::Request(id), Kind::End(true)]);
            broker.answer(node_id(1), frames).await.unwrap()
        };
        let (link, mut heard) = tokio::join!(broker.open(node_id(1)), response);
        let mut link = link.unwrap();
        let first = link.from_agent.next().await.unwrap().unwrap();
        assert_eq!(first.kind, Some(Kind::End(true)));
        link.to_agent.send(Kind::Signal(15).into()).await.unwrap();
        let first = heard.next().await.unwrap().unwrap();
        assert_eq!(first.kind, Some(Kind::Signal(15)));
        drop(link);
        assert!(heard.next().await.is_none(), "the agent is told of the end");
    }

    #[tokio::test(start_paused = true)]
    async fn missing_session_and_unresponsive_agent_are_different_errors() {
        let broker = AccessBroker::default();
        let nobody = broker.open(node_id(1)).await;
        assert_eq!(nobody.err(), Some(Unreachable::NoSession));
        let session = broker.sessions.register(node_id(1), 0);
        let silent = broker.open(node_id(1)).await;
        assert_eq!(silent.err(), Some(Unreachable::Silent));
        let end = async { drop(session) };
        let (lost, ()) = tokio::join!(broker.open(node_id(1)), end);
        assert_eq!(lost.err(), Some(Unreachable::NoSession));
    }
}
