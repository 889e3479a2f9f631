//! Defines the routing state: one revision of the cluster's routes.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use weft_proto::assignment::HttpRouterRecord;
use weft_proto::object::{Data, MovedPort};
use weft_proto::{ServiceId, TaskId};
use weft_routes::Table;

/// One revision of the routes. Immutable: an update replaces it.
#[derive(Debug)]
pub(crate) struct State {
    /// Revision of the cluster's state.
    pub(crate) revision: u64,
    /// Settings of this node's router.
    pub(crate) settings: HttpRouterRecord,
    /// Whether a route needs the HTTPS port, which is closed otherwise.
    pub(crate) serves_https: bool,
    /// All routes with their services.
    pub(crate) table: Table<Arc<RoutedService>>,
    /// All services, including those that only forward authentication calls.
    pub(crate) services: BTreeMap<ServiceId, Arc<RoutedService>>,
}

/// A service with routes.
#[derive(Debug)]
pub(crate) struct RoutedService {
    pub(crate) id: ServiceId,
    pub(crate) name: String,
    /// Tasks that get new requests.
    pub(crate) backends: Vec<Arc<Backend>>,
    /// Those of them that are passed over while a nearer one is usable.
    pub(crate) far: BTreeSet<TaskId>,
    /// The data of the secrets that its labels refer to, by the names used there.
    pub(crate) secrets: BTreeMap<String, Data>,
}

/// A task of a service. The same object is carried over from one state to the next.
#[derive(Debug)]
pub(crate) struct Backend {
    pub(crate) task: TaskId,
    /// Task name, as in `web.1`.
    pub(crate) name: String,
    pub(crate) addr: Ipv4Addr,
    pub(crate) moved: Option<MovedPort>,
    /// Requests in flight to this task, across all threads. Upgraded connections do not count.
    pub(crate) open: Arc<AtomicUsize>,
}

impl Backend {
    /// Returns where the task takes the requests of a route to this port.
    pub(crate) fn socket(&self, port: u16) -> SocketAddr {
        let moved = self.moved.filter(|moved| moved.new == port);
        (self.addr, moved.map_or(port, |moved| moved.old)).into()
    }
}
