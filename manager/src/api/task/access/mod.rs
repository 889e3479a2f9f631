//! Serves `weft exec`, `weft run`, `weft cp` and `weft forward`: finds the task, writes the audit
//! record, and connects the client to the task's agent.

mod audit;
mod revocation;
mod target;

use crate::agents::access::{AgentLink, Frames, relay};
use crate::api::control_service::{ControlService, RpcResult, with_scope};
use audit::AccessRecord;
use futures::StreamExt;
use revocation::{CallerPermissions, check_permitted};
use std::sync::Arc;
use std::time::Duration;
use target::{check_node, started_task, waiting_task};
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout};
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use tonic::{Request, Status, Streaming};
use weft_commands::error::ApiError;
use weft_core::caller::Scope;
use weft_core::store::State;
use weft_pki::{UserProof, peer_of};
use weft_proto::access::{AccessOperation, FRAMES};
use weft_proto::object::Task;
use weft_proto::resumable::CLIENT_LEFT;
use weft_proto::wire::access_frame::Kind;
use weft_proto::{NodeId, wire};

/// Timeout for the first frame of a stream.
const FIRST_FRAME_TIMEOUT: Duration = Duration::from_secs(10);

/// The client side of a stream into a task.
pub(in crate::api) struct AccessClient {
    /// Frames from the client.
    pub(in crate::api) frames: Frames,
    pub(in crate::api) scope: Scope,
    /// The authenticated user; `None` for root on a manager.
    pub(in crate::api) proof: Option<Arc<UserProof>>,
}

/// Opens a stream into a task. It closes when the caller's permissions are revoked.
pub(in crate::api) async fn open(
    api: &ControlService,
    request: Request<Streaming<wire::AccessFrame>>,
) -> RpcResult<Frames> {
    let proof = peer_of(request.extensions()).and_then(|peer| peer.user);
    let (scope, frames) = with_scope(request)?;
    api.open_access(AccessClient { frames: frames.boxed(), scope, proof }).await
}

/// Checks whether the caller could open a stream into a running task.
pub(in crate::api) async fn check(
    api: &ControlService,
    scope: &Scope,
    start: wire::AccessStart,
) -> RpcResult<()> {
    let view = api.view().await?;
    let (task, _) = find(&view, scope, &start.target)?;
    let order = AccessOperation::try_from(start).map_err(ApiError::Field)?;
    Ok(check_permitted(&view, scope, &task, &order)?)
}

impl ControlService {
    /// Implements [`open`] independently of the transport.
    pub(in crate::api) async fn open_access(&self, mut client: AccessClient) -> RpcResult<Frames> {
        let first = timeout(FIRST_FRAME_TIMEOUT, client.frames.next())
            .await
            .map_err(|_| Status::deadline_exceeded("timed out waiting for the first frame"))?;
        let Some(Kind::Start(start)) = first.transpose()?.and_then(|frame| frame.kind) else {
            return Err(
                Status::invalid_argument("the first frame must specify the operation").into()
            );
        };
        let target = start.target.clone();
        let order = AccessOperation::try_from(start).map_err(ApiError::Field)?;
        match &order {
            AccessOperation::Forward(ports) => self.forward(client, &target, ports).await,
            AccessOperation::Connect { port, ticket } => {
                self.connect(client, &order, *port, ticket).await
            }
            AccessOperation::Exec(_)
            | AccessOperation::Attach
            | AccessOperation::ReadFiles { .. }
            | AccessOperation::WriteFiles { .. } => {
                let view = self.view().await?;
                let (task, node) = match order == AccessOperation::Attach {
                    true => waiting_task(&view, &client.scope, &target)?,
                    false => find(&view, &client.scope, &target)?,
                };
                check_permitted(&view, &client.scope, &task, &order)?;
                let link = self.link(&view, &task, node).await?;
                let record = AccessRecord::begin(self, &task, &order).await?;
                let unlimited = CancellationToken::new();
                self.begin(client, link, &task, &order, unlimited, Some(record)).await
            }
        }
    }

    /// Permits connections to ports for as long as the stream is open.
    async fn forward(
        &self,
        mut client: AccessClient,
        target: &str,
        ports: &[u16],
    ) -> RpcResult<Frames> {
        let view = self.view().await?;
        let (task, _) = find(&view, &client.scope, target)?;
        let order = AccessOperation::Forward(ports.to_vec());
        check_permitted(&view, &client.scope, &task, &order)?;
        let record = AccessRecord::begin(self, &task, &order).await?;
        let (number, ports) = (self.bits(), ports.to_vec());
        let ticket = self.tickets.issue(number, target, ports, task.id);
        let begun = Kind::Begun(wire::AccessBegun {
            task_id: task.id.to_string(),
            task_name: task.name(),
            ticket: ticket.id().to_owned(),
            source: None,
        });
        let (to_client, response) = mpsc::channel(FRAMES);
        let permissions = CallerPermissions::new(&client, task.id, &order);
        let (store, stop) = (self.replica.store.clone(), self.replica.stop.clone());
        tokio::spawn(async move {
            let began = Instant::now();
            // The queue is empty, and a disconnected client is noticed below.
            let _ = to_client.try_send(Ok(begun.into()));
            let left = async { while let Some(Ok(_)) = client.frames.next().await {} };
            tokio::select! {
                () = to_client.closed() => {}
                () = left => {}
                // A client that does not read is disconnected anyway.
                why = permissions.cut_off(&store, &stop) => drop(to_client.try_send(Err(why))),
            }
            // The record may have to wait for a leader.
            drop((ticket, to_client));
            record.end(began.elapsed(), Some(&wire::AccessEnded::default())).await;
        });
        Ok(ReceiverStream::new(response).boxed())
    }

    /// Opens a connection for a port forward. Each one goes to a currently running task, so a
    /// forward survives updates of its service.
    async fn connect(
        &self,
        client: AccessClient,
        order: &AccessOperation,
        port: u16,
        ticket: &str,
    ) -> RpcResult<Frames> {
        let refused = |error: crate::agents::access::BadTicket| {
            Status::failed_precondition(error.to_string())
        };
        let (target, ended) = self.tickets.check(ticket, port).map_err(refused)?;
        let view = self.replica.store.view();
        let (task, node) = find(&view, &client.scope, &target)?;
        check_permitted(&view, &client.scope, &task, order)?;
        if !self.tickets.is_recorded(ticket, task.id) {
            AccessRecord::begin(self, &task, &AccessOperation::Forward(vec![port])).await?;
            self.tickets.recorded(ticket, task.id);
        }
        let link = self.link(&view, &task, node).await?;
        self.begin(client, link, &task, order, ended, None).await
    }

    async fn link(&self, state: &State, task: &Task, node: NodeId) -> Result<AgentLink, Status> {
        let access = self.access.as_ref().ok_or_else(|| {
            Status::unimplemented("this manager does not support access to tasks")
        })?;
        access.open(node).await.map_err(|error| {
            let host = state.node(node).map_or(node.short(), |node| &node.description.hostname);
            Status::unavailable(format!(
                "{} cannot be reached: its node {host}: {error}",
                task.name()
            ))
        })
    }

    /// Sends the request to the agent, then relays frames until the stream closes or `ended` is
    /// cancelled.
    async fn begin(
        &self,
        client: AccessClient,
        link: AgentLink,
        task: &Task,
        order: &AccessOperation,
        ended: CancellationToken,
        record: Option<AccessRecord>,
    ) -> RpcResult<Frames> {
        let start = Kind::Start(wire::AccessStart {
            target: task.id.to_string(),
            kind: Some(order.into()),
        });
        // If the agent is gone, the relay reports it.
        let _ = link.to_agent.send(start.into()).await;
        let (to_client, response) = mpsc::channel(FRAMES);
        let permissions = CallerPermissions::new(&client, task.id, order);
        let (store, stop) = (self.replica.store.clone(), self.replica.stop.clone());
        let resumable = *order == AccessOperation::Attach
            && task.spec.options.attached.is_some_and(|streams| streams.resumable);
        tokio::spawn(async move {
            let started = Instant::now();
            let cut = async {
                tokio::select! {
                    why = permissions.cut_off(&store, &stop) => why,
                    () = ended.cancelled() => Status::cancelled("the port forward was closed"),
                }
            };
            let (to_agent, agent_lost) = (link.to_agent.clone(), CancellationToken::new());
            let link = link.notifying_loss(agent_lost.clone());
            let ended = relay(client.frames, to_client, link, cut).await;
            if resumable && ended.is_none() && !stop.is_cancelled() && !agent_lost.is_cancelled() {
                // Without this frame, the node stops the command after a timeout.
                let _ = to_agent.try_send(Kind::Signal(CLIENT_LEFT).into());
            }
            drop(to_agent);
            if let Some(record) = record {
                record.end(started.elapsed(), ended.as_ref()).await;
            }
        });
        Ok(ReceiverStream::new(response).boxed())
    }
}

/// Finds a started task, and checks that its node supports access.
fn find(state: &State, scope: &Scope, target: &str) -> RpcResult<(Arc<Task>, NodeId)> {
    let task = started_task(state, scope, target)?;
    let node = check_node(state, &task)?;
    Ok((task, node))
}
