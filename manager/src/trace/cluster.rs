//! Traces connections through all managers (fan-out).

use crate::logs::Peers;
use crate::trace::{NoTrace, TraceBroker};
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use std::fmt;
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
pub struct ClusterTraces {
    broker: TraceBroker,
    peers: Arc<dyn Peers>,
}

impl fmt::Debug for ClusterTraces {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClusterTraces").finish_non_exhaustive()
    }
}

impl ClusterTraces {
    /// Traces through `broker` and `peers`.
    pub fn new(broker: TraceBroker, peers: Arc<dyn Peers>) -> Self {
        ClusterTraces { broker, peers }
    }

    /// Queries a node's kernel state for a connection. May take a few seconds.
    pub async fn trace(&self, node: NodeId, order: ConnectionQuery) -> Result<Trace, NoTrace> {
        self.ask(node, order.with_id(0)).await
    }

    /// Queries a node's kernel state for a published port.
    pub async fn trace_port(&self, node: NodeId, order: PortQuery) -> Result<PortTrace, NoTrace> {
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

    async fn ask<T>(&self, node: NodeId, query: wire::TraceRequest) -> Result<T, NoTrace>
    where
        T: TryFrom<wire::Trace, Error = ConvertError>,
    {
        self.send(node, query).await?.try_into().map_err(|error| {
            tracing::warn!(%node, %error, "malformed trace");
            NoTrace::Silent
        })
    }

    /// Queries a node, through whichever manager holds its session.
    async fn send(&self, node: NodeId, query: wire::TraceRequest) -> Result<wire::Trace, NoTrace> {
        match self.broker.ask(node, query.clone()).await {
            Err(NoTrace::NoSession) => self.through_others(node, query).await,
            response => response,
        }
    }

    async fn through_others(
        &self,
        node: NodeId,
        query: wire::TraceRequest,
    ) -> Result<wire::Trace, NoTrace> {
        let request = wire::RelayTraceRequest { node_id: node.to_string(), request: Some(query) };
        let mut requested: FuturesUnordered<_> = self
            .peers
            .channels()
            .into_iter()
            .map(|(_, channel)| relayed(channel, request.clone()))
            .collect();
        let mut last = NoTrace::NoSession;
        while let Some(response) = requested.next().await {
            match response {
                Ok(trace) => return Ok(trace),
                Err(NoTrace::Silent) => last = NoTrace::Silent,
                Err(NoTrace::NoSession) => {}
            }
        }
        Err(last)
    }
}

async fn relayed(
    channel: Channel,
    request: wire::RelayTraceRequest,
) -> Result<wire::Trace, NoTrace> {
    let mut client = PeerClient::new(channel);
    match timeout(TRACE_TIMEOUT, client.relay_trace(request)).await {
        Ok(Ok(response)) => response.into_inner().trace.ok_or(NoTrace::NoSession),
        Ok(Err(status)) if status.code() == tonic::Code::DeadlineExceeded => Err(NoTrace::Silent),
        // A manager that is down holds no sessions either.
        Ok(Err(_)) | Err(_) => Err(NoTrace::NoSession),
    }
}
