//! Opens streams into tasks of any node, through all managers.

use crate::access::{AccessBroker, AgentLink, NoAccess};
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout};
use tokio_stream::wrappers::ReceiverStream;
use tonic::Code;
use tonic::transport::Channel;
use weft_proto::access::FRAMES;
use weft_proto::wire::access_frame::Kind;
use weft_proto::wire::peer_client::PeerClient;
use weft_proto::{NodeId, wire};

/// Timeout for other managers to report whether they hold a session.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(3);
/// Timeout for another manager to open a stream; longer than it waits for its agent.
const OPEN_TIMEOUT: Duration = Duration::from_secs(13);
/// How long to retry a node without a session. An agent that lost its manager has reconnected by
/// then.
const RETRY_FOR: Duration = Duration::from_secs(3);
/// Interval between those retries.
const RETRY_INTERVAL: Duration = Duration::from_millis(200);

/// Connections to the other managers.
pub trait AccessPeers: Send + Sync {
    /// Returns a channel to each manager except this one, for short calls.
    fn channels(&self) -> Vec<(NodeId, Channel)>;

    /// Returns a channel for bulk data, which must not delay other calls; `None` if the node is no
    /// longer a manager.
    fn bulk_channel(&self, manager: NodeId) -> Option<Channel>;
}

/// Opens streams through the agents of this manager, and through the other managers.
#[derive(Clone)]
pub struct ClusterAccess {
    broker: AccessBroker,
    peers: Arc<dyn AccessPeers>,
}

impl fmt::Debug for ClusterAccess {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClusterAccess").finish_non_exhaustive()
    }
}

/// Another manager's response to a session lookup.
enum SessionLookup {
    Here(NodeId),
    NotThere,
    /// Its release does not implement the RPC.
    Older(NodeId),
}

impl ClusterAccess {
    /// Opens streams through `broker` and `peers`.
    pub fn new(broker: AccessBroker, peers: Arc<dyn AccessPeers>) -> Self {
        ClusterAccess { broker, peers }
    }

    /// Opens a stream to a node's agent. Nothing happens in a task before the agent gets the first
    /// frame.
    ///
    /// # Errors
    /// The agent cannot be reached.
    pub async fn open(&self, node: NodeId) -> Result<AgentLink, NoAccess> {
        let until = Instant::now() + RETRY_FOR;
        loop {
            match self.try_open(node).await {
                Err(NoAccess::NoSession) if Instant::now() < until => sleep(RETRY_INTERVAL).await,
                outcome => return outcome,
            }
        }
    }

    async fn try_open(&self, node: NodeId) -> Result<AgentLink, NoAccess> {
        match self.broker.open(node).await {
            Err(NoAccess::NoSession) => {}
            outcome => return outcome,
        }
        let mut requested: FuturesUnordered<_> = self
            .peers
            .channels()
            .into_iter()
            .map(|(manager, channel)| find(manager, channel, node))
            .collect();
        let mut older = None;
        while let Some(found) = requested.next().await {
            match found {
                SessionLookup::Here(manager) => return self.relayed(manager, node).await,
                SessionLookup::Older(manager) => older = Some(manager),
                SessionLookup::NotThere => {}
            }
        }
        Err(older.map_or(NoAccess::NoSession, NoAccess::OlderManager))
    }

    async fn relayed(&self, manager: NodeId, node: NodeId) -> Result<AgentLink, NoAccess> {
        let channel = self.peers.bulk_channel(manager);
        let mut client = PeerClient::new(channel.ok_or(NoAccess::NoSession)?);
        let (to_agent, queue) = mpsc::channel(FRAMES);
        // The new channel cannot be full.
        let _ = to_agent.try_send(Kind::NodeId(node.to_string()).into());
        let response = client.relay_access(ReceiverStream::new(queue));
        match timeout(OPEN_TIMEOUT, response).await {
            Ok(Ok(frames)) => Ok(AgentLink { to_agent, from_agent: frames.into_inner().boxed() }),
            Ok(Err(status)) if status.code() == Code::DeadlineExceeded => Err(NoAccess::Silent),
            Ok(Err(_)) => Err(NoAccess::NoSession),
            Err(_) => Err(NoAccess::Silent),
        }
    }
}

async fn find(manager: NodeId, channel: Channel, node: NodeId) -> SessionLookup {
    let mut client = PeerClient::new(channel);
    let request = wire::FindSessionRequest { node_id: node.to_string() };
    match timeout(LOOKUP_TIMEOUT, client.find_session(request)).await {
        Ok(Ok(response)) if response.get_ref().here => SessionLookup::Here(manager),
        Ok(Err(status)) if status.code() == Code::Unimplemented => SessionLookup::Older(manager),
        // A manager that is down holds no sessions either.
        Ok(_) | Err(_) => SessionLookup::NotThere,
    }
}
