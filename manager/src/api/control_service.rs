//! Defines the control service and the helpers that its RPC handlers share.

use crate::acme::http_client::{AuthorityClients, NoAuthorities};
use crate::agents::access::{ClusterAccess, Tickets};
use crate::agents::logs::LogSource;
use crate::agents::trace::ClusterTraces;
use crate::api::image::registry_timeout::RegistryTimeouts;
use crate::api::login::Logins;
use crate::api::{ManagerLocks, Replica};
use crate::blobs::Blobs;
use crate::consensus::propose::Proposer;
use crate::consensus::propose::retry::{
    Committed, Consistency, Idempotent, transact, transact_idempotent,
};
use crate::grpc_status::RpcError;
use crate::judge::Judge;
use crate::membership::members::Members;
use crate::registries::ImageRegistries;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use tonic::{Request, Status};
use weft_commands::error::ApiError;
use weft_commands::lookup;
use weft_commands::seen::Seen;
use weft_core::caller::Scope;
use weft_core::entropy::Entropy;
use weft_core::store::{State, View};
use weft_core::transaction::Decision;
use weft_proto::time::{Clock, Timestamp};
use weft_proto::{CommandId, NodeId, ServiceId, wire};

pub(super) type RpcResult<T> = Result<T, RpcError>;

tokio::task_local! {
    /// What the caller of the current request has seen. It binds each transaction of the handler.
    pub(super) static SEEN: Option<Seen>;
}

/// Returns the caller that the authorization has added to a request, and the message.
pub(super) fn with_scope<T>(mut request: Request<T>) -> Result<(Scope, T), Status> {
    match request.extensions_mut().remove() {
        Some(scope) => Ok((scope, request.into_inner())),
        None => Err(Status::unauthenticated("the caller of this request is unknown")),
    }
}

/// Implements the gRPC service `weft.v1.Control`, the same on every manager.
pub struct ControlService {
    pub(crate) proposer: Arc<dyn Proposer>,
    pub(crate) ids: Arc<dyn Entropy>,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) logs: Arc<dyn LogSource>,
    pub(crate) members: Arc<dyn Members>,
    pub(crate) replica: Replica,

    pub(crate) tracing: Option<ClusterTraces>,
    pub(crate) images: Option<Arc<dyn ImageRegistries>>,
    pub(crate) registry_timeouts: RegistryTimeouts,
    pub(crate) locks: Option<Arc<dyn ManagerLocks>>,
    pub(crate) access: Option<ClusterAccess>,
    pub(crate) tickets: Tickets,
    pub(crate) blobs: Option<Arc<Blobs>>,
    pub(crate) judge: Option<Arc<Judge>>,
    pub(crate) http_clients: Arc<dyn AuthorityClients>,
    pub(crate) logins: Logins,
}

impl ControlService {
    /// Creates a service that reaches neither nodes nor anything outside the cluster.
    ///
    /// Changes go through `proposer`, IDs come from `ids`, `clock` decides
    /// when tokens expire, task output comes from `logs`, `members` knows the managers, and watches
    /// follow `replica`.
    pub fn new(
        proposer: Arc<dyn Proposer>,
        ids: Arc<dyn Entropy>,
        clock: Arc<dyn Clock>,
        logs: Arc<dyn LogSource>,
        members: Arc<dyn Members>,
        replica: Replica,
    ) -> Self {
        Self {
            proposer,
            ids,
            clock,
            logs,
            members,
            replica,

            tracing: None,
            images: None,
            registry_timeouts: RegistryTimeouts::default(),
            locks: None,
            access: None,
            tickets: Tickets::default(),
            blobs: None,
            judge: None,
            http_clients: Arc::new(NoAuthorities),
            logins: Logins::default(),
        }
    }

    /// Adds what it takes to compare the version that a caller has seen.
    pub(super) fn seen(&self, scope: &Scope, version: wire::SeenVersion) -> Seen {
        let timeline = self.judge.as_ref().map(|judge| judge.timeline());
        Seen { version, scope: scope.clone(), timeline, now: self.now() }
    }

    pub(super) fn judge(&self) -> Result<&Arc<Judge>, Status> {
        self.judge.as_ref().ok_or_else(|| Status::unimplemented("this manager lists no problems"))
    }

    pub(super) fn blobs(&self) -> Result<&Blobs, Status> {
        self.blobs.as_deref().ok_or_else(|| Status::unimplemented("this manager stores no images"))
    }

    pub(super) fn now(&self) -> Timestamp {
        self.clock.timestamp()
    }

    /// Returns random bits for a new ID.
    pub(super) fn bits(&self) -> u128 {
        self.ids.bits()
    }

    pub(super) async fn view(&self) -> Result<View, ApiError> {
        Ok(self.proposer.fresh_view().await?)
    }

    /// Commits a transaction idempotently: once, however often a request with this `id` arrives.
    pub(super) async fn transact_idempotent<T: Send>(
        &self,
        id: Option<CommandId>,
        consistency: Consistency,
        decide: impl FnMut(&State) -> Result<Decision<T>, ApiError> + Send,
    ) -> Result<Idempotent<T>, ApiError> {
        transact_idempotent(&*self.proposer, id, consistency, with_checks(decide)).await
    }

    /// The same, decided on a linearizable view.
    pub(super) async fn commit<T: Send>(
        &self,
        id: Option<CommandId>,
        decide: impl FnMut(&State) -> Result<Decision<T>, ApiError> + Send,
    ) -> Result<Idempotent<T>, ApiError> {
        self.transact_idempotent(id, Consistency::Linearizable, decide).await
    }

    /// Commits a transaction without an idempotency key: a repeated request is a new one.
    pub(super) async fn transact<T: Send>(
        &self,
        decide: impl FnMut(&State) -> Result<Decision<T>, ApiError> + Send,
    ) -> Result<Committed<T>, ApiError> {
        transact(&*self.proposer, with_checks(decide)).await
    }

    /// Chooses the read consistency for a change of a service. A full name or ID refers to the same
    /// service in every state that has it, and the change is rejected if that service was modified
    /// in the meantime, so the local state is sufficient. An ID prefix depends on all other
    /// services.
    pub(super) fn consistency_for(&self, target: &str) -> Consistency {
        lookup::exact_service(&self.replica.store.view(), target)
            .map_or(Consistency::Linearizable, |_| Consistency::Local)
    }

    pub(super) async fn read(&self, options: Option<wire::ReadOptions>) -> Result<View, ApiError> {
        match options.unwrap_or_default() {
            wire::ReadOptions { stale: true, min_revision } => {
                self.replica.wait_for_revision(min_revision).await
            }
            wire::ReadOptions { stale: false, .. } => self.view().await,
        }
    }

    pub(super) fn shown(&self, view: &View) -> Option<wire::Shown> {
        let this = self.members.this_node();
        let node = view.node(this);
        Some(wire::Shown {
            revision: view.revision(),
            node_id: this.to_string(),
            hostname: node.map(|node| node.description.hostname.clone()).unwrap_or_default(),
        })
    }

    /// Returns the revision that each node's kernel has applied; `None` while that is not known
    /// here.
    pub(super) fn applied(&self) -> Option<BTreeMap<NodeId, u64>> {
        self.members.applied()
    }

    pub(super) fn leader(&self) -> String {
        self.members.leader().map(|node| node.to_string()).unwrap_or_default()
    }
}

/// Makes a decision fail if its object is no longer as the caller has seen it, or if it stores something
/// that must wait until all nodes are upgraded.
fn with_checks<T>(
    mut decide: impl FnMut(&State) -> Result<Decision<T>, ApiError> + Send,
) -> impl FnMut(&State) -> Result<Decision<T>, ApiError> + Send {
    let seen = SEEN.try_with(Clone::clone).ok().flatten();
    move |state: &State| {
        let decision = match &seen {
            Some(seen) => seen.check(state, decide(state))?,
            None => decide(state)?,
        };
        weft_core::upgrade::check_changes(state, &decision.changes)?;
        Ok(decision)
    }
}

impl fmt::Debug for ControlService {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ControlService").finish_non_exhaustive()
    }
}

/// Logs a removal and returns the ID for the response. If an earlier attempt of the same request
/// removed the object, only the caller's `target` is known.
pub(super) fn removed_id<T: fmt::Display>(
    removed: Idempotent<T>,
    kind: &str,
    target: &str,
) -> String {
    match removed.parts().0 {
        Some(id) => {
            tracing::info!(kind, %id, "removed");
            id.to_string()
        }
        // IDs of all kinds have the same format.
        None => match target.parse::<ServiceId>() {
            Ok(id) => id.to_string(),
            Err(_) => String::new(),
        },
    }
}
