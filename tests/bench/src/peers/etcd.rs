//! Runs a cluster of the etcd in `PATH`.
//!
//! Clients use a socket without TLS, and members use TLS between each other, both as with Weft.
//! Everything else is etcd's default.

use crate::load::{Client, Operation};
use crate::peers::socket::connect;
use crate::peers::{Group, TIMEOUT};
use anyhow::{Context, bail, ensure};
use futures::{StreamExt, TryStreamExt};
use std::fs;
use std::io::ErrorKind;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::{Mutex, PoisonError};
use tokio::time::Instant;
use tonic::Status;
use tonic::transport::Channel;
use weft_rig::{Host, Rig};

#[allow(
    missing_docs,
    missing_debug_implementations,
    unreachable_pub,
    dead_code,
    clippy::all,
    clippy::allow_attributes_without_reason,
    reason = "generated: the .proto file carries the documentation"
)]
mod wire {
    tonic::include_proto!("etcdserverpb");
}

use wire::kv_client::KvClient;
use wire::maintenance_client::MaintenanceClient;

/// Name of the client socket in a member's directory, in etcd's notation.
const SOCKET: &str = "client:0";
/// Port between members.
const PEER_PORT: u16 = 2380;

/// A cluster of etcd.
pub(crate) struct Etcd {
    members: Vec<Member>,
    /// Size of a value in bytes.
    value: usize,
}

struct Member {
    host: Host,
    process: Mutex<Option<Child>>,
}

/// A client that writes and reads its own key.
pub(crate) struct EtcdClient {
    kv: KvClient<Channel>,
    key: Vec<u8>,
    size: usize,
    turn: u8,
}

impl Etcd {
    /// Starts a cluster of `count` members, whose clients write values of `value` bytes.
    pub(crate) async fn start(rig: &Rig, count: usize, value: usize) -> anyhow::Result<Etcd> {
        let host = |n| rig.host(&format!("etcd{n}"));
        let hosts: Vec<Host> = (1..=count).map(host).collect::<Result<_, _>>()?;
        let members = hosts.into_iter().map(|host| Member { host, process: Mutex::new(None) });
        let etcd = Etcd { members: members.collect(), value };
        for member in 0..count {
            etcd.spawn(member)?;
        }
        etcd.wait_ready().await?;
        Ok(etcd)
    }

    fn member(&self, member: usize) -> anyhow::Result<&Member> {
        self.members.get(member).context("no such member of etcd")
    }

    fn dir(&self, member: usize) -> anyhow::Result<PathBuf> {
        Ok(self.member(member)?.host.state_dir())
    }

    /// The process of a member.
    pub(crate) fn pid(&self, member: usize) -> anyhow::Result<i32> {
        let process = self.member(member)?.process.lock();
        let process = process.unwrap_or_else(PoisonError::into_inner);
        let child = process.as_ref().context("this member of etcd is not running")?;
        Ok(child.id().try_into()?)
    }

    /// Writes the keys of clients `from` to `to`, `at_once` at a time, through the first member.
    pub(crate) async fn fill(&self, from: usize, to: usize, at_once: usize) -> anyhow::Result<()> {
        let channel = connect(&self.dir(0)?.join(SOCKET)).await?;
        let client = KvClient::new(channel);
        let size = self.value;
        let puts = (from..to).map(|number| {
            let mut client = EtcdClient {
                kv: client.clone(),
                key: format!("state/{number:08}").into_bytes(),
                size,
                turn: 0,
            };
            async move { client.call(Operation::Write).await }
        });
        let done = futures::stream::iter(puts).buffer_unordered(at_once);
        Ok(done.try_collect().await?)
    }

    fn spawn(&self, member: usize) -> anyhow::Result<()> {
        let host = &self.member(member)?.host;
        let dir = self.dir(member)?;
        fs::create_dir_all(&dir)?;
        // A killed member leaves its socket behind, which would prevent a restart.
        match fs::remove_file(dir.join(SOCKET)) {
            Err(error) if error.kind() != ErrorKind::NotFound => return Err(error.into()),
            Ok(()) | Err(_) => {}
        }
        let log = fs::File::options().create(true).append(true).open(dir.join("log"))?;
        let url = |host: &Host| format!("https://{}:{PEER_PORT}", host.addr());
        let all: Vec<String> =
            self.members.iter().map(|m| format!("{}={}", m.host.name(), url(&m.host))).collect();
        let mut command = Command::new("etcd");
        command
            .current_dir(&dir)
            .args(["--name", host.name(), "--data-dir", "data"])
            .args(["--listen-peer-urls", &url(host)])
            .args(["--initial-advertise-peer-urls", &url(host)])
            .args(["--peer-auto-tls", "--initial-cluster", &all.join(",")])
            .args(["--listen-client-urls", &format!("unix://{SOCKET}")])
            .args(["--advertise-client-urls", &format!("http://{}:2379", host.addr())])
            // The default quota of 2 GB would stop a long run.
            .args(["--quota-backend-bytes", "8589934592"])
            .stdin(Stdio::null())
            .stdout(log.try_clone()?)
            .stderr(log);
        let child = host
            .spawn(&mut command)?
            .context("start etcd: is it in PATH? make bench fetches it")?;
        let process = &self.member(member)?.process;
        *process.lock().unwrap_or_else(PoisonError::into_inner) = Some(child);
        Ok(())
    }

    async fn status(&self, member: usize) -> anyhow::Result<wire::StatusResponse> {
        let channel = connect(&self.dir(member)?.join(SOCKET)).await?;
        let mut client = MaintenanceClient::new(channel);
        Ok(client.status(wire::StatusRequest {}).await?.into_inner())
    }

    /// Waits until all members follow one leader and have caught up.
    async fn wait_ready(&self) -> anyhow::Result<()> {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            let mut seen = Vec::new();
            for member in 0..self.members.len() {
                if let Ok(status) = self.status(member).await {
                    seen.push((status.leader, status.raft_index));
                }
            }
            let agree = seen
                .windows(2)
                .all(|w| matches!(w, [(a, i), (b, j)] if a == b && i.abs_diff(*j) < 1000));
            if seen.len() == self.members.len() && agree && seen.iter().all(|(l, _)| *l != 0) {
                return Ok(());
            }
            ensure!(
                Instant::now() < deadline,
                "etcd did not become ready: {seen:?}; see {}",
                self.dir(0)?.join("log").display()
            );
            tokio::time::sleep(std::time::Duration::from_millis(50)).await;
        }
    }
}

impl Group for Etcd {
    type Client = EtcdClient;

    fn size(&self) -> usize {
        self.members.len()
    }

    async fn client(&self, member: usize, number: usize) -> anyhow::Result<EtcdClient> {
        let channel = connect(&self.dir(member)?.join(SOCKET)).await?;
        let mut client = EtcdClient {
            kv: KvClient::new(channel),
            key: format!("bench/{number:08}").into_bytes(),
            size: self.value,
            turn: 0,
        };
        // Creates the key before reads are measured.
        client.call(Operation::Write).await?;
        Ok(client)
    }

    async fn leader(&self) -> anyhow::Result<usize> {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            for member in 0..self.members.len() {
                let status = self.status(member).await;
                let leads =
                    |s: wire::StatusResponse| Some(s.leader) == s.header.map(|h| h.member_id);
                if status.is_ok_and(leads) {
                    return Ok(member);
                }
            }
            if Instant::now() > deadline {
                bail!("etcd has no leader");
            }
            tokio::time::sleep(std::time::Duration::from_millis(20)).await;
        }
    }

    fn pids(&self) -> anyhow::Result<Vec<i32>> {
        (0..self.members.len()).map(|member| self.pid(member)).collect()
    }

    fn kill(&self, member: usize) -> anyhow::Result<()> {
        let process = self.member(member)?.process.lock();
        let mut child = process
            .unwrap_or_else(PoisonError::into_inner)
            .take()
            .context("this member of etcd is not running")?;
        child.kill().and_then(|()| child.wait()).context("kill etcd")?;
        Ok(())
    }

    fn wait_exited(&self, _: usize) -> anyhow::Result<()> {
        // Already awaited by `kill`.
        Ok(())
    }

    async fn restart(&self, member: usize) -> anyhow::Result<()> {
        self.spawn(member)?;
        self.wait_ready().await
    }
}

impl Client for EtcdClient {
    async fn call(&mut self, operation: Operation) -> Result<(), Status> {
        match operation {
            Operation::Write => {
                self.turn = self.turn.wrapping_add(1);
                let request =
                    wire::PutRequest { key: self.key.clone(), value: vec![self.turn; self.size] };
                self.kv.put(request).await.map(|_| ())
            }
            Operation::Read => {
                let request = wire::RangeRequest { key: self.key.clone(), ..Default::default() };
                let found = self.kv.range(request).await?.into_inner();
                match found.kvs.as_slice() {
                    [_] => Ok(()),
                    _ => Err(Status::not_found("the key of this client")),
                }
            }
        }
    }
}
