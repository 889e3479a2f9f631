//! Runs the connectivity traces that a manager asks for (`weft explain`), and answers its
//! requests for the use of resources (`weft stats`).

use crate::agent::{Agent, Diagnostics, leader_probe};
use crate::stats::Sampler;
use async_trait::async_trait;
use std::fmt;
use std::sync::Arc;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tracing::warn;
use weft_desired::{Desired, KeyTable};
use weft_proto::trace::{ConnectionQuery, PortQuery, PortTrace, Trace, TraceQuery};
use weft_proto::wire;
use weft_proto::wire::agent_message::Kind;

/// Maximum number of concurrent traces per session. A user runs one; a faulty manager must not make
/// this node scan the network.
const MAX_CONCURRENT_TRACES: usize = 8;

/// Maximum number of concurrent requests for the use of resources: one for each viewer.
const MAX_CONCURRENT_STATS: usize = 64;

/// The node's state at the time of a trace.
#[derive(Clone, Debug, Default)]
pub struct NodeSnapshot {
    /// The desired state.
    pub desired: Arc<Desired>,
    /// The keys shared with other nodes.
    pub keys: Arc<KeyTable>,
    /// The revision that has been applied.
    pub applied: u64,
}

/// Traces connections through this node's kernel.
#[async_trait]
pub trait Tracer: Send + Sync + fmt::Debug {
    /// Traces the path from a task to a name or address. Takes a few seconds if the target does not
    /// respond.
    async fn trace(&self, order: &ConnectionQuery, known: &NodeSnapshot) -> Trace;

    /// Traces the path from a published port to its tasks. Takes as long.
    async fn trace_port(&self, order: &PortQuery, known: &NodeSnapshot) -> PortTrace;
}

/// The running traces of one session. They are cancelled when it closes.
#[derive(Debug)]
pub(super) struct RunningTraces {
    tracer: Arc<dyn Tracer>,
    sampler: Arc<Sampler>,
    up: mpsc::Sender<wire::AgentMessage>,
    running: JoinSet<()>,
    /// Apart from the traces, so that viewers cannot crowd those out.
    measuring: JoinSet<()>,
}

impl RunningTraces {
    pub(super) fn new(sources: &Diagnostics, up: mpsc::Sender<wire::AgentMessage>) -> Self {
        RunningTraces {
            tracer: Arc::clone(&sources.tracer),
            sampler: Arc::clone(&sources.sampler),
            up,
            running: JoinSet::new(),
            measuring: JoinSet::new(),
        }
    }

    /// Starts a trace. A refused request gets no reply: the manager times out.
    pub(super) fn begin(&mut self, request: wire::TraceRequest, agent: &Agent) {
        while self.running.try_join_next().is_some() {}
        let id = request.id;
        if let Some(stats) = request.stats {
            return self.measure(id, stats, agent);
        }
        let question = match TraceQuery::try_from(request) {
            Ok(question) if self.running.len() < MAX_CONCURRENT_TRACES => question,
            Ok(_) => return warn!("trace request rejected: too many traces are running"),
            Err(error) => return warn!(%error, "invalid trace request"),
        };
        let known = NodeSnapshot {
            desired: Arc::clone(&agent.desired.borrow()),
            keys: Arc::clone(&agent.config.keys.borrow()),
            applied: *agent.applied.borrow(),
        };
        let (tracer, up) = (Arc::clone(&self.tracer), self.up.clone());
        self.running.spawn(async move {
            let trace = match &question {
                TraceQuery::Connection(order) => (&tracer.trace(order, &known).await).into(),
                TraceQuery::Port(order) => (&tracer.trace_port(order, &known).await).into(),
            };
            let report = wire::TraceReport { id, trace: Some(trace) };
            let kind = Some(Kind::Trace(report));
            // The session is over if this fails.
            let _ = up.send(wire::AgentMessage { kind }).await;
        });
    }

    fn measure(&mut self, id: u64, request: wire::NodeStatsRequest, agent: &Agent) {
        while self.measuring.try_join_next().is_some() {}
        if self.measuring.len() >= MAX_CONCURRENT_STATS {
            return warn!("request for the use of resources rejected: too many are running");
        }
        let desired = Arc::clone(&agent.desired.borrow());
        let (sampler, up) = (Arc::clone(&self.sampler), self.up.clone());
        self.measuring.spawn(async move {
            let stats = Some(if request.connect_to.is_empty() {
                sampler.report(request, &desired).await
            } else {
                leader_probe::report(&request.connect_to).await
            });
            let trace = Some(wire::Trace { stats, ..wire::Trace::default() });
            let kind = Some(Kind::Trace(wire::TraceReport { id, trace }));
            // The session is over if this fails.
            let _ = up.send(wire::AgentMessage { kind }).await;
        });
    }
}
