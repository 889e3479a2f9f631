//! Runs managers in this process, each with its own log on disk, state and control loops. They
//! communicate through Unix sockets.

use crate::simulated::objects;
use anyhow::{Context, ensure};
use hyper_util::rt::TokioIo;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::net::{UnixListener, UnixStream};
use tokio::task::JoinSet;
use tokio::time::Instant;
use tokio_stream::wrappers::UnixListenerStream;
use tokio_util::sync::CancellationToken;
use tonic::transport::{Channel, Endpoint};
use tower::service_fn;
use weft_manager::consensus::StoreMachine;
use weft_manager::run::{Assembly, AssemblyConfig};
use weft_manager::store::Store;
use weft_proto::command::{Change, Command, CommandResult};
use weft_proto::convert::decode_result;
use weft_proto::object::Node;
use weft_proto::time::{Clock, SystemClock};
use weft_proto::{ClusterId, CommandId, NodeId, wire};
use weft_raft::{Dialer, Member, ProposeError, RaftConfig, RaftId, RaftNode};

/// Timeout for forming the cluster.
const BOOTSTRAP_TIMEOUT: Duration = Duration::from_secs(60);

/// Managers that run in this process until dropped.
pub(crate) struct Managers {
    members: Vec<One>,
    /// Node record of the first manager, used as a template.
    first_manager: Node,
    stop: CancellationToken,
    tasks: JoinSet<()>,
}

struct One {
    raft: RaftNode,
    store: Arc<Store>,
    assembly: Assembly,
}

/// Connects to members by their sockets.
struct Sockets(PathBuf);

impl Sockets {
    fn path(&self, id: RaftId) -> PathBuf {
        self.0.join(format!("{id}.sock"))
    }
}

impl Dialer for Sockets {
    fn channel(&self, member: &Member) -> Channel {
        let path = self.path(member.raft_id);
        let connect = move |_| {
            let path = path.clone();
            async move { UnixStream::connect(path).await.map(TokioIo::new) }
        };
        // The name is never resolved: the connector uses the socket.
        Endpoint::from_static("http://weft.invalid")
            .connect_with_connector_lazy(service_fn(connect))
    }
}

impl Managers {
    /// Starts `count` voting managers with their logs below `dir`.
    pub(crate) async fn start(dir: &Path, count: u16) -> anyhow::Result<Managers> {
        let founding = objects::founding()?;
        let mut managers = Managers {
            members: Vec::new(),
            first_manager: objects::worker(&founding.manager, 1, Some(1))?,
            stop: CancellationToken::new(),
            tasks: JoinSet::new(),
        };
        for number in 1..=count {
            managers.add(dir, founding.cluster, number).await?;
        }
        managers.member(0)?.raft.bootstrap().await?;
        // The first manager's record is immediately replaced by a drained one.
        managers.propose(founding.changes).await?.context("the first entry")?;
        let nodes = (1..=count)
            .map(|n| (n, Some(u64::from(n))))
            .map(|(number, id)| objects::worker(&managers.first_manager, number, id));
        let put = |node: Node| Change::Put {
            object: node.into(),
            expect: weft_proto::command::Precondition::Any,
        };
        let nodes: Vec<Change> = nodes.map(|node| node.map(put)).collect::<Result<_, _>>()?;
        managers.propose(nodes).await?.context("the managers")?;
        managers.wait_for_voters(count).await?;
        Ok(managers)
    }

    async fn add(&mut self, dir: &Path, cluster: ClusterId, number: u16) -> anyhow::Result<()> {
        let sockets = Arc::new(Sockets(dir.to_owned()));
        let me = Member {
            raft_id: RaftId(number.into()),
            node_id: NodeId::from_entropy(number.into()),
            addr: (objects::address(number), 2377).into(),
        };
        let listener = UnixListener::bind(sockets.path(me.raft_id))?;
        let store = Arc::new(Store::default());
        let config = RaftConfig::new(me, cluster, dir.join(number.to_string()));
        let machine = Arc::new(StoreMachine::new(store.clone()));
        let raft = RaftNode::start(config, machine, sockets.clone()).await?;
        let entropy = Arc::new(rand::random::<u128>);
        let mut config =
            AssemblyConfig::isolated(&raft, &store, sockets, Arc::new(SystemClock), entropy, dir);
        config.stop = self.stop.clone();
        let assembly = Assembly::start(config);
        let stop = self.stop.clone().cancelled_owned();
        let serving = tonic::transport::Server::builder()
            .add_routes(assembly.services.clone())
            .serve_with_incoming_shutdown(UnixListenerStream::new(listener), stop);
        self.tasks.spawn(async move {
            if let Err(error) = serving.await {
                eprintln!("a simulated manager's server failed: {error}");
            }
        });
        self.members.push(One { raft, store, assembly });
        Ok(())
    }

    async fn wait_for_voters(&self, count: u16) -> anyhow::Result<()> {
        let deadline = Instant::now() + BOOTSTRAP_TIMEOUT;
        let voting = || {
            let leader = self.leader()?;
            Some(leader.raft.status().borrow().voters.len())
        };
        while voting() != Some(count.into()) {
            ensure!(Instant::now() < deadline, "the managers did not form one Raft group");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        Ok(())
    }

    /// The state on the first manager.
    pub(crate) fn store(&self) -> anyhow::Result<Arc<Store>> {
        Ok(self.member(0)?.store.clone())
    }

    /// Node record that is the template of simulated nodes.
    pub(crate) fn first_manager(&self) -> &Node {
        &self.first_manager
    }

    /// Notifies all managers that these nodes sent a heartbeat.
    pub(crate) fn heard(&self, nodes: &[wire::Heard]) {
        for member in &self.members {
            member.assembly.liveness().heard(nodes, Instant::now());
        }
    }

    /// Proposes changes through the leader. The outer error is that of the log.
    pub(crate) async fn propose(&self, changes: Vec<Change>) -> anyhow::Result<CommandResult> {
        let command = Command {
            id: CommandId::from_entropy(rand::random()),
            at: SystemClock.timestamp(),
            changes,
            actor: None,
        };
        let (command, deadline) = (command.encode(), Instant::now() + BOOTSTRAP_TIMEOUT);
        // Elections are part of the measurement; retries are idempotent.
        loop {
            if let Some(leader) = self.leader() {
                match leader.raft.propose(command.clone()).await {
                    Ok(applied) => return Ok(decode_result(&applied.response)?),
                    Err(ProposeError::NotLeader { .. } | ProposeError::Unknown { .. }) => {}
                    Err(error) => return Err(error.into()),
                }
            }
            ensure!(Instant::now() < deadline, "the simulated managers have no leader");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    /// Current Raft term.
    pub(crate) fn terms(&self) -> u64 {
        let terms = self.members.iter().map(|member| member.raft.status().borrow().term);
        terms.max().unwrap_or_default()
    }

    fn leader(&self) -> Option<&One> {
        self.members.iter().find(|member| member.raft.status().borrow().is_leader)
    }

    fn member(&self, index: usize) -> anyhow::Result<&One> {
        self.members.get(index).context("no such manager")
    }

    /// Stops the managers and releases their directories.
    pub(crate) async fn stop(mut self) {
        self.stop.cancel();
        for member in &self.members {
            member.raft.shutdown().await;
        }
        self.tasks.shutdown().await;
    }
}
