//! Implements `weft.v1.Ca`: issues certificates to joining nodes and renews them.

use crate::ca::nat_check;
use crate::ca::nat_check::Probe;
use crate::consensus::propose::Proposer;
use crate::consensus::propose::retry::transact;
use crate::grpc_status::status;
use crate::rate_limit::{JOINS, RENEWALS, RateLimiter};
use crate::request_context;
use crate::request_context::LogLimiter;
use futures::future::BoxFuture;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use tokio::sync::Mutex;
use tokio::time::Instant;
use tonic::{Request, Response, Status};
use weft_commands::enrollment::enroll::JoiningNode;
use weft_commands::enrollment::error::CaError;
use weft_commands::enrollment::join_token::{Admission, admit};
use weft_commands::enrollment::reattest::{reattest, within_grace};
use weft_commands::enrollment::{enroll, join_approval};
use weft_core::entropy::Entropy;
use weft_core::membership::managers::manager_addrs;
use weft_core::store::State;
use weft_core::transaction::Decision;
use weft_pki::{Authority, CertificateChain, JoinToken, NodeIdentity, peer_of, source_network};
use weft_proto::command::{Change, Precondition};
use weft_proto::object::{Cluster, Node, ObjectKey};
use weft_proto::time::Clock;
use weft_proto::wire::ca_server::Ca;
use weft_proto::{NodeId, Role, wire};

/// Implements the gRPC service `weft.v1.Ca`, the same on every manager.
pub(crate) struct CaService {
    proposer: Arc<dyn Proposer>,
    clock: Arc<dyn Clock>,
    ids: Arc<dyn Entropy>,
    join_limit: RateLimiter<Option<IpAddr>>,
    /// For callers whose token is unknown here, so that they cannot starve the others.
    unknown_token_limit: RateLimiter<Option<IpAddr>>,
    renewal_limit: RateLimiter<NodeId>,
    /// Serializes joins on this manager: concurrent ones would choose the same numbers and have to
    /// retry.
    joining: Mutex<()>,
    refusals: LogLimiter,
    /// The manager that this runs on.
    node: Option<NodeId>,
    /// Without it, every machine counts as reachable.
    probe: Option<Box<Probe>>,
}

/// Holds the outcome of a join request.
enum Outcome {
    /// It is a node and has a certificate.
    Enrolled {
        node: Box<Node>,
        identity: NodeIdentity,
        chain: CertificateChain,
        /// Unlock key for a manager's disk, with autolock.
        unlock_key: Vec<u8>,
        policy: wire::CertificatePolicy,
    },
    /// It waits for approval.
    Pending { id: NodeId, role: Role },
}

impl CaService {
    /// Creates the service. Changes go through `proposer`, `clock` gives the certificates'
    /// validity, and node IDs come from `ids`.
    pub(crate) fn new(
        proposer: Arc<dyn Proposer>,
        clock: Arc<dyn Clock>,
        ids: Arc<dyn Entropy>,
    ) -> Self {
        Self {
            proposer,
            clock,
            ids,
            join_limit: RateLimiter::new(JOINS),
            unknown_token_limit: RateLimiter::new(JOINS),
            renewal_limit: RateLimiter::new(RENEWALS),
            joining: Mutex::new(()),
            refusals: LogLimiter::default(),
            node: None,
            probe: None,
        }
    }

    /// Sets the manager that this runs on. Responses list its address first, so that a node knows
    /// whom it has reached through another address.
    #[must_use]
    pub(crate) fn with_node(mut self, node: NodeId) -> Self {
        self.node = Some(node);
        self
    }

    /// Adds a probe that returns true if a machine answers at an address, even with a refusal.
    #[must_use]
    pub(crate) fn with_probe(
        mut self,
        probe: impl Fn(SocketAddr) -> BoxFuture<'static, bool> + Send + Sync + 'static,
    ) -> Self {
        self.probe = Some(Box::new(probe));
        self
    }

    async fn issue(
        &self,
        from: Option<IpAddr>,
        request: &wire::IssueRequest,
    ) -> Result<wire::IssueResponse, CaError> {
        // A malformed token is rejected before it costs anything.
        let token = JoinToken::parse(&request.token)?;
        let here = self.proposer.local_view();
        // Waiting nodes poll every second, and are exempt from the rate limit.
        if let Some(waits) = self.find_pending(&here, &token, request)? {
            return Ok(response(waits, Some(&*here), self.node));
        }
        self.wait_for_turn(&here, from, &token, request).await?;
        let id = NodeId::from_entropy(self.ids.bits());
        self.check_reachable(id, &token, request, from).await?;
        let _one_at_a_time = self.joining.lock().await;
        let done = transact(&*self.proposer, |state| self.decide(state, id, &token, request, from))
            .await?;
        log_outcome(&done.outcome, &token, from);
        Ok(response(done.outcome, Some(&done.view), self.node))
    }

    /// Delays the caller according to the rate limit. Callers whose token is unknown here have a
    /// limit of their own, and must then have a token that the other managers know.
    async fn wait_for_turn(
        &self,
        here: &State,
        from: Option<IpAddr>,
        token: &JoinToken,
        request: &wire::IssueRequest,
    ) -> Result<(), CaError> {
        let known = self.check_admission(here, token, request).is_ok();
        let limit = if known { &self.join_limit } else { &self.unknown_token_limit };
        let turn = limit.acquire(from.map(source_network), Instant::now());
        tokio::time::sleep_until(turn.map_err(CaError::Busy)?).await;
        if !known {
            // This replica may be stale. Checked before the lock that other joins wait for.
            self.check_admission(&*self.proposer.fresh_view().await?, token, request)?;
        }
        Ok(())
    }

    /// Refuses a new node that cannot work from behind its NAT. Probes take time, so they run before
    /// the lock that other joins wait for.
    async fn check_reachable(
        &self,
        id: NodeId,
        token: &JoinToken,
        request: &wire::IssueRequest,
        from: Option<IpAddr>,
    ) -> Result<(), CaError> {
        let Some(probe) = self.probe.as_ref().filter(|_| request.proof.is_none()) else {
            return Ok(());
        };
        // What is wrong with the request is reported by the transaction.
        let Ok(joining) = JoiningNode::read(id, token.role(), request, from) else {
            return Ok(());
        };
        if joining.description.external.observed.is_none() {
            return Ok(());
        }
        let view = self.proposer.fresh_view().await?;
        if join_approval::accepted(&view, &request.csr_der)?.is_some() {
            return Ok(());
        }
        // Only the holder of a token may make this manager connect somewhere.
        self.check_admission(&view, token, request)?;
        for (addr, refusal) in nat_check::required(&view, &joining) {
            if nat_check::is_of_another(&view, &joining, addr) || !probe(addr).await {
                return Err(refusal);
            }
        }
        Ok(())
    }

    /// Checks that the caller has a valid token or was approved.
    fn check_admission(
        &self,
        state: &State,
        token: &JoinToken,
        request: &wire::IssueRequest,
    ) -> Result<(), CaError> {
        let cluster = enroll::cluster(state)?;
        if join_approval::accepted(state, &request.csr_der)?.is_some() {
            return Ok(());
        }
        admit(state, &cluster, token, self.clock.now().into()).map(drop)
    }

    /// Finds a waiting node in the local state. A rejected one gets an error.
    fn find_pending(
        &self,
        here: &State,
        token: &JoinToken,
        request: &wire::IssueRequest,
    ) -> Result<Option<Outcome>, CaError> {
        let Some(issued) = here.join_token(token.secret().id()) else {
            return Ok(None);
        };
        let id = join_approval::id_of(&request.csr_der);
        let place = id.and_then(|id| join_approval::find(issued, id));
        match place {
            None => Ok(None),
            Some(node) if node.rejected => Err(CaError::Rejected(node.id)),
            Some(node) => Ok(Some(Outcome::Pending { id: node.id, role: issued.role })),
        }
    }

    /// Decides on the token, the node and its certificate request together, against one state.
    fn decide(
        &self,
        state: &State,
        id: NodeId,
        token: &JoinToken,
        request: &wire::IssueRequest,
        from: Option<IpAddr>,
    ) -> Result<Decision<Outcome>, CaError> {
        if let Some(waits) = self.find_pending(state, token, request)? {
            return Ok(unchanged(waits));
        }
        let cluster = enroll::cluster(state)?;
        if let Some(node) = join_approval::accepted(state, &request.csr_der)? {
            return self.certify(&cluster, node, request).map(unchanged);
        }
        let now = self.clock.now().into();
        let admission = admit(state, &cluster, token, now)?;
        request_context::set_actor(admission.identity());
        // Guards the transaction against a concurrent rotation of the root CA: its next step would
        // not wait for a node that it cannot see.
        let guard = Change::Guard {
            key: ObjectKey::Cluster,
            expect: Precondition::Version(cluster.meta.version),
        };
        if let Some(proof) = &request.proof {
            let trust = Authority::of(&cluster)?.trust().clone();
            let node = reattest(state, &trust, admission.role, request, proof)?;
            let mut changes = vec![guard, admission.consume(&cluster)];
            // The machine now has two tokens, and a revocation must end both.
            if node.join_token.is_some_and(|first| first != token.secret().id()) {
                changes.push(Change::update(Node { join_token: None, ..node.clone() }));
            }
            return Ok(Decision {
                changes,
                outcome: self.certify(&cluster, node.clone(), request)?,
            });
        }
        let mut joining = JoiningNode::read(id, admission.role, request, from)?;
        let Admission { role, issued } = &admission;
        if let Some(issued) = issued.as_ref().filter(|issued| issued.approve) {
            weft_pki::check_request(&request.csr_der)?;
            joining.id = join_approval::id_of(&request.csr_der).unwrap_or(id);
            let (id, role) = (joining.id, *role);
            let change = join_approval::add(state, &cluster, issued, joining, now)?;
            return Ok(Decision { changes: vec![change], outcome: Outcome::Pending { id, role } });
        }
        if let Some(issued) = issued {
            joining.labels = issued.labels.clone();
        }
        let enrolled = enroll::enroll(state, &cluster, &joining, token.secret().id(), now)?;
        let changes = [guard, admission.consume(&cluster)].into_iter().chain(enrolled.changes);
        Ok(Decision {
            changes: changes.collect(),
            outcome: self.certify(&cluster, enrolled.outcome, request)?,
        })
    }

    /// Issues the certificate of a new node.
    fn certify(
        &self,
        cluster: &Cluster,
        node: Node,
        request: &wire::IssueRequest,
    ) -> Result<Outcome, CaError> {
        let identity = NodeIdentity {
            cluster: cluster.id,
            role: match node.manager {
                Some(_) => Role::Manager,
                None => Role::Worker,
            },
            node: node.id,
        };
        let authority = Authority::of(cluster)?;
        let ttl = cluster.settings.certificate_ttl;
        let chain = authority.issue(&request.csr_der, &identity, self.clock.now(), ttl)?;
        let unlock_key = match (identity.role, &cluster.unlock_key) {
            (Role::Manager, Some(key)) => key.to_vec(),
            (Role::Manager | Role::Worker, _) => Vec::new(),
        };
        Ok(Outcome::Enrolled {
            node: Box::new(node),
            identity,
            chain,
            unlock_key,
            policy: authority.policy().clone(),
        })
    }

    async fn renew(
        &self,
        caller: Option<NodeIdentity>,
        csr_der: &[u8],
    ) -> Result<wire::RenewResponse, CaError> {
        let caller = caller.ok_or(CaError::NoIdentity)?;
        if self.proposer.local_view().node(caller.node).is_some() {
            self.renewal_limit.acquire(caller.node, Instant::now()).map_err(CaError::TooOften)?;
        }
        let view = self.proposer.fresh_view().await?;
        let cluster = enroll::cluster(&view)?;
        if caller.cluster != cluster.id {
            return Err(CaError::Stranger { node: caller.node, ours: cluster.id });
        }
        let node = view.node(caller.node).ok_or(CaError::Removed(caller.node))?;
        // The current role counts, neither that of the old certificate nor the future one: a
        // manager votes until the others have removed it.
        let role = match node.manager {
            Some(_) => Role::Manager,
            None => Role::Worker,
        };
        self.sign(&cluster, NodeIdentity { role, ..caller }, csr_der)
    }

    async fn renew_expired(
        &self,
        from: Option<IpAddr>,
        request: &wire::RenewExpiredRequest,
    ) -> Result<wire::RenewResponse, CaError> {
        // Anybody may call this, so only a caller with a valid proof costs the leader anything.
        let now = self.clock.timestamp();
        let caller = match within_grace(&self.proposer.local_view(), request, now) {
            Ok(caller) => caller,
            Err(refused) => {
                let turn =
                    self.unknown_token_limit.acquire(from.map(source_network), Instant::now());
                tokio::time::sleep_until(turn.map_err(CaError::Busy)?).await;
                return Err(refused);
            }
        };
        self.renewal_limit.acquire(caller.node, Instant::now()).map_err(CaError::TooOften)?;
        let view = self.proposer.fresh_view().await?;
        let caller = within_grace(&view, request, now)?;
        tracing::warn!(node = %caller.node, ?from, "renewing an expired certificate");
        self.sign(&*enroll::cluster(&view)?, caller, &request.csr_der)
    }

    fn sign(
        &self,
        cluster: &Cluster,
        identity: NodeIdentity,
        csr_der: &[u8],
    ) -> Result<wire::RenewResponse, CaError> {
        let (role, ttl) = (identity.role, cluster.settings.certificate_ttl);
        let authority = Authority::of(cluster)?;
        let chain = authority.issue(csr_der, &identity, self.clock.now(), ttl)?;
        tracing::info!(node = %identity.node, %role, "certificate renewed");
        Ok(wire::RenewResponse {
            chain_der: der(&chain),
            role: wire::NodeRole::from(role).into(),
            certificates: Some(authority.policy().clone()),
        })
    }
}

fn response(outcome: Outcome, view: Option<&State>, here: Option<NodeId>) -> wire::IssueResponse {
    let cluster = view.and_then(State::cluster).map(|cluster| cluster.id);
    // A node without a certificate waits for approval.
    let waits = matches!(outcome, Outcome::Pending { .. });
    let (node, role, chain_der, manager, given) = match outcome {
        Outcome::Enrolled { node, identity, chain, unlock_key, policy } => {
            let chain = der(&chain);
            let given = (unlock_key, Some(policy));
            (node.id, identity.role, chain, node.manager, given)
        }
        Outcome::Pending { id, role } => (id, role, Vec::new(), None, (Vec::new(), None)),
    };
    let own = manager.map(|manager| manager.addr);
    let answering = view.and_then(|view| view.node(here?)?.manager).map(|manager| manager.addr);
    let mut managers = view.map(manager_addrs).unwrap_or_default();
    managers.sort_by_key(|addr| Some(*addr) != answering);
    wire::IssueResponse {
        node_id: node.to_string(),
        cluster_id: cluster.map(|id| id.to_string()).unwrap_or_default(),
        role: wire::NodeRole::from(role).into(),
        chain_der,
        manager_addrs: managers
            .into_iter()
            .filter(|addr| Some(*addr) != own)
            .map(|addr| addr.to_string())
            .collect(),
        raft_id: manager.map_or(0, |manager| manager.raft_id),
        waits,
        unlock_key: given.0,
        certificates: given.1,
        ingress_pool: view
            .and_then(State::cluster)
            .map(|cluster| cluster.settings.ingress_pool.to_string())
            .unwrap_or_default(),
    }
}

/// Returns a decision that changes nothing.
fn unchanged(outcome: Outcome) -> Decision<Outcome> {
    Decision { changes: Vec::new(), outcome }
}

/// Logs which token admitted which node, and from where.
fn log_outcome(outcome: &Outcome, token: &JoinToken, from: Option<IpAddr>) {
    let token = token.secret().id();
    match outcome {
        Outcome::Enrolled { node, identity, .. } => tracing::info!(
            node = %node.id, hostname = %node.description.hostname, role = %identity.role,
            data_addr = %node.data_addr, token = token.short(), ?from, "node joined"
        ),
        Outcome::Pending { id, role } => tracing::info!(
            node = %id, %role, token = token.short(), ?from, "node is waiting for approval"
        ),
    }
}

fn der(chain: &CertificateChain) -> Vec<Vec<u8>> {
    chain.certificates().iter().map(|der| der.as_ref().to_vec()).collect()
}

#[tonic::async_trait]
impl Ca for CaService {
    async fn issue(
        &self,
        request: Request<wire::IssueRequest>,
    ) -> Result<Response<wire::IssueResponse>, Status> {
        let from = peer_of(request.extensions()).map(|peer| peer.remote);
        match self.issue(from.map(|from| from.ip()), request.get_ref()).await {
            Ok(response) => Ok(Response::new(response)),
            Err(error) => {
                if let Some(skipped) = self.refusals.allow(Instant::now()) {
                    tracing::warn!(?from, skipped, %error, "join refused");
                }
                Err(status(error))
            }
        }
    }

    async fn renew(
        &self,
        request: Request<wire::RenewRequest>,
    ) -> Result<Response<wire::RenewResponse>, Status> {
        let caller = peer_of(request.extensions()).and_then(|peer| peer.node);
        let response = self.renew(caller, &request.get_ref().csr_der).await.map_err(status)?;
        Ok(Response::new(response))
    }

    async fn renew_expired(
        &self,
        request: Request<wire::RenewExpiredRequest>,
    ) -> Result<Response<wire::RenewResponse>, Status> {
        let from = peer_of(request.extensions()).map(|peer| peer.remote.ip());
        Ok(Response::new(self.renew_expired(from, request.get_ref()).await.map_err(status)?))
    }
}
