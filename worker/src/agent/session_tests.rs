use super::*;
use crate::agent::fake_manager::{FakeManager, ManagerSession, TEST_TIMEOUT};
use crate::agent::{AgentConfig, Diagnostics, Hello, Managers, Membership, NodeSnapshot, Tracer};
use crate::fixture::{desired, node_id, status, task, task_id, tunnel_key};
use crate::volumes::VolumeLink;
use bytes::Bytes;
use std::time::{SystemTime, UNIX_EPOCH};
use tokio_util::sync::CancellationToken;
use tonic::transport::Endpoint;
use weft_desired::{Desired, KeyTable};
use weft_proto::NodeId;
use weft_proto::assignment::{Assignment, EpochsRecord, TunnelRecord};
use weft_proto::key::SecretKey;
use weft_proto::metrics::OpenCount;
use weft_proto::object::Fingerprint;
use weft_proto::spec::Protocol;
use weft_proto::task_state::TaskState;
use weft_proto::time::Clock;
use weft_proto::trace::{ConnectionQuery, NameAnswer, PortQuery, PortTrace, Trace};
use weft_runtime::engine::{ImageLink, ImageQuestion};
use weft_runtime::fake::FakeRuntime;
use weft_runtime::log::store::LogStore;
use weft_runtime::{Runtime, TaskLaunch};

struct Node {
    desired: watch::Receiver<Arc<Desired>>,
    outbox: watch::Sender<Outbox>,
    applied: watch::Sender<u64>,
    runtime: Arc<FakeRuntime>,
    membership: watch::Sender<Membership>,
    keys: watch::Sender<Arc<KeyTable>>,
    volumes: VolumeLink,
    images: ImageLink,
    _end: tokio_util::sync::DropGuard,
}

/// Returns the summary of some certificate.
fn certificate(n: u8) -> NodeCertificate {
    NodeCertificate {
        issuer: Fingerprint::from_bytes([n; 32]),
        trusted: vec![Fingerprint::from_bytes([n; 32])],
        not_after: weft_proto::time::Timestamp::from_millis(7),
    }
}

/// A clock that stands still.
#[derive(Debug)]
struct FrozenClock;

impl Clock for FrozenClock {
    fn now(&self) -> SystemTime {
        UNIX_EPOCH + Duration::from_secs(5)
    }
}

/// Returns its input and the revision that the node had.
#[derive(Debug)]
struct FakeTracer;

#[async_trait::async_trait]
impl Tracer for FakeTracer {
    async fn trace(&self, order: &ConnectionQuery, known: &NodeSnapshot) -> Trace {
        Trace {
            applied: known.desired.revision,
            namespace: true,
            answer: NameAnswer::Failed(order.name.clone()),
            balancers: Vec::new(),
            ways: Vec::new(),
        }
    }

    async fn trace_port(&self, order: &PortQuery, known: &NodeSnapshot) -> PortTrace {
        PortTrace {
            applied: known.desired.revision,
            intact: true,
            to: vec![SocketAddr::from(([10, 255, 1, 10], order.port))],
            dropped_by: None,
            ways: Vec::new(),
        }
    }
}

impl Node {
    fn start(first: Option<SocketAddr>, managers: Vec<SocketAddr>) -> Self {
        Self::start_for(first, managers, Duration::from_secs(86_400))
    }

    /// Starts a node whose certificate always has this remaining validity.
    fn start_for(
        first: Option<SocketAddr>,
        managers: Vec<SocketAddr>,
        certificate_validity: Duration,
    ) -> Self {
        let (desired_tx, desired) = watch::channel(Arc::default());
        let (outbox, outbox_rx) = watch::channel(Outbox::new());
        let (applied, applied_rx) = watch::channel(0);
        let membership = watch::Sender::new(Membership::default());
        let keys = watch::Sender::<Arc<KeyTable>>::default();
        let runtime = Arc::new(FakeRuntime::new());
        let volumes = VolumeLink::default();
        let images = ImageLink::default();
        let diagnostics = Diagnostics {
            // Not run, so it writes nothing.
            logs: LogStore::open(
                "/nonexistent/logs".into(),
                runtime.clone(),
                Arc::new(weft_proto::time::SystemClock),
                None,
            ),
            tracer: Arc::new(FakeTracer),
            sampler: Arc::new(crate::stats::Sampler::new(crate::stats::SamplerConfig {
                router_dir: None,
                router: tokio::sync::watch::channel(Default::default()).1,
                runtime: runtime.clone(),
                metrics: Default::default(),
                nano_cpus: 0,
                data_dirs: Vec::new(),
                volume_sizes: tokio::sync::watch::channel(Default::default()).1,
                dir: Default::default(),
                clock: Arc::new(FrozenClock),
            })),
        };
        let config = AgentConfig {
            keys: keys.clone(),
            hello: Hello {
                node: node_id(),
                description: crate::describe::describe("host".to_owned()),
                data_addr: "192.0.2.7".parse().unwrap(),
                tunnel_key: tunnel_key(1),
                instance: 7,
            },
            managers: Managers::new(managers, first),
            dial: Arc::new(|addr| {
                let uri = format!("http://{addr}");
                Endpoint::from_shared(uri).unwrap().connect_lazy()
            }),
            findings: watch::channel(Default::default()).1,
            addresses: Arc::new(Default::default),
            images: images.clone(),
            volumes: volumes.clone(),
            membership: membership.clone(),
            certificate: watch::channel(certificate(1)).1,
            certificate_validity: Arc::new(move || certificate_validity),
            policy: watch::Sender::new(None),
            diagnostics: Some(diagnostics),
            seed: 1,
        };
        let agent = Agent {
            config,
            desired: desired_tx,
            confirmed: watch::Sender::new(false),
            outbox: outbox_rx,
            applied: applied_rx,
            sessions: OpenCount::default(),
            synced_sessions: OpenCount::default(),
            runtime: runtime.clone(),
            clock: Arc::new(FrozenClock),
        };
        let end = CancellationToken::new();
        tokio::spawn(agent.run(end.clone()));
        Node {
            desired,
            outbox,
            applied,
            runtime,
            membership,
            keys,
            volumes,
            images,
            _end: end.drop_guard(),
        }
    }

    async fn reaches(&mut self, revision: u64) -> Arc<Desired> {
        let reached = self.desired.wait_for(|desired| desired.revision == revision);
        let reached = timeout(TEST_TIMEOUT, reached).await.expect("in time");
        Arc::clone(&reached.unwrap())
    }
}

#[tokio::test]
async fn snapshot_and_deltas_update_the_desired_state() {
    let mut manager = FakeManager::start().await;
    let mut node = Node::start(None, vec![manager.addr]);
    let mut session = manager.session().await;
    session.welcome().await;
    session.snapshot(3, [task(1)]).await;
    assert_eq!(*node.reaches(3).await, desired(3, [task(1)]));
    session.delta(5, [task(2)]).await;
    assert_eq!(*node.reaches(5).await, desired(5, [task(1), task(2)]));
    // Older than what is known: changes nothing.
    session.delta(4, [task(3)]).await;
    session.delta(6, []).await;
    assert_eq!(*node.reaches(6).await, desired(6, [task(1), task(2)]));
}

fn keys(snapshot: bool, active: u64, newest: u64) -> Assignments {
    let key = |epoch| (epoch, SecretKey::new([0xc0; 32]));
    Assignments {
        receipt: Vec::new(),
        snapshot,
        upserts: vec![
            Assignment::Epochs(EpochsRecord { active, newest, ..EpochsRecord::default() }),
            Assignment::Tunnel(TunnelRecord {
                node: NodeId::from_entropy(2),
                public_key: tunnel_key(2),
                data_addr: "192.0.2.8".parse().unwrap(),
                keys: (active..=newest).map(key).collect(),
            }),
        ],
        ..desired(3, []).to_snapshot()
    }
}

async fn held(session: &mut ManagerSession) -> u64 {
    loop {
        if let Up::KeysHeld(held) = session.next().await {
            return held.epoch;
        }
    }
}

#[tokio::test]
async fn keys_are_held_acknowledged_in_every_session_and_never_saved() {
    let mut manager = FakeManager::start().await;
    let node = Node::start(None, vec![manager.addr]);
    let mut session = manager.session().await;
    session.welcome().await;
    session.send_down(Down::Assignments((&keys(true, 1, 1)).into())).await;
    assert_eq!(held(&mut session).await, 1);
    session.send_down(Down::Assignments((&keys(false, 1, 2)).into())).await;
    assert_eq!(held(&mut session).await, 2);
    let table = Arc::clone(&node.keys.borrow());
    assert_eq!(table.epochs.active, 1);
    assert!(table.active(NodeId::from_entropy(2)).is_some());
    // The file on disk is built from this.
    let known = Arc::clone(&node.desired.borrow());
    assert_eq!(known.to_snapshot().upserts, []);

    drop(session);
    let mut session = manager.session().await;
    session.welcome().await;
    session.send_down(Down::Assignments((&keys(true, 1, 2)).into())).await;
    assert_eq!(held(&mut session).await, 2, "the new session knows nothing");
}

#[tokio::test]
async fn the_applied_revision_is_reported_immediately_and_with_every_heartbeat() {
    let mut manager = FakeManager::start().await;
    let node = Node::start(None, vec![manager.addr]);
    let mut session = manager.session().await;
    session.welcome().await;
    session.snapshot(3, []).await;
    node.applied.send_replace(3);
    for _ in 0..3 {
        loop {
            if let Up::Heartbeat(beat) = session.next().await
                && beat.applied_revision == 3
            {
                break;
            }
        }
    }
}

#[tokio::test]
async fn a_report_includes_the_local_time() {
    let mut manager = FakeManager::start().await;
    let mut node = Node::start(None, vec![manager.addr]);
    let mut session = manager.session().await;
    session.welcome().await;
    session.snapshot(3, [task(1)]).await;
    node.reaches(3).await;
    let report = Outbox::from([(task_id(1), status(TaskState::Running))]);
    node.outbox.send_replace(report);
    let report = loop {
        if let Up::Status(report) = session.next().await {
            break report;
        }
    };
    assert_eq!(report.sent_at_ms, 5_000);
}

#[tokio::test]
async fn the_agent_fails_over_and_resends_its_reports() {
    let mut one = FakeManager::start().await;
    let mut two = FakeManager::start().await;
    let mut node = Node::start(Some(one.addr), vec![one.addr, two.addr]);
    let mut session = one.session().await;
    session.welcome().await;
    session.snapshot(3, [task(1)]).await;
    node.reaches(3).await;
    let report = Outbox::from([(task_id(1), status(TaskState::Running))]);
    node.outbox.send_replace(report);
    session.reported(task_id(1), TaskState::Running).await;

    drop((one, session));
    let mut session = two.session().await;
    session.welcome().await;
    session.snapshot(4, [task(1)]).await;
    session.reported(task_id(1), TaskState::Running).await;
    assert_eq!(node.reaches(4).await.tasks.len(), 1);
}

#[tokio::test]
async fn the_agent_leaves_an_unresponsive_manager() {
    let mut one = FakeManager::start().await;
    let mut two = FakeManager::start().await;
    let mut node = Node::start(Some(one.addr), vec![one.addr, two.addr]);
    let mut frozen = one.session().await;
    frozen.welcome().await;
    frozen.snapshot(3, []).await;
    frozen.delta(3, []).await;
    node.reaches(3).await;
    let mut session = two.session().await;
    session.welcome().await;
    session.snapshot(4, []).await;
    node.reaches(4).await;
}

#[tokio::test]
async fn an_idle_manager_is_kept() {
    let mut one = FakeManager::start().await;
    let mut two = FakeManager::start().await;
    let mut node = Node::start(Some(one.addr), vec![one.addr, two.addr]);
    let mut quiet = one.session().await;
    quiet.welcome().await;
    quiet.snapshot(3, []).await;
    quiet.delta(4, []).await;
    node.reaches(4).await;
    let other = timeout(SILENCE_TIMEOUT + Duration::from_millis(500), two.session()).await;
    assert!(other.is_err(), "it stayed");
    quiet.delta(5, []).await;
    node.reaches(5).await;
}

#[tokio::test]
async fn an_older_snapshot_is_rejected_and_another_manager_is_tried() {
    let mut one = FakeManager::start().await;
    let mut two = FakeManager::start().await;
    let mut node = Node::start(Some(one.addr), vec![one.addr, two.addr]);
    let mut session = one.session().await;
    session.welcome().await;
    session.snapshot(10, [task(1)]).await;
    node.reaches(10).await;
    drop(session);

    let mut lagging = two.session().await;
    lagging.welcome().await;
    lagging.snapshot(9, []).await;
    let mut session = one.session().await;
    assert_eq!(*node.desired.borrow().as_ref(), desired(10, [task(1)]));
    session.welcome().await;
    session.snapshot(11, []).await;
    node.reaches(11).await;
}

#[tokio::test]
async fn role_and_removal_are_published_but_other_rejections_are_not() {
    let mut manager = FakeManager::start().await;
    let node = Node::start(None, vec![manager.addr]);
    let mut membership = node.membership.subscribe();
    let mut session = manager.session().await;
    session.welcome().await;
    session.snapshot(1, []).await;
    let standing = wire::Standing {
        isolated: false,
        drained: true,
        version: 7,
        role: wire::NodeRole::Manager.into(),
        raft_id: 3,
    };
    session.send_down(Down::Standing(standing)).await;
    let member = Membership::Member(NodeAssignment::read(standing).unwrap());
    let heard = timeout(TEST_TIMEOUT, membership.wait_for(|reported| *reported == member)).await;
    heard.unwrap().unwrap();

    session.refuse(tonic::Status::permission_denied("not now")).await;
    let session = manager.session().await;
    assert_eq!(*node.membership.borrow(), member);
    session.refuse(weft_pki::removed_status("gone")).await;
    let removed = Membership::Removed("gone".to_owned());
    let heard = timeout(TEST_TIMEOUT, membership.wait_for(|reported| *reported == removed)).await;
    heard.unwrap().unwrap();
}

#[tokio::test]
async fn a_node_whose_release_is_refused_keeps_its_tasks_and_keeps_connecting() {
    let mut manager = FakeManager::start().await;
    let mut node = Node::start(None, vec![manager.addr]);
    let mut session = manager.session().await;
    session.welcome().await;
    session.snapshot(1, [task(1)]).await;
    let assigned = node.reaches(1).await;
    drop(session);

    let refusal = tonic::Status::failed_precondition("upgrade it");
    for _ in 0..3 {
        manager.session().await.refuse(refusal.clone()).await;
    }
    let _next = manager.session().await;
    assert_eq!(node.desired.borrow().tasks, assigned.tasks);
    assert_eq!(*node.membership.borrow(), Membership::default());
    assert_eq!(SessionEnd::from(refusal).to_string(), "upgrade it");
}

#[tokio::test]
async fn the_agent_retries_forever() {
    let mut manager = FakeManager::start().await;
    let gone = FakeManager::start().await.addr;
    let mut node = Node::start(Some(gone), vec![gone, manager.addr]);
    for revision in 1..4 {
        let mut session = manager.session().await;
        session.welcome().await;
        session.snapshot(revision, []).await;
        node.reaches(revision).await;
    }
}

#[tokio::test]
async fn the_agent_learns_manager_addresses_from_a_manager() {
    let mut one = FakeManager::start().await;
    let mut two = FakeManager::start().await;
    let mut node = Node::start(None, vec![one.addr]);
    let mut session = one.session().await;
    session.welcome().await;
    let mut known = desired(3, []);
    known.managers = vec![one.addr, two.addr];
    session.send_down(Down::Assignments((&known.to_snapshot()).into())).await;
    node.reaches(3).await;
    drop((one, session));
    two.session().await;
}

#[tokio::test]
async fn task_logs_are_sent_to_the_subscriber() {
    let mut manager = FakeManager::start().await;
    let mut node = Node::start(None, vec![manager.addr]);
    let launch = TaskLaunch::new(task_id(1), vec!["true".to_owned()]);
    node.runtime.prepare(launch).await.unwrap();
    let line = weft_runtime::LogLine {
        time: UNIX_EPOCH + Duration::from_millis(5),
        stream: weft_runtime::LogStream::Stderr,
        bytes: Bytes::from_static(b"hello"),
        partial: false,
    };
    node.runtime.push_log(task_id(1), line);
    let mut session = manager.session().await;
    session.welcome().await;
    session.snapshot(1, [task(1)]).await;
    node.reaches(1).await;
    let task_ids = vec![task_id(1).to_string(), task_id(2).to_string()];
    session
        .send_down(Down::LogRequest(wire::LogRequest {
            subscription: 7,
            task_ids,
            follow: false,
            tail: 0,
            all: true,
            since_ms: 0,
            until_ms: 0,
            window: 2,
            selection: None,
        }))
        .await;
    let chunk = session.logs().await;
    assert_eq!((chunk.subscription, chunk.end), (7, false));
    let line = &chunk.lines[0];
    assert_eq!((line.line.as_slice(), line.task_name.as_str()), (&b"hello"[..], "web.1"));
    assert_eq!((line.at_ms, line.stderr), (5, true));
    let chunk = session.logs().await;
    assert!(chunk.end && chunk.lines.is_empty());
}

#[tokio::test]
async fn logs_are_ordered_by_time_and_flow_controlled() {
    let mut manager = FakeManager::start().await;
    let mut node = Node::start(None, vec![manager.addr]);
    for n in [1, 2] {
        let launch = TaskLaunch::new(task_id(n), vec!["true".to_owned()]);
        node.runtime.prepare(launch).await.unwrap();
        // One task wrote at odd times, the other at even ones.
        for at in 1..=100 {
            let line = weft_runtime::LogLine {
                time: UNIX_EPOCH + Duration::from_millis(2 * at + u64::from(n)),
                stream: weft_runtime::LogStream::Stdout,
                bytes: Bytes::from_static(b"x"),
                partial: false,
            };
            node.runtime.push_log(task_id(n), line);
        }
    }
    let mut session = manager.session().await;
    session.welcome().await;
    session.snapshot(1, [task(1), task(2)]).await;
    node.reaches(1).await;
    let request = |subscription, until_ms, tail| {
        Down::LogRequest(wire::LogRequest {
            subscription,
            task_ids: [1, 2].map(|n| task_id(n).to_string()).into(),
            follow: false,
            tail,
            all: tail == 0,
            since_ms: 0,
            until_ms,
            window: 1,
            selection: None,
        })
    };
    let times = |chunk: &wire::LogChunk| chunk.lines.iter().map(|line| line.at_ms).collect();
    session.send_down(request(7, 0, 0)).await;
    let first: Vec<i64> = times(&session.logs().await);
    assert_eq!(first, (3..103).collect::<Vec<_>>());
    // The rest waits for credit, and does not block other requests.
    session.send_down(request(8, 50, 2)).await;
    let last: Vec<i64> = times(&session.logs().await);
    assert_eq!(last, [47, 48, 49, 50]);
    assert!(session.logs().await.end);
    let credit = wire::LogCredit { subscription: 7, chunks: 1 };
    session.send_down(Down::LogCredit(credit)).await;
    let rest: Vec<i64> = times(&session.logs().await);
    assert_eq!(rest, (103..203).collect::<Vec<_>>());
    assert!(session.logs().await.end);
}

#[tokio::test]
async fn a_connection_is_traced_on_request() {
    let mut manager = FakeManager::start().await;
    let mut node = Node::start(None, vec![manager.addr]);
    let mut session = manager.session().await;
    session.welcome().await;
    session.snapshot(4, [task(1)]).await;
    node.reaches(4).await;
    let order = ConnectionQuery { task: task_id(1), name: "web".to_owned(), port: None };
    // An invalid request does not end the session.
    let nonsense = wire::TraceRequest::default();
    session.send_down(Down::Trace(nonsense)).await;
    session.send_down(Down::Trace(order.with_id(3))).await;
    let report = loop {
        if let Up::Trace(report) = session.next().await {
            break report;
        }
    };
    assert_eq!(report.id, 3);
    let trace = Trace::try_from(report.trace.unwrap()).unwrap();
    assert_eq!(trace.applied, 4);
    assert_eq!(trace.answer, NameAnswer::Failed("web".to_owned()));

    let order = PortQuery { protocol: Protocol::Tcp, port: 8080, called: true };
    session.send_down(Down::Trace(order.with_id(4))).await;
    let report = loop {
        if let Up::Trace(report) = session.next().await {
            break report;
        }
    };
    assert_eq!(report.id, 4);
    let trace = PortTrace::try_from(report.trace.unwrap()).unwrap();
    assert_eq!(trace.to, ["10.255.1.10:8080".parse().unwrap()]);
}

#[tokio::test]
async fn the_manager_reports_which_images_to_keep() {
    let mut manager = FakeManager::start().await;
    let node = Node::start(None, vec![manager.addr]);
    let images = ["old:1", "web:1"].map(str::to_owned);
    // Before there is a session.
    node.images.question.send_replace(ImageQuestion { number: 1, images: images.into() });
    let mut session = manager.session().await;
    session.welcome().await;
    let question = loop {
        if let Up::ImageQuestion(question) = session.next().await {
            break question;
        }
    };
    assert_eq!(question.names, ["old:1", "web:1"]);
    let needed = vec!["web:1".to_owned()];
    let number = question.number;
    let answer = wire::ImageAnswer { number, needed };
    session.send_down(Down::ImageAnswer(answer)).await;
    let mut answers = node.images.answer.subscribe();
    let answer = answers.wait_for(|answer| answer.number == 1).await;
    assert_eq!(answer.unwrap().needed, ["web:1".to_owned()].into());
}

#[path = "session_volume_tests.rs"]
mod volumes;

#[path = "session_move_tests.rs"]
mod moves;
