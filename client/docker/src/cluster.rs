//! Connects to the cluster: clients for the handlers.

use crate::engine::Engine;
use crate::error::{ApiError, Result};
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
    /// The daemon of this machine is at the other end, and answers for its node.
    is_local: bool,
    engine: Engine,
    clock: Arc<dyn Clock>,
}

impl Cluster {
    /// Calls the cluster through the daemon of this machine, and the node's own container engine.
    pub fn local(channel: Channel, engine: Engine, clock: Arc<dyn Clock>) -> Self {
        Cluster { client: Client::new(channel), is_local: true, engine, clock }
    }

    /// Calls the cluster through a manager elsewhere, with the rights of the channel's certificate.
    pub fn remote(channel: Channel, clock: Arc<dyn Clock>) -> Self {
        Cluster { client: Client::new(channel), is_local: false, engine: Engine::none(), clock }
    }

    /// Client for calls about the cluster.
    pub(crate) fn control(&self) -> Control {
        self.client.control()
    }

    /// Client for changes of this node.
    pub(crate) fn node(&self) -> Result<LocalClient<Channel>> {
        if self.is_local {
            return Ok(self.client.local());
        }
        Err(ApiError::unsupported(
            "this is a connection to a remote cluster: run the command on the node itself",
        ))
    }

    /// Describes the node that answers.
    pub(crate) async fn info(&self) -> Result<wire::InfoResponse> {
        if self.is_local {
            let info = self.node()?.info(wire::InfoRequest {}).await?;
            return Ok(info.into_inner());
        }
        let request = wire::ListNodesRequest { read: STALE };
        match self.control().list_nodes(request).await {
            Ok(nodes) => Ok(remote_info(nodes.into_inner())),
            // People of one stack may use the manager, but not look at nodes.
            Err(status) if status.code() == Code::PermissionDenied => {
                Ok(remote_info(wire::ListNodesResponse::default()))
            }
            Err(status) => Err(status.into()),
        }
    }

    /// The node's own container engine.
    pub(crate) fn engine(&self) -> &Engine {
        &self.engine
    }

    /// The time now.
    pub(crate) fn now(&self) -> Timestamp {
        self.clock.timestamp()
    }
}

/// Describes a remote manager by what it says of all nodes.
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
