//! Tests a whole manager over real connections.

mod audit;
mod users;

use crate::ca::{BootstrapParams, bootstrap};
use crate::consensus::vault::Vault;
use crate::run::{Manager, ManagerConfig};
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::net::TcpListener;
use weft_core::fixture;
use weft_pki::{
    CertificateChain, Credentials, Expect, JoinToken, LiveCredentials, PrivateKey, RootCert,
    certificate_request, channel, enrol_channel,
};
use weft_proto::metrics::Registry;
use weft_proto::time::{Clock, SystemClock};
use weft_proto::wire::ca_client::CaClient;
use weft_proto::wire::membership_client::MembershipClient;
use weft_proto::{defaults, wire};

fn ids() -> impl Fn() -> u128 + Send + Sync + 'static {
    static NEXT: AtomicU64 = AtomicU64::new(1);
    || u128::from(NEXT.fetch_add(1, Ordering::Relaxed))
}

struct World {
    manager: Manager,
    addr: SocketAddr,
    root: RootCert,
    token: String,
}

fn params() -> BootstrapParams {
    BootstrapParams {
        unlock_key: None,
        description: fixture::node(1).description,
        data_addr: fixture::node(1).data_addr,
        advertise_addr: "192.0.2.1:2377".parse().unwrap(),
        settings: defaults::settings(),
        now: SystemClock.now(),
        cluster: ids()(),
        node: ids()(),
    }
}

/// A cluster of one manager with its log in `dir`.
async fn founded(dir: &Path) -> World {
    let params = params();
    let advertise_addr = params.advertise_addr;
    let founded = bootstrap(params).unwrap();
    let root = founded.credentials.root().clone();
    let config = settings(dir, &founded.credentials).await;
    let addr = config.addr;
    let config = ManagerConfig { raft_id: founded.raft_id, addr: advertise_addr, ..config };
    let manager = Manager::start(config).await.unwrap();
    manager.bootstrap(founded.changes).await.unwrap();
    World { manager, addr, root, token: founded.worker_token.expose().to_owned() }
}

impl World {
    /// A connection of a worker that joined.
    async fn worker(&self) -> MembershipClient<tonic::transport::Channel> {
        self.worker_at(2).await
    }

    /// The response to machine `n`, which wants to join as a worker.
    async fn ask_to_join(&self, token: &str, key: &PrivateKey, n: u16) -> wire::IssueResponse {
        let node = fixture::node(n);
        let request = wire::IssueRequest {
            token: token.to_owned(),
            csr_der: certificate_request(key).unwrap(),
            description: Some((&node.description).into()),
            data_addr: node.data_addr.to_string(),
            advertise_addr: String::new(),
            proof: None,
            availability: 0,
        };
        let pinned = JoinToken::parse(token).unwrap().root();
        let mut ca = CaClient::new(enrol_channel(self.addr, pinned));
        ca.issue(request).await.unwrap().into_inner()
    }

    /// As [`World::worker`], with this number in its name and address.
    async fn worker_at(&self, n: u16) -> MembershipClient<tonic::transport::Channel> {
        let key = PrivateKey::generate().unwrap();
        let issued = self.ask_to_join(&self.token, &key, n).await;
        let chain = CertificateChain::from_der(issued.chain_der).unwrap();
        let own = Credentials::new(key, chain, self.root.clone()).unwrap();
        let live = LiveCredentials::new(own).unwrap();
        MembershipClient::new(channel(self.addr, live, Expect::any_manager()))
    }
}

#[tokio::test]
async fn node_that_left_is_notified_and_then_disconnected() {
    let dir = tempfile::tempdir().unwrap();
    let world = founded(&dir.path().join("raft")).await;
    let mut worker = world.worker().await;
    let mut stays = world.worker().await;
    worker.depart(wire::DepartRequest::default()).await.unwrap();
    // An unknown node is told that it has left, for as long as it gets responses at all.
    let cut = async {
        while worker.depart(wire::DepartRequest::default()).await.is_ok() {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    let cut = tokio::time::timeout(Duration::from_secs(30), cut).await;
    cut.expect("the connection is cut and no new one is taken");
    stays.depart(wire::DepartRequest::default()).await.unwrap();
    world.manager.shutdown().await;
}

/// The configuration of a manager, the same at each call for the same credentials.
async fn settings(dir: &Path, credentials: &Credentials) -> ManagerConfig {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    ManagerConfig {
        node: credentials.identity().node,
        cluster: credentials.identity().cluster,
        raft_id: 1,
        addr: listener.local_addr().unwrap(),
        dir: dir.to_owned(),
        vault: Arc::new(Vault::beside(dir)),
        credentials: LiveCredentials::new(credentials.clone()).unwrap(),
        listener,
        clock: Arc::new(SystemClock),
        entropy: Arc::new(ids()),
        images: None,
        local_key: Box::new(|| None),
        image_dir: dir.join("images"),
        upstream: None,
        authorities: Arc::new(crate::acme::http_client::NoAuthorities),
        metrics: Registry::default(),
        answering: tokio::sync::watch::Sender::default().subscribe(),
    }
}

#[tokio::test]
async fn missing_key_or_corrupt_log_error_explains_the_recovery() {
    let dir = tempfile::tempdir().unwrap();
    let raft = dir.path().join("raft");
    let founding = bootstrap(params()).unwrap();
    let credentials = founding.credentials;
    let manager = Manager::start(settings(&raft, &credentials).await).await.unwrap();
    manager.bootstrap(founding.changes).await.unwrap();
    manager.shutdown().await;
    let rejection = async || {
        let again = Manager::start(settings(&raft, &credentials).await).await;
        let error = again.err().unwrap();
        assert!(error.must_rejoin(), "{error:?}");
        let text = error.to_string();
        let node = credentials.identity().node;
        assert!(
            text.contains(&format!("weft node demote {node}"))
                && text.contains(&format!("weft node promote {node}")),
            "{text}"
        );
        error
    };

    let key = crate::run::key_file(&raft);
    let kept = std::fs::read(&key).unwrap();
    std::fs::remove_file(&key).unwrap();
    let error = rejection().await;
    assert!(matches!(error, crate::run::StartError::Keys { .. }), "{error:?}");
    assert!(!key.exists(), "no other key takes its place");
    std::fs::write(&key, kept).unwrap();

    let segment = raft.join("wal/00000001.log");
    let mut bytes = std::fs::read(&segment).unwrap();
    bytes[600] ^= 1;
    std::fs::write(&segment, &bytes).unwrap();
    let error = rejection().await;
    assert!(matches!(error, crate::run::StartError::Damaged { .. }), "{error:?}");

    bytes[600] ^= 1;
    std::fs::write(&segment, &bytes).unwrap();
    let manager = Manager::start(settings(&raft, &credentials).await).await;
    manager.unwrap().shutdown().await;
}
