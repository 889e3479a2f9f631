//! Defines what the router works by: one revision of the cluster's routes.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use weft_proto::assignment::HttpRouterRecord;
use weft_proto::object::Data;
use weft_proto::{ServiceId, TaskId};
use weft_routes::Table;

/// One revision of the routes. Never changes: a new one replaces it.
#[derive(Debug)]
pub(crate) struct State {
    /// Revision of the cluster's state.
    pub(crate) revision: u64,
    /// Settings of this node's router.
    pub(crate) settings: HttpRouterRecord,
    /// All routes with their services.
    pub(crate) table: Table<Arc<RoutedService>>,
}

/// A service with routes.
#[derive(Debug)]
pub(crate) struct RoutedService {
    /// Service ID.
    pub(crate) id: ServiceId,
    /// Service name.
    pub(crate) name: String,
    /// Tasks that get new requests.
    pub(crate) backends: Vec<Arc<Backend>>,
    /// Data of the secrets that its labels name, by the names that are written there.
    pub(crate) secrets: BTreeMap<String, Data>,
}

/// A task of a service. It stays the same object from one state to the next.
#[derive(Debug)]
pub(crate) struct Backend {
    /// Task ID.
    pub(crate) task: TaskId,
    /// Task name, as in `web.1`.
    pub(crate) name: String,
    /// Address.
    pub(crate) addr: Ipv4Addr,
    /// Open requests to it, from all threads. Connections that were upgraded do not count.
    pub(crate) open: AtomicUsize,
}
