//! Lets standalone containers join attachable overlay networks.
//!
//! The engine gets a bridge network with the name of the overlay network, its [`stand_in`]. So the
//! engine itself records which containers are on it and with which aliases, publishes their ports
//! and routes them to the outside. Each running container on a stand-in gets a second interface,
//! on the overlay network ([`sync`]). [`requests`] prepares for that, and [`responses`] shows the
//! overlay network in place of the stand-in.

mod container;
mod create;
mod requests;
mod responses;
mod stand_in;
mod sync;

pub use sync::follow_containers;

use crate::cluster::Cluster;
use crate::engine::engine_api::EngineApi;
use crate::error::Result;
use axum::extract::{Request, State};
use axum::middleware::Next;
use axum::response::Response;
use container::Container;
use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;
use tokio::sync::{Mutex, RwLock};
use tonic::Status;
use weft_proto::attachment::{Attachment, AttachmentSpec, START_PATH};
use weft_proto::{TaskId, wire};

/// Connects the containers of this node to overlay networks.
#[tonic::async_trait]
pub trait Attacher: fmt::Debug + Send + Sync {
    /// Lists the attachments of this node.
    fn list(&self) -> Vec<Attachment>;

    /// Finds a network that containers may attach to, by name or ID.
    async fn find_network(&self, target: &str) -> Result<wire::Network, Status>;

    /// Puts the container whose first process is `pid` on exactly these networks, and returns when
    /// it can use them.
    async fn attach(&self, spec: &AttachmentSpec, pid: u32) -> Result<(), Status>;

    /// Takes a container off all overlay networks.
    async fn detach(&self, task: TaskId) -> Result<(), Status>;
}

/// What all requests share.
#[derive(Debug)]
pub(crate) struct Attachments {
    attacher: Arc<dyn Attacher>,
    /// The socket on which this API is served, for the containers' runtime.
    own_socket: PathBuf,
    /// Containers on stand-ins, by ID. The engine cannot be asked about one while it starts.
    known: Mutex<BTreeMap<String, Container>>,
    /// Held while a container is compared with its attachment.
    syncing: Mutex<()>,
    /// Held while a stand-in is created.
    creating: Mutex<()>,
    /// Shared while a stand-in waits for its container, exclusive while unused ones are removed.
    stand_ins: RwLock<()>,
}

impl Attachments {
    pub(crate) fn new(attacher: Arc<dyn Attacher>, own_socket: PathBuf) -> Self {
        Attachments {
            attacher,
            own_socket,
            known: Mutex::default(),
            syncing: Mutex::default(),
            creating: Mutex::default(),
            stand_ins: RwLock::default(),
        }
    }
}

/// The attachments of this node, and its engine.
#[derive(Clone, Debug)]
struct Node {
    shared: Arc<Attachments>,
    engine: EngineApi,
}

impl Node {
    fn of(cluster: &Cluster) -> Option<Node> {
        let shared = Arc::clone(cluster.attachments()?);
        Some(Node { shared, engine: EngineApi(cluster.engine().socket()?) })
    }
}

/// Middleware for the requests that may concern a container on an overlay network.
pub(crate) async fn with_attachments(
    State(cluster): State<Cluster>,
    request: Request,
    next: Next,
) -> Result<Response> {
    let Some(node) = Node::of(&cluster) else {
        return Ok(next.run(request).await);
    };
    let (method, path) = (request.method().clone(), request.uri().path().to_owned());
    let parts: Vec<&str> = path.split('/').filter(|part| !part.is_empty()).collect();
    match (method.as_str(), parts.as_slice()) {
        ("POST", _) if path == START_PATH => node.attach_starting(request.uri()).await,
        ("POST", ["containers", "create"]) => node.create(request, next).await,
        ("POST", ["containers", id, "start" | "restart"]) => node.start(id, request, next).await,
        ("POST", ["containers", id, "stop" | "kill" | "rename"])
        | ("DELETE", ["containers", id]) => Ok(node.change(id, request, next).await),
        ("POST", ["networks", id, "connect"]) => node.connect(id, request, next).await,
        ("POST", ["networks", id, "disconnect"]) => node.disconnect(id, request, next).await,
        ("DELETE", ["networks", id]) => node.remove_network(&cluster, id, request, next).await,
        ("GET", ["containers", "json"] | ["containers", _, "json"]) => {
            node.show_containers(next.run(request).await).await
        }
        ("GET", ["networks"]) => responses::without_stand_ins(next.run(request).await).await,
        ("GET", ["networks", id]) => node.show_network(id, request, next).await,
        _ => Ok(next.run(request).await),
    }
}
