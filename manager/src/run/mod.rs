//! Runs a manager in the daemon, with its log, its threads and the control port, and shuts it down.

mod allowances;
mod announce_addr;
mod assembly;
mod autolock;
mod bulk_channels;
mod console_sessions;
mod control_endpoint;
mod control_port;
mod handover;
mod host_names;
mod isolation;
mod load;
mod manager_peers;
mod partial_partition;
mod presence_report;
mod previous_root;
mod rekey;
mod removed_nodes;
mod start_error;
mod threads;
mod user_directory;

pub use assembly::{Assembly, AssemblyConfig};
pub use control_endpoint::ControlEndpoint;
pub use start_error::StartError;

#[cfg(test)]
mod tests;

pub use crate::consensus::vault::{Vault, key_file};
pub use weft_raft::KeyFileError;

use crate::acme::http_client::AuthorityClients;
use crate::agents::sessions::SessionRegistry;
use crate::api::{FlowControl, SizeLimited};
use crate::auth::authz::{Authorize, AuthorizeLayer};
use crate::blobs::Upstream;
use crate::ca::{CertifyError, certify, certify_host};
use crate::consensus::propose::{ProposeError, Proposer};
use crate::consensus::{
    ClusterProposer, ConsensusDialer, ManagerDialer, ManagerProtocols, StoreMachine, log_mark,
    raft_config,
};
use crate::leader::{NetworkProbe, TcpProbe};
use crate::metrics::{CallCounts, ManagerMetrics, count_leaders};
use crate::registries::ImageRegistries;
use crate::run::console_sessions::ConsoleSessions;
use crate::run::control_port::ControlPort;
use crate::run::host_names::host_names;
use crate::run::threads::Threads;
use crate::store::Store;
use async_recursion::async_recursion as boxed;
use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, SystemTime};
use tokio::net::TcpListener;
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;
use tonic::transport::Channel;
use tower::Layer;
use weft_core::entropy::Entropy;
use weft_pki::host_certificate::HostCertificate;
use weft_pki::{Credentials, LiveCredentials, PeerIdentity};
use weft_proto::command::Change;
use weft_proto::defaults::CONTROL_PORT;
use weft_proto::metrics::{Counter, Registry};
use weft_proto::object::Node;
use weft_proto::time::Clock;
use weft_proto::{ClusterId, NodeId};
use weft_raft::{Dialer, Member, RaftId, RaftNode};

/// Time for agents to reconnect to other managers before this one stops; then their sessions are
/// closed.
const AGENT_HANDOVER_TIMEOUT: Duration = Duration::from_secs(2);

/// Holds the configuration of a manager.
pub struct ManagerConfig {
    /// This node.
    pub node: NodeId,
    /// Its cluster.
    pub cluster: ClusterId,
    /// Its Raft ID.
    pub raft_id: u64,
    /// Advertise address.
    pub addr: SocketAddr,
    /// Directory of the Raft log and snapshots.
    pub dir: PathBuf,
    /// Directory of the data of stored images.
    pub image_dir: PathBuf,
    /// Encryption keys of the log.
    pub vault: Arc<Vault>,
    /// Loads the key that encrypts the history of problems; without one, that is not saved.
    pub local_key: Box<dyn Fn() -> Option<weft_pki::LocalKey> + Send + Sync>,
    /// Certificate and key of the node.
    pub credentials: Arc<LiveCredentials>,
    /// Listener of the control port.
    pub listener: TcpListener,
    /// Clock for timestamps.
    pub clock: Arc<dyn Clock>,
    /// Random source for IDs.
    pub entropy: Arc<dyn Entropy>,
    /// Resolves image digests; with `None`, images are run by tag.
    pub images: Option<Arc<dyn ImageRegistries>>,
    /// Downloads images for the cache; with `None`, nodes pull from the registries.
    pub upstream: Option<Arc<dyn Upstream>>,
    /// Connects to the CA of HTTP routes, the API of the DNS provider, and the receivers of
    /// notifications.
    pub authorities: Arc<dyn AuthorityClients>,
    /// The parts of the daemon that have metrics.
    pub metrics: Registry,
    /// The nodes across NAT whose machines have just responded through the tunnel.
    pub answering: watch::Receiver<BTreeSet<NodeId>>,
}

impl std::fmt::Debug for ManagerConfig {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ManagerConfig")
            .field("node", &self.node)
            .field("addr", &self.addr)
            .field("dir", &self.dir)
            .finish_non_exhaustive()
    }
}

/// Explains why the cluster was not created.
#[derive(Debug, thiserror::Error)]
pub enum BootstrapError {
    /// The log has entries already.
    #[error(transparent)]
    Bootstrap(#[from] weft_raft::BootstrapError),
    /// The first transaction was not committed.
    #[error(transparent)]
    Propose(#[from] ProposeError),
}

/// Handle to a running manager. Clones share everything.
#[derive(Clone)]
pub struct Manager {
    raft: RaftNode,
    store: Arc<Store>,
    proposer: Arc<ClusterProposer>,
    presence: Arc<SessionRegistry>,
    control: ControlEndpoint,
    authorize: AuthorizeLayer,
    authorize_console: AuthorizeLayer,
    stop: CancellationToken,
    locked: watch::Receiver<u64>,
    tasks: Arc<Mutex<JoinSet<()>>>,
    threads: Arc<Threads>,
}

impl std::fmt::Debug for Manager {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Manager").field("raft", &self.raft).finish_non_exhaustive()
    }
}

impl Manager {
    /// Starts all parts. The manager takes part in consensus immediately after a restart, after
    /// [`Manager::bootstrap`], or when the leader adds it.
    #[expect(
        clippy::too_many_lines,
        reason = "wires all components together, with a few lines for each"
    )]
    #[boxed]
    pub async fn start(config: ManagerConfig) -> Result<Manager, StartError> {
        let store = Arc::new(Store::default());
        let dialer = Arc::new(ManagerDialer(config.credentials.clone(), Handle::current()));
        let threads = Arc::new(Threads::start().map_err(StartError::Threads)?);
        let protocols = Arc::new(ManagerProtocols::new(store.clone()));
        let consensus_dialer = Arc::new(ConsensusDialer(
            config.credentials.clone(),
            threads.consensus.clone(),
            protocols.clone(),
        ));
        let raft = consensus(&config, &store, consensus_dialer.clone(), &threads.consensus).await?;
        let stop = CancellationToken::new();
        let (followed, locked_at) = watch::channel(0);
        let Assembly {
            proposer,
            control,
            services,
            mut tasks,
            loops,
            blobs,
            membership,
            sessions: presence,
            load,
        } = Assembly::start(AssemblyConfig {
            consensus_dialer,
            threads: Some(threads.clone()),
            image_dir: config.image_dir,
            local_key: config.local_key,
            locked_at,
            images: config.images,
            upstream: config.upstream,
            authorities: config.authorities,
            machines: Arc::new(NetworkProbe {
                tcp: TcpProbe { port: CONTROL_PORT },
                answering: config.answering,
            }),
            stop: stop.clone(),
            ..AssemblyConfig::isolated(
                &raft,
                &store,
                dialer.clone(),
                config.clock.clone(),
                config.entropy,
                &config.dir,
            )
        });
        load.watch(threads.sessions.clone());

        let calls = CallCounts::default();
        let metrics = ManagerMetrics {
            raft: raft.clone(),
            store: store.clone(),
            members: control.members.clone(),
            sessions: presence.clone(),
            leaders: Counter::default(),
            loops: loops.counts,
            calls: calls.clone(),
            judge: loops.judge.clone(),
            clock: config.clock.clone(),
        };
        let control = FlowControl::new(SizeLimited::new(control), store.clone());
        let services = services.add_service(control.clone());
        let authorize = AuthorizeLayer::tls(store.clone()).with_protocols(protocols);
        let sessions = ConsoleSessions { store: store.clone(), clock: config.clock };
        let port = ControlPort {
            services,
            calls: calls.clone(),
            authorize: authorize.clone(),
            credentials: config.credentials.clone(),
            load,
            stop: stop.clone(),
        };

        port.serve(config.listener, &threads, &mut tasks).map_err(StartError::Threads)?;
        tasks.spawn(blobs.run());
        tasks.spawn(loops.judge.save(stop.clone()));
        tasks.spawn(publish(metrics, config.metrics, stop.clone()));
        tasks.spawn(announce_addr::keep(
            store.clone(),
            raft.clone(),
            membership,
            dialer.clone(),
            config.addr,
            stop.clone(),
        ));
        let (locked, locked_seen) = watch::channel(0);
        let (seen, held) = (store.clone(), config.vault.clone());
        tasks.spawn(autolock::follow(seen, proposer.clone(), held, locked, followed, stop.clone()));
        tasks.spawn(log_mark::follow(store.clone(), loops.log_mark.clone(), stop.clone()));
        let retire = rekey::retire(config.dir, raft.clone(), config.vault, stop.clone());
        tasks.spawn(retire);
        tasks.spawn(removed_nodes::follow(
            store.clone(),
            raft.clone(),
            config.cluster,
            config.credentials.clone(),
            stop.clone(),
        ));
        // It looks at every entry, which would otherwise wake a second thread on each follower.
        let previous_root = previous_root::follow(store.clone(), config.credentials, stop.clone());
        tasks.spawn_on(previous_root, &threads.consensus);

        Ok(Manager {
            raft,
            store,
            proposer,
            presence,
            control: ControlEndpoint(calls.layer(control)),
            authorize,
            authorize_console: AuthorizeLayer::console(Arc::new(sessions)),
            stop,
            locked: locked_seen,
            tasks: Arc::new(Mutex::new(tasks)),
            threads,
        })
    }

    /// Creates a cluster of this manager alone, with these first objects.
    #[boxed]
    pub async fn bootstrap(&self, changes: Vec<Change>) -> Result<(), BootstrapError> {
        self.raft.bootstrap().await?;
        self.proposer.propose(changes).await?;
        Ok(())
    }

    /// Returns the control service, for the daemon's Unix socket.
    pub fn control(&self) -> ControlEndpoint {
        self.control.clone()
    }

    /// Returns the control service with the permissions of sessions, for the console's socket.
    pub fn console_control(&self) -> Authorize<ControlEndpoint> {
        self.authorize_console.layer(self.control.clone())
    }

    /// Connects to the control service on behalf of a client of another port of this manager. The
    /// same permissions apply as on the control port.
    pub fn channel_as(&self, peer: PeerIdentity) -> Channel {
        let (control, authorize) = (self.control.clone(), self.authorize.clone());
        let runtime = self.threads.users.clone();
        weft_pki::channel_as(peer, move |stream| {
            let mut server = weft_pki::server().layer(authorize.clone());
            let one = tokio_stream::once(Ok::<_, std::io::Error>(stream));
            let serving = server.add_service(control.clone()).serve_with_incoming(one);
            runtime.spawn(async move {
                if let Err(err) = serving.await {
                    tracing::debug!(%err, "an in-process connection failed");
                }
            });
        })
    }

    /// Issues a certificate for a port of this manager whose clients check host names: for the node's
    /// addresses and host name, and these other names. `None` if the local state does not know the node.
    ///
    /// # Errors
    /// Those of [`certify_host`](crate::ca::certify_host).
    pub fn certify_host(
        &self,
        others: &[String],
        now: SystemTime,
    ) -> Result<Option<HostCertificate>, CertifyError> {
        let view = self.proposer.local_view();
        let me = self.raft.status().borrow().me.node_id;
        let (Some(node), Some(cluster)) = (view.node(me), view.cluster()) else {
            return Ok(None);
        };
        let hosts = host_names(node, others);
        certify_host(cluster, &hosts, now).map(Some)
    }

    /// Returns the cluster's root certificate in the local state, DER.
    pub fn root_certificate(&self) -> Option<Vec<u8>> {
        let view = self.proposer.local_view();
        view.cluster().map(|cluster| cluster.root_certificate.clone())
    }

    /// Completes when a node has reported whether it has a container engine.
    pub fn engine_reported(&self, node: NodeId) -> impl Future<Output = ()> + use<> {
        let mut views = self.store.subscribe();
        let has_reported = |node: &Arc<Node>| !node.description.container_engine.is_empty();
        async move { drop(views.wait_for(|view| view.node(node).is_some_and(has_reported)).await) }
    }

    /// Returns a token that is cancelled when this manager stops.
    pub fn stopping(&self) -> CancellationToken {
        self.stop.child_token()
    }

    /// Issues a new certificate for this manager from the local state; `None` if that does not know
    /// it as a manager.
    ///
    /// # Errors
    /// The cluster's root CA is not usable, or this machine has no randomness.
    pub fn certify(&self, now: SystemTime) -> Result<Option<Credentials>, CertifyError> {
        let view = self.proposer.local_view();
        let me = self.raft.status().borrow().me.node_id;
        let manages = view.node(me).is_some_and(|node| node.manager.is_some());
        let cluster = view.cluster().filter(|_| manages);
        cluster.map(|cluster| certify(cluster, me, now)).transpose()
    }

    /// Returns the leader, as far as known here.
    pub fn leader(&self) -> Option<Member> {
        self.raft.status().borrow().leader
    }

    /// Checks that a majority of the managers is reachable. Waits for an election before it returns
    /// false.
    #[boxed]
    pub async fn has_quorum(&self) -> bool {
        self.proposer.fresh_view().await.is_ok()
    }

    /// Counts how often the vault was locked again with a rotated unlock key.
    pub fn locked(&self) -> watch::Receiver<u64> {
        self.locked.clone()
    }

    /// Returns the addresses of the other managers, as far as known here.
    pub fn others(&self) -> Vec<SocketAddr> {
        let status = self.raft.status().borrow().clone();
        status
            .members
            .values()
            .filter(|member| member.raft_id != status.me.raft_id)
            .map(|member| member.addr)
            .collect()
    }

    /// Returns the addresses of the other voting managers.
    fn voters(&self) -> Vec<SocketAddr> {
        let status = self.raft.status().borrow().clone();
        status
            .members
            .values()
            .filter(|member| member.raft_id != status.me.raft_id)
            .filter(|member| status.voters.contains(&member.raft_id))
            .map(|member| member.addr)
            .collect()
    }

    /// Resolves with the reason if the manager cannot continue and the process must end.
    #[boxed]
    pub async fn failed(&self) -> String {
        self.raft.failed().await
    }

    /// Shuts down gracefully: transfers leadership and hands the agents over to other managers,
    /// then closes all sessions and releases the log.
    #[boxed]
    pub async fn shutdown(&self) {
        handover::transfer_leadership(&self.raft).await;
        let others = self.voters();
        if !others.is_empty() {
            self.presence.hand_over(&others, AGENT_HANDOVER_TIMEOUT).await;
        }
        self.stop.cancel();
        let mut tasks = std::mem::take(&mut *self.tasks.lock());
        let ended = async { while tasks.join_next().await.is_some() {} };
        // Open streams of users could last indefinitely, so they are closed.
        drop(tokio::time::timeout(Duration::from_secs(1), ended).await);
        tasks.abort_all();
        self.raft.shutdown().await;
        self.threads.stop();
    }
}

/// Publishes the metrics until `stop`.
async fn publish(metrics: ManagerMetrics, registry: Registry, stop: CancellationToken) {
    let leaders = count_leaders(metrics.raft.status(), metrics.leaders.clone());
    let _published = registry.add("manager", Arc::new(metrics));
    stop.run_until_cancelled(leaders).await;
}

/// Starts the Raft node, which applies its log to `store`.
async fn consensus(
    config: &ManagerConfig,
    store: &Arc<Store>,
    dialer: Arc<dyn Dialer>,
    runtime: &Handle,
) -> Result<RaftNode, StartError> {
    let me = Member { raft_id: RaftId(config.raft_id), node_id: config.node, addr: config.addr };
    let raft = raft_config(me, config.cluster, &config.dir, &config.vault).map_err(|source| {
        StartError::Keys { dir: config.dir.clone(), node: config.node, source }
    })?;
    let machine = Arc::new(StoreMachine::new(store.clone()));
    let started = runtime.spawn(RaftNode::start(raft, machine, dialer)).await;
    started.map_err(|panic| StartError::Threads(panic.into()))?.map_err(|source| {
        let (dir, source) = (config.dir.clone(), Box::new(source));
        if source.is_damage() {
            let node = config.node;
            StartError::Damaged { dir, node, source }
        } else {
            StartError::Raft { dir, source }
        }
    })
}
