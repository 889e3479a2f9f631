//! The handlers' connection to the cluster and to the local container engine.

use crate::engine::{Attacher, Attachments, Engine, TaskContainers, TaskHolder};
use crate::error::{ApiError, Result};
use std::path::PathBuf;
use std::sync::Arc;
use tonic::Code;
use tonic::transport::Channel;
use weft_client::{Client, Control, STALE};
use weft_proto::time::{Clock, Timestamp};
use weft_proto::wire;
use weft_proto::wire::local_client::LocalClient;

/// Connection to a cluster, shared by all handlers.
#[derive(Clone, Debug)]
pub struct Cluster {
    client: Client,
    /// The peer is the local daemon, which also serves calls about its node.
    is_local: bool,
    engine: Engine,
    tasks: TaskContainers,
    holder: Option<Arc<dyn TaskHolder>>,
    attachments: Option<Arc<Attachments>>,
    clock: Arc<dyn Clock>,
}

impl Cluster {
    /// Uses the local daemon and the node's container engine.
    pub fn local(channel: Channel, engine: Engine, clock: Arc<dyn Clock>) -> Self {
        Cluster { is_local: true, engine, ..Self::remote(channel, clock) }
    }

    /// Uses a remote manager, with the permissions of the channel's certificate.
    pub fn remote(channel: Channel, clock: Arc<dyn Clock>) -> Self {
        Cluster {
            client: Client::new(channel),
            is_local: false,
            engine: Engine::none(),
            tasks: TaskContainers::default(),
            holder: None,
            attachments: None,
            clock,
        }
    }

    /// Adds the containers of the node's tasks.
    #[must_use]
    pub fn with_task_containers(self, tasks: TaskContainers) -> Self {
        Cluster { tasks, ..self }
    }

    /// Lets clients stop these containers and start them again.
    #[must_use]
    pub fn with_task_holder(self, holder: Arc<dyn TaskHolder>) -> Self {
        Cluster { holder: Some(holder), ..self }
    }

    pub(crate) fn task_holder(&self) -> Option<&Arc<dyn TaskHolder>> {
        self.holder.as_ref()
    }

    /// Returns the same cluster and node, reached through another channel.
    #[must_use]
    pub fn through(&self, channel: Channel) -> Self {
        Cluster { client: Client::new(channel), ..self.clone() }
    }

    /// Returns the containers of the node's tasks.
    pub(crate) fn task_containers(&self) -> &TaskContainers {
        &self.tasks
    }

    /// Returns a client for calls about the cluster.
    pub(crate) fn control(&self) -> Control {
        self.client.control()
    }

    /// Returns a client for calls about this node.
    pub(crate) fn node(&self) -> Result<LocalClient<Channel>> {
        if self.is_local {
            return Ok(self.client.local());
        }
        Err(ApiError::unsupported(
            "this is a connection to a remote cluster: run the command on the node itself",
        ))
    }

    /// Describes the node at the other end of the connection.
    pub(crate) async fn info(&self) -> Result<wire::InfoResponse> {
        if self.is_local {
            let info = self.node()?.info(wire::InfoRequest {}).await?;
            return Ok(info.into_inner());
        }
        let request = wire::ListNodesRequest { read: STALE };
        match self.control().list_nodes(request).await {
            Ok(nodes) => Ok(remote_info(nodes.into_inner())),
            // Users who are restricted to a stack may use the manager, but not list nodes.
            Err(status) if status.code() == Code::PermissionDenied => {
                Ok(remote_info(wire::ListNodesResponse::default()))
            }
            Err(status) => Err(status.into()),
        }
    }

    /// Returns the node's container engine.
    pub(crate) fn engine(&self) -> &Engine {
        &self.engine
    }

    /// Lets the engine's containers join overlay networks. The API must be served at `socket`.
    #[must_use]
    pub fn with_attacher(self, attacher: Arc<dyn Attacher>, socket: PathBuf) -> Self {
        Cluster { attachments: Some(Arc::new(Attachments::new(attacher, socket))), ..self }
    }

    pub(crate) fn attachments(&self) -> Option<&Arc<Attachments>> {
        self.attachments.as_ref()
    }

    /// Returns the current time.
    pub(crate) fn now(&self) -> Timestamp {
        self.clock.timestamp()
    }
}

/// Describes a remote manager from its node list.
fn remote_info(nodes: wire::ListNodesResponse) -> wire::InfoResponse {
    let id = nodes.self_node_id;
    let own = nodes.nodes.into_iter().find(|node| node.id == id).unwrap_or_default();
    wire::InfoResponse {
        state: "manager".to_owned(),
        node_id: id,
        hostname: own.description.unwrap_or_default().hostname,
        data_addr: own.data_addr,
        ..wire::InfoResponse::default()
    }
}
