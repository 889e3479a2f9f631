//! Test harness: a dispatcher on loopback, scripted agents, and an in-memory log.

use crate::agents::access::AccessBroker;
use crate::agents::dispatcher::{Dispatcher, DispatcherConfig, SessionTimings};
use crate::agents::logs::LogBroker;
use crate::agents::sessions::SessionRegistry;
use crate::agents::trace::TraceBroker;
use crate::consensus::propose::fake::FakeProposer;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio_stream::StreamExt;
use tokio_stream::wrappers::{ReceiverStream, TcpListenerStream};
use tokio_util::sync::{CancellationToken, DropGuard};
use tonic::{Request, Status, Streaming};
use weft_core::fixture::{node, node_id};
use weft_pki::{NodeIdentity, PeerIdentity};
use weft_proto::assignment::Assignments;
use weft_proto::object::{Node, Object};
use weft_proto::time::SystemClock;
use weft_proto::wire::agent_message::Kind as FromAgent;
use weft_proto::wire::dispatcher_client::DispatcherClient;
use weft_proto::wire::manager_message::Kind as ToAgent;
use weft_proto::{ClusterId, Role, wire};

const CEILING: Duration = Duration::from_secs(10);

/// A dispatcher that serves on loopback until dropped.
pub(crate) struct TestBed {
    pub(crate) fake: Arc<FakeProposer>,
    pub(crate) sessions: Arc<SessionRegistry>,
    pub(crate) logs: Arc<LogBroker>,
    pub(crate) traces: TraceBroker,
    pub(crate) shutdown: CancellationToken,
    pub(crate) run: Option<tokio::task::JoinHandle<()>>,
    pub(crate) dispatcher: Dispatcher,
    addr: SocketAddr,
    _end: DropGuard,
}

impl TestBed {
    /// The session of an agent that sends no heartbeats outlasts a stall of the machine.
    pub(crate) async fn new(objects: Vec<Object>) -> TestBed {
        TestBed::with_heartbeat(objects, Duration::from_secs(2)).await
    }

    /// For tests that wait for heartbeat periods to pass.
    pub(crate) async fn with_heartbeat(objects: Vec<Object>, heartbeat: Duration) -> TestBed {
        let timings = SessionTimings {
            heartbeat,
            progress: Duration::from_millis(100),
            probation: Duration::from_millis(200),
            ..SessionTimings::default()
        };
        let fake = Arc::new(FakeProposer::new(objects));
        let sessions = Arc::new(SessionRegistry::default());
        let logs = Arc::new(LogBroker::new(Arc::clone(&fake.store), Arc::clone(&sessions)));
        let traces = TraceBroker::new(Arc::clone(&sessions));
        let shutdown = CancellationToken::new();
        let dispatcher = Dispatcher::new(DispatcherConfig {
            store: Arc::clone(&fake.store),
            proposer: fake.clone(),
            clock: Arc::new(SystemClock),
            entropy: Arc::new(|| 1),
            logs: Arc::clone(&logs),
            traces: traces.clone(),
            access: AccessBroker::new(Arc::clone(&sessions)),
            sessions: Arc::clone(&sessions),
            shutdown: shutdown.clone(),
            timings,
        });
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let addr = listener.local_addr().unwrap();
        let end = CancellationToken::new();
        let ended = end.clone().cancelled_owned();
        let service = tonic::service::interceptor::InterceptedService::new(
            dispatcher.service(),
            move |request| Ok(identified(request, addr)),
        );
        let incoming = TcpListenerStream::new(listener);
        let server = tonic::transport::Server::builder().add_service(service);
        tokio::spawn(server.serve_with_incoming_shutdown(incoming, ended));
        let running = dispatcher.clone();
        let run = tokio::spawn(async move { running.run().await });
        TestBed {
            fake,
            sessions,
            logs,
            traces,
            shutdown,
            run: Some(run),
            dispatcher,
            addr,
            _end: end.drop_guard(),
        }
    }

    /// Opens an agent's connection without sending anything.
    pub(crate) async fn dial(&self, node: Option<&Node>) -> Result<Agent, Status> {
        let mut client = DispatcherClient::connect(format!("http://{}", self.addr)).await.unwrap();
        let (say, words) = mpsc::channel(16);
        let mut request = Request::new(ReceiverStream::new(words));
        if let Some(node) = node {
            let id = node.id.as_str().parse().unwrap();
            request.metadata_mut().insert("test-node", id);
        }
        let hear = client.session(request).await?.into_inner();
        Ok(Agent { say, hear })
    }

    /// Opens a session and sends the hello, as agents do. The received messages end when the
    /// session does.
    pub(crate) async fn introduce(
        &self,
        node: &Node,
    ) -> Result<Streaming<wire::ManagerMessage>, Status> {
        let endpoint = tonic::transport::Endpoint::from_shared(format!("http://{}", self.addr));
        let channel = endpoint
            .unwrap()
            .connect()
            .await
            .map_err(|error| Status::unavailable(error.to_string()))?;
        let kind = Some(hello(node));
        let words =
            tokio_stream::iter([wire::AgentMessage { kind }]).chain(tokio_stream::pending());
        let mut request = Request::new(words);
        let id = node.id.as_str().parse().unwrap();
        request.metadata_mut().insert("test-node", id);
        let mut client = DispatcherClient::new(channel).max_decoding_message_size(64 << 20);
        Ok(client.session(request).await?.into_inner())
    }

    /// A session that got its welcome and its snapshot.
    pub(crate) async fn session(&self, node: &Node) -> (Agent, wire::Welcome, Assignments) {
        let mut agent = self.dial(Some(node)).await.unwrap();
        agent.say(hello(node)).await;
        let ToAgent::Welcome(welcome) = agent.hear().await else {
            panic!("no welcome");
        };
        let snapshot = agent.assignments().await;
        assert!(snapshot.snapshot);
        (agent, welcome, snapshot)
    }
}

/// Adds the caller's identity to the request, as the TLS listener does.
fn identified(mut request: Request<()>, remote: SocketAddr) -> Request<()> {
    let node = request.metadata().get("test-node").map(|id| NodeIdentity {
        cluster: ClusterId::from_entropy(1),
        role: Role::Worker,
        node: id.to_str().unwrap().parse().unwrap(),
    });
    request.extensions_mut().insert(PeerIdentity { node, user: None, remote, revoked: false });
    request
}

pub(crate) fn hello(node: &Node) -> FromAgent {
    FromAgent::Hello(wire::Hello {
        description: Some((&node.description).into()),
        data_addr: node.data_addr.to_string(),
        tunnel_key: node.tunnel_key.map(|key| key.as_bytes().to_vec()).unwrap_or_default(),
        ..wire::Hello::default()
    })
}

/// The agent's end of a session.
pub(crate) struct Agent {
    say: mpsc::Sender<wire::AgentMessage>,
    hear: Streaming<wire::ManagerMessage>,
}

impl Agent {
    pub(crate) async fn say(&self, kind: FromAgent) {
        let message = wire::AgentMessage { kind: Some(kind) };
        self.say.send(message).await.unwrap();
    }

    pub(crate) async fn next(&mut self) -> Result<Option<wire::ManagerMessage>, Status> {
        tokio::time::timeout(CEILING, self.hear.message()).await.expect("the manager says nothing")
    }

    pub(crate) async fn hear(&mut self) -> ToAgent {
        self.next().await.unwrap().unwrap().kind.unwrap()
    }

    pub(crate) async fn assignments(&mut self) -> Assignments {
        let heard = self.hear().await;
        let ToAgent::Assignments(step) = heard else {
            panic!("{heard:?} instead of assignments");
        };
        step.try_into().unwrap()
    }

    /// Returns the next delta that has more than a revision.
    pub(crate) async fn news(&mut self) -> Assignments {
        loop {
            let step = self.assignments().await;
            if !step.upserts.is_empty() || !step.removals.is_empty() {
                return step;
            }
        }
    }

    /// Why the session ended.
    pub(crate) async fn ended(&mut self) -> Status {
        loop {
            match self.next().await {
                Ok(Some(_)) => {}
                Ok(None) => panic!("the session ended without a reason"),
                Err(status) => return status,
            }
        }
    }
}

/// Polls until the condition holds.
pub(crate) async fn eventually(what: &str, mut holds: impl FnMut() -> bool) {
    let wait = async {
        while !holds() {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    tokio::time::timeout(CEILING, wait).await.expect(what);
}

/// A node of a cluster that may have more than 255.
pub(crate) fn worker(n: u16) -> Node {
    let mut worker = node(1);
    worker.id = node_id(u128::from(n));
    worker.number = n.try_into().unwrap();
    let [high, low] = n.to_be_bytes();
    worker.data_addr = [192, 0, high, low].into();
    worker
}
