//! In these tests the test process acts as the router: it listens on the socket, so it is adopted
//! as a router of the same version. It must not close the connection or lose its last route while
//! the node runs, or the node would kill the test process.

use super::*;
use crate::fixture::{desired, routed, task};
use prost::Message;
use std::fs;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{UnixListener, UnixStream};
use tokio::task::JoinHandle;
use tokio::time::timeout;
use weft_kernel::netns::Netns;
use weft_proto::assignment::{Assignment, Assignments, HttpSecret, SecretOrConfigRecord};
use weft_proto::object::Data;
use weft_proto::spec::SecretOrConfigKind;
use weft_proto::{SecretOrConfigId, wire};
use weft_worker_network::router_ports::dir_below;

const TEST_TIMEOUT: Duration = Duration::from_secs(30);

fn secret() -> SecretOrConfigRecord {
    SecretOrConfigRecord {
        kind: SecretOrConfigKind::Secret,
        id: SecretOrConfigId::from_entropy(3),
        version: 2,
        name: "cert".parse().unwrap(),
        template: false,
        data: Data::new(b"pem".to_vec()),
    }
}

/// References the secret in the routes, without adding its data.
fn with_secret(mut state: Desired) -> Desired {
    let (id, version) = (secret().id, secret().version);
    let name = "cert".to_owned();
    for service in state.http_services.values_mut() {
        Arc::make_mut(service).secrets = vec![HttpSecret { name: name.clone(), id, version }];
    }
    state
}

struct Node {
    desired: watch::Sender<Arc<Desired>>,
    _peers: watch::Sender<PeerHealth>,
    kernel: watch::Sender<u64>,
    applied: watch::Receiver<u64>,
    /// Present only if there are routes.
    socket: Option<UnixListener>,
    stop: CancellationToken,
    running: JoinHandle<()>,
    _dir: tempfile::TempDir,
}

impl Node {
    fn start(known: Desired) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let config = CompanionConfig {
            program: "/proc/self/exe".into(),
            dir: dir_below(dir.path()),
            host: Netns::current().unwrap(),
            cgroup_base: None,
        };
        fs::create_dir(&config.dir).unwrap();
        let bind = |_| UnixListener::bind(config.dir.join("control.sock")).unwrap();
        let socket = known.http_ports().map(bind);
        let (desired, desired_rx) = watch::channel(Arc::new(known));
        let (kernel, kernel_rx) = watch::channel(0);
        let (applied_tx, applied) = watch::channel(0);
        let stop = CancellationToken::new();
        let (peers, peers_rx) = watch::channel(PeerHealth::default());
        let running = tokio::spawn(run(
            config,
            (weft_proto::NodeId::from_entropy(1), dir.path()),
            desired_rx,
            peers_rx,
            kernel_rx,
            (applied_tx, watch::Sender::default()),
            stop.clone(),
        ));
        Self { desired, _peers: peers, kernel, applied, socket, stop, running, _dir: dir }
    }

    async fn link(&self) -> Router {
        let accepted = timeout(TEST_TIMEOUT, self.socket.as_ref().unwrap().accept()).await.unwrap();
        Router(accepted.unwrap().0)
    }

    fn want(&self, state: Desired) {
        let revision = state.revision;
        self.desired.send_replace(Arc::new(state));
        self.kernel.send_replace(revision);
    }

    async fn applied(&mut self, revision: u64) {
        let wait = self.applied.wait_for(|applied| *applied == revision);
        drop(timeout(TEST_TIMEOUT, wait).await.unwrap().unwrap());
    }

    async fn end(self, router: Router) {
        self.stop.cancel();
        self.running.await.unwrap();
        drop(router);
    }
}

struct Router(UnixStream);

impl Router {
    async fn received(&mut self) -> Assignments {
        let read = async {
            let mut bytes = Vec::new();
            loop {
                bytes.push(self.0.read_u8().await.unwrap());
                let Ok(length) = prost::decode_length_delimiter(bytes.as_slice()) else {
                    continue;
                };
                let mut message = vec![0; length];
                self.0.read_exact(&mut message).await.unwrap();
                return wire::Assignments::decode(message.as_slice()).unwrap();
            }
        };
        let step = timeout(TEST_TIMEOUT, read).await.unwrap();
        step.try_into().unwrap()
    }

    async fn report(&mut self, revision: u64, drained_revision: u64) {
        let report =
            wire::RouterReport { revision, drained_revision, ..wire::RouterReport::default() };
        let bytes = report.encode_length_delimited_to_vec();
        self.0.write_all(&bytes).await.unwrap();
    }
}

#[tokio::test]
async fn a_node_without_routes_waits_for_no_router() {
    let mut node = Node::start(desired(3, [task(1)]));
    node.kernel.send_replace(3);
    node.applied(3).await;
    node.want(desired(4, []));
    node.applied(4).await;
    node.stop.cancel();
    node.running.await.unwrap();
}

#[tokio::test]
async fn the_router_receives_deltas_and_draining_delays_the_applied_revision() {
    let mut node = Node::start(routed(3, "a.test"));
    let mut router = node.link().await;
    node.want(routed(4, "a.test"));
    let snapshot = router.received().await;
    assert_eq!((snapshot.revision, snapshot.snapshot), (4, true));
    assert_eq!(snapshot.upserts.len(), 2, "no tasks");
    node.applied(3).await;
    router.report(4, 4).await;
    node.applied(4).await;

    // Nothing for the router.
    node.want(routed(5, "a.test"));
    node.applied(5).await;
    node.want(routed(7, "b.test"));
    let step = router.received().await;
    assert_eq!((step.revision, step.snapshot), (7, false));
    assert_eq!(step.upserts.len(), 1);
    router.report(7, 5).await;
    node.applied(6).await;
    router.report(7, 7).await;
    node.applied(7).await;
    node.end(router).await;
}

#[tokio::test]
async fn an_adopted_router_keeps_its_state_until_a_manager_sends_an_update() {
    let saved = with_secret(routed(4, "a.test"));
    let mut node = Node::start(saved.clone());
    node.kernel.send_replace(4);
    let mut router = node.link().await;
    node.applied(4).await;
    let first = timeout(Duration::from_millis(200), router.0.read_u8()).await;
    assert!(first.is_err(), "what was saved is no news to it: {first:?}");
    let mut complete = saved;
    complete.revision = 5;
    let record = secret();
    complete.secrets_and_configs.insert((record.id, record.version), record.clone());
    // A task's secret, which the router must not receive.
    let other = SecretOrConfigRecord { version: 9, ..record.clone() };
    complete.secrets_and_configs.insert((other.id, other.version), other);
    node.want(complete);
    let snapshot = router.received().await;
    let secrets: Vec<_> = snapshot
        .upserts
        .iter()
        .filter(|one| matches!(one, Assignment::SecretOrConfig(_)))
        .collect();
    assert_eq!(secrets, [&Assignment::SecretOrConfig(record)]);
    node.end(router).await;
}
