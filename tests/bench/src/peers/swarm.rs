//! Runs managers of Docker's Swarm mode.

use crate::load::{Client, Operation};
use crate::peers::TIMEOUT;
use crate::peers::http::Http;
use anyhow::{Context, ensure};
use serde_json::{Value, json};
use std::fs;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use tokio::time::{Instant, sleep};
use tonic::Status;
use weft_rig::{Host, Rig};

/// Directory of cgroups for the daemon, which requires controllers that are missing in cgroup v1 on
/// some machines.
const IN_OWN_MOUNTS: &str =
    "mount --make-rprivate / && mount -t cgroup2 none /sys/fs/cgroup && exec dockerd \"$@\"";

/// A group of managers.
pub(crate) struct Swarm {
    hosts: Vec<Host>,
    daemons: Vec<Child>,
    size: usize,
}

/// A client that creates configs: a transaction with one object, like those of Weft's clients.
pub(crate) struct SwarmClient {
    http: Http,
    size: usize,
}

impl Swarm {
    /// Starts a swarm of `count` managers, whose clients write objects of `size` bytes.
    pub(crate) async fn start(rig: &Rig, count: usize, size: usize) -> anyhow::Result<Swarm> {
        let host = |n| rig.host(&format!("swarm{n}"));
        let hosts: Vec<Host> = (1..=count).map(host).collect::<Result<_, _>>()?;
        let mut swarm = Swarm { hosts, daemons: Vec::new(), size };
        for host in &swarm.hosts {
            swarm.daemons.push(spawn(host)?);
        }
        for host in &swarm.hosts {
            wait_ready(host).await?;
        }
        let (first, others) = swarm.hosts.split_first().context("no manager")?;
        let init = json!({"ListenAddr": listen(first), "AdvertiseAddr": listen(first)});
        call(first, "POST", "/swarm/init", &init).await?;
        let token = swarm.token("Manager").await?;
        for host in others {
            swarm.join(host, &token).await?;
        }
        Ok(swarm)
    }

    /// Starts a daemon on another host, without joining it.
    pub(crate) async fn start_unjoined(&mut self, rig: &Rig, name: &str) -> anyhow::Result<Host> {
        let host = rig.host(name)?;
        self.daemons.push(spawn(&host)?);
        wait_ready(&host).await?;
        Ok(host)
    }

    /// The join token of a role, `Manager` or `Worker`.
    pub(crate) async fn token(&self, role: &str) -> anyhow::Result<Value> {
        let first = self.hosts.first().context("no manager")?;
        let mut info = call(first, "GET", "/swarm", &Value::Null).await?;
        Ok(info["JoinTokens"][role].take())
    }

    /// Joins a host whose daemon runs.
    pub(crate) async fn join(&self, host: &Host, token: &Value) -> anyhow::Result<()> {
        let first = self.hosts.first().context("no manager")?;
        let join = json!({
            "ListenAddr": listen(host),
            "AdvertiseAddr": listen(host),
            "RemoteAddrs": [listen(first)],
            "JoinToken": token,
        });
        call(host, "POST", "/swarm/join", &join).await?;
        Ok(())
    }

    /// Creates clients, each with its own connection, spread over all managers.
    pub(crate) async fn clients(&self, count: usize) -> anyhow::Result<Vec<SwarmClient>> {
        let mut clients = Vec::with_capacity(count);
        for number in 0..count {
            let host = self.hosts.get(number % self.hosts.len());
            clients.push(SwarmClient {
                http: Http::connect(&Swarm::socket(host.context("no manager")?)).await?,
                size: self.size,
            });
        }
        Ok(clients)
    }

    /// The members' machines.
    pub(crate) fn hosts(&self) -> &[Host] {
        &self.hosts
    }

    /// API socket of a member's daemon.
    pub(crate) fn socket(host: &Host) -> PathBuf {
        host.run_dir().join("docker.sock")
    }

    /// The process of the first manager's daemon.
    pub(crate) fn pid(&self) -> anyhow::Result<i32> {
        let daemon = self.daemons.first().context("no daemon")?;
        Ok(daemon.id().try_into()?)
    }
}

impl Drop for Swarm {
    fn drop(&mut self) {
        for daemon in &mut self.daemons {
            // The rig kills the processes; this only reaps them.
            drop(daemon.kill().and_then(|()| daemon.wait()));
        }
    }
}

fn listen(host: &Host) -> String {
    format!("{}:2377", host.addr())
}

fn spawn(host: &Host) -> anyhow::Result<Child> {
    let (state, run) = (host.state_dir(), host.run_dir());
    for dir in [&state, &run] {
        fs::create_dir_all(dir)?;
    }
    let log = fs::File::create(state.join("log"))?;
    let option = |name: &str, value: PathBuf| format!("--{name}={}", value.display());
    let mut command = Command::new("unshare");
    command
        .args(["--mount", "sh", "-c", IN_OWN_MOUNTS, "dockerd"])
        .arg(option("data-root", state.join("data")))
        .arg(option("exec-root", run.join("exec")))
        .arg(option("pidfile", run.join("docker.pid")))
        .arg(format!("--host=unix://{}", Swarm::socket(host).display()))
        .args(["--iptables=false", "--ip6tables=false", "--bridge=none"])
        .args(["--storage-driver=vfs", "--log-level=error"])
        .stdin(Stdio::null())
        .stdout(log.try_clone()?)
        .stderr(log);
    host.spawn(&mut command)?.context("start dockerd")
}

async fn call(host: &Host, method: &str, path: &str, body: &Value) -> anyhow::Result<Value> {
    Http::connect(&Swarm::socket(host)).await?.call(method, path, body).await
}

async fn wait_ready(host: &Host) -> anyhow::Result<()> {
    let deadline = Instant::now() + TIMEOUT;
    while call(host, "GET", "/_ping", &Value::Null).await.is_err() {
        let log = host.state_dir().join("log");
        let output = || fs::read_to_string(&log).unwrap_or_default();
        let failed = output().contains("failed to start daemon");
        ensure!(
            !failed && Instant::now() < deadline,
            "dockerd does not run here: {}",
            output().lines().last().unwrap_or_default()
        );
        sleep(std::time::Duration::from_millis(100)).await;
    }
    Ok(())
}

impl Client for SwarmClient {
    async fn call(&mut self, operation: Operation) -> Result<(), Status> {
        let response = match operation {
            Operation::Write => {
                let body = json!({
                    "Name": format!("bench-{:032x}", rand::random::<u128>()),
                    // Base64: three bytes of data for four of these.
                    "Data": "QUFB".repeat(self.size / 3),
                });
                self.http.call("POST", "/configs/create", &body).await
            }
            Operation::Read => self.http.call("GET", "/swarm", &Value::Null).await,
        };
        response.map(|_| ()).map_err(|error| Status::unknown(format!("{error:#}")))
    }
}
