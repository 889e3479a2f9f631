//! Traces connections through all managers (fan-out).

use crate::agents::trace::TraceBroker;
use crate::agents::{Peers, Unreachable, reach};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;
use tonic::transport::Channel;
use weft_proto::convert::ConvertError;
use weft_proto::trace::{ConnectionQuery, PortQuery, PortTrace, Trace};
use weft_proto::wire::peer_client::PeerClient;
use weft_proto::{NodeId, wire};

/// Timeout; longer than another manager waits for an agent.
const TRACE_TIMEOUT: Duration = Duration::from_secs(18);

/// Timeout for a node's use of resources, which it measures for half a second. The answers of all
/// other nodes wait this long for a silent one.
const STATS_TIMEOUT: Duration = Duration::from_secs(3);

/// Traces through the agents of this manager, and through the others.
#[derive(Debug)]
pub struct ClusterTraces {
    broker: TraceBroker,
    peers: Arc<dyn Peers>,
}

impl ClusterTraces {
    /// Traces through `broker` and `peers`.
    pub fn new(broker: TraceBroker, peers: Arc<dyn Peers>) -> Self {
        ClusterTraces { broker, peers }
    }

    /// Queries a node's kernel state for a connection. May take a few seconds.
    pub async fn trace(&self, node: NodeId, order: ConnectionQuery) -> Result<Trace, Unreachable> {
        self.ask(node, order.with_id(0)).await
    }

    /// Queries a node's kernel state for a published port.
    pub async fn trace_port(
        &self,
        node: NodeId,
        order: PortQuery,
    ) -> Result<PortTrace, Unreachable> {
        self.ask(node, order.with_id(0)).await
    }

    /// Queries a node's use of resources; `None` if it does not respond in time.
    pub async fn stats(
        &self,
        node: NodeId,
        request: wire::NodeStatsRequest,
    ) -> Option<wire::NodeStats> {
        let query = wire::TraceRequest { stats: Some(request), ..wire::TraceRequest::default() };
        timeout(STATS_TIMEOUT, self.send(node, query)).await.ok()?.ok()?.stats
    }

    async fn ask<T>(&self, node: NodeId, query: wire::TraceRequest) -> Result<T, Unreachable>
    where
        T: TryFrom<wire::Trace, Error = ConvertError>,
    {
        self.send(node, query).await?.try_into().map_err(|error| {
            tracing::warn!(%node, %error, "malformed trace");
            Unreachable::Silent
        })
    }

    /// Queries a node, through whichever manager holds its session.
    async fn send(
        &self,
        node: NodeId,
        query: wire::TraceRequest,
    ) -> Result<wire::Trace, Unreachable> {
        let here = || self.broker.ask(node, query.clone());
        reach(self.peers.as_ref(), here, |_, channel| relayed(channel, node, query.clone())).await
    }
}

async fn relayed(
    channel: Channel,
    node: NodeId,
    query: wire::TraceRequest,
) -> Result<wire::Trace, Unreachable> {
    let request = wire::RelayTraceRequest { node_id: node.to_string(), request: Some(query) };
    let mut client = PeerClient::new(channel);
    match timeout(TRACE_TIMEOUT, client.relay_trace(request)).await {
        Ok(Ok(response)) => response.into_inner().trace.ok_or(Unreachable::NoSession),
        Ok(Err(status)) if status.code() == tonic::Code::DeadlineExceeded => {
            Err(Unreachable::Silent)
        }
        // A manager that is down holds no sessions either.
        Ok(Err(_)) | Err(_) => Err(Unreachable::NoSession),
    }
}
