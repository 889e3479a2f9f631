//! Serves the gRPC call that agents hold their session on.

use crate::agents::access::{AccessBroker, Frames};
use crate::agents::dispatcher::delta_log::DeltaLog;
use crate::agents::dispatcher::offload::Offload;
use crate::agents::dispatcher::response_body::DispatcherService;
use crate::agents::dispatcher::session::removed;
use crate::agents::dispatcher::status_batcher::Reporter;
use crate::agents::dispatcher::{SessionTimings, attachment_calls, response_body, session};
use crate::agents::logs::LogBroker;
use crate::agents::sessions::SessionRegistry;
use crate::agents::trace::TraceBroker;
use crate::consensus::propose::Proposer;
use crate::store::Store;
use futures::StreamExt;
use std::fmt;
use std::sync::Arc;
use tokio::sync::{Mutex, Semaphore};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tonic::{Request, Response, Status, Streaming};
use weft_core::entropy::Entropy;
use weft_proto::time::Clock;
use weft_proto::wire::dispatcher_server;
use weft_proto::{NodeId, wire};

/// Maximum number of messages queued for a slow agent (backpressure). Few: later changes are merged
/// into one delta.
pub(super) const OUTBOX: usize = 8;
/// Maximum number of sessions that receive their snapshot at the same time.
const MAX_SNAPSHOTS: usize = 64;

/// Dependencies and settings of a dispatcher.
pub struct DispatcherConfig {
    /// This manager's replica of the state.
    pub store: Arc<Store>,
    /// Proposes task statuses.
    pub proposer: Arc<dyn Proposer>,
    /// Limits the times that agents report.
    pub clock: Arc<dyn Clock>,
    /// Identifies the history after a setback.
    pub entropy: Arc<dyn Entropy>,
    /// Requests task logs.
    pub logs: Arc<LogBroker>,
    /// Requests connection traces.
    pub traces: TraceBroker,
    /// Waits for the streams that agents open.
    pub access: AccessBroker,
    /// Registry of sessions, shared with the reports to the leader.
    pub sessions: Arc<SessionRegistry>,
    /// Cancelled when this manager stops: all sessions end, and agents move to another one.
    pub shutdown: CancellationToken,
    /// Periods and timeouts.
    pub timings: SessionTimings,
}

impl fmt::Debug for DispatcherConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DispatcherConfig").finish_non_exhaustive()
    }
}

pub(super) struct Shared {
    pub(super) store: Arc<Store>,
    pub(super) proposer: Arc<dyn Proposer>,
    pub(super) clock: Arc<dyn Clock>,
    pub(super) entropy: Arc<dyn Entropy>,
    pub(super) logs: Arc<LogBroker>,
    pub(super) traces: TraceBroker,
    pub(super) access: AccessBroker,
    pub(super) sessions: Arc<SessionRegistry>,
    pub(super) shutdown: CancellationToken,
    pub(super) timings: SessionTimings,
    pub(super) reporter: Reporter,
    pub(super) delta_log: DeltaLog,
    pub(super) snapshot_permits: Semaphore,
    pub(super) offload: Offload,
    /// Held while a container is attached.
    pub(super) attaching: Mutex<()>,
    tasks: TaskTracker,
}

/// Serves sessions with agents. Clones share them.
#[derive(Clone)]
pub struct Dispatcher {
    pub(super) shared: Arc<Shared>,
}

impl fmt::Debug for Dispatcher {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Dispatcher")
            .field("sessions", &self.shared.tasks.len())
            .finish_non_exhaustive()
    }
}

impl Dispatcher {
    /// Creates a dispatcher. Sessions start, and statuses are written, only while
    /// [`Dispatcher::run`] runs.
    pub fn new(config: DispatcherConfig) -> Self {
        let reporter = Reporter::new(
            Arc::clone(&config.store),
            Arc::clone(&config.proposer),
            Arc::clone(&config.sessions),
            config.timings,
        );
        let delta_log = DeltaLog::new(Arc::clone(&config.store));
        Dispatcher {
            shared: Arc::new(Shared {
                store: config.store,
                proposer: config.proposer,
                clock: config.clock,
                entropy: config.entropy,
                logs: config.logs,
                traces: config.traces,
                access: config.access,
                sessions: config.sessions,
                shutdown: config.shutdown,
                timings: config.timings,
                reporter,
                delta_log,
                snapshot_permits: Semaphore::new(MAX_SNAPSHOTS),
                offload: Offload::new(),
                attaching: Mutex::default(),
                tasks: TaskTracker::new(),
            }),
        }
    }

    /// Writes task statuses until shutdown, then returns once every session has ended.
    pub async fn run(&self) {
        tokio::select! {
            () = self.shared.shutdown.cancelled() => {}
            () = self.shared.reporter.run() => {}
            () = self.shared.delta_log.run(self.shared.timings.delta_interval, &self.shared.sessions) => {}
        }
        self.shared.tasks.close();
        self.shared.tasks.wait().await;
    }

    /// Returns the gRPC service for the control port.
    pub fn service(&self) -> DispatcherService {
        DispatcherService(dispatcher_server::DispatcherServer::new(self.clone()))
    }

    /// Rejects agents whose node is not in the cluster.
    async fn admit(&self, node: NodeId) -> Result<(), Status> {
        if self.shared.store.view().node(node).is_some() {
            return Ok(());
        }
        // It may have joined through another manager just now.
        let view = self
            .shared
            .proposer
            .fresh_view()
            .await
            .map_err(|error| Status::unavailable(error.to_string()))?;
        view.node(node).ok_or_else(|| removed(&view, node))?;
        // The session reads this manager's own state.
        self.shared.store.wait_for(view.revision()).await;
        Ok(())
    }
}

/// Returns the node that makes a call.
fn caller<T>(request: &Request<T>) -> Result<NodeId, Status> {
    let node = weft_pki::peer_of(request.extensions())
        .and_then(|peer| peer.node)
        .ok_or_else(|| Status::unauthenticated("this call needs a node's certificate"))?;
    Ok(node.node)
}

#[tonic::async_trait]
impl dispatcher_server::Dispatcher for Dispatcher {
    // The messages are in the body that is attached to the response.
    type SessionStream = tokio_stream::Empty<Result<wire::ManagerMessage, Status>>;

    async fn session(
        &self,
        request: Request<Streaming<wire::AgentMessage>>,
    ) -> Result<Response<Self::SessionStream>, Status> {
        let node = caller(&request)?;
        if self.shared.shutdown.is_cancelled() {
            return Err(Status::unavailable("this manager is stopping"));
        }
        self.admit(node).await?;
        let (outbound, body) = response_body::channel(OUTBOX);
        let source = weft_pki::peer_of(request.extensions()).map(|peer| peer.remote.ip());
        let session =
            session::serve(Arc::clone(&self.shared), node, source, request.into_inner(), outbound);
        self.shared.tasks.spawn(session);
        let mut response = Response::new(tokio_stream::empty());
        response.extensions_mut().insert(body);
        Ok(response)
    }

    type AccessStream = Frames;

    async fn access(
        &self,
        request: Request<Streaming<wire::AccessFrame>>,
    ) -> Result<Response<Self::AccessStream>, Status> {
        let node = caller(&request)?;
        let frames = request.into_inner().boxed();
        let to_agent = self.shared.access.answer(node, frames).await?;
        Ok(Response::new(to_agent))
    }

    async fn find_attachable_network(
        &self,
        request: Request<wire::FindAttachableNetworkRequest>,
    ) -> Result<Response<wire::Network>, Status> {
        let (node, target) = (caller(&request)?, request.into_inner().target);
        attachment_calls::find_network(&self.shared, node, &target).await.map(Response::new)
    }

    async fn attach(
        &self,
        request: Request<wire::AttachRequest>,
    ) -> Result<Response<wire::Task>, Status> {
        let node = caller(&request)?;
        attachment_calls::attach(&self.shared, node, request.into_inner()).await.map(Response::new)
    }

    async fn detach(
        &self,
        request: Request<wire::DetachRequest>,
    ) -> Result<Response<wire::DetachResponse>, Status> {
        let (node, task) = (caller(&request)?, request.into_inner().task_id);
        attachment_calls::detach(&self.shared, node, &task).await?;
        Ok(Response::new(wire::DetachResponse {}))
    }
}
