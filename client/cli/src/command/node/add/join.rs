//! Installs what a machine lacks, and makes it a node.

use crate::command::node::add::cluster::Cluster;
use crate::command::node::add::plan;
use crate::command::node::add::ports::{self, Peer, Way};
use crate::command::node::machines::machine::Machine;
use crate::command::node::machines::progress::Progress;
use crate::command::node::machines::release::Release;
use anyhow::{Context, bail};
use std::net::{IpAddr, SocketAddr};
use weft_client::RequestError;
use weft_proto::object::Node;
use weft_proto::{Role, wire};
use zeroize::Zeroizing;

const ENGINE_SCRIPT: &str = concat!(include_str!("packages.sh"), include_str!("engine.sh"));
const RESTIC_SCRIPT: &str = concat!(include_str!("packages.sh"), include_str!("restic.sh"));

/// Validity of a join token, which is used at once: ten minutes, in milliseconds.
const TOKEN_TTL_MS: u64 = 600_000;

/// A machine that is going to join.
#[derive(Debug)]
pub(super) struct Candidate {
    pub(super) machine: Machine,
    pub(super) progress: Progress,
    pub(super) addr: IpAddr,
    pub(super) needs_engine: bool,
    pub(super) needs_weft: bool,
}

impl Candidate {
    pub(super) async fn install(&self, release: &Release) -> anyhow::Result<()> {
        if self.needs_weft {
            // Without a suitable file, Docker would be installed for nothing.
            release.artifact(&self.machine.facts).await?;
        }
        if self.needs_engine {
            self.progress.step("setting up a container engine");
            let (words, show) =
                (["sh", "-c", ENGINE_SCRIPT], |line: &str| self.progress.step(line));
            let installing = self.machine.session.stream(&words, tokio::io::empty(), show);
            installing.await.context("cannot set up a container engine")?;
        }
        let (words, show) = (["sh", "-c", RESTIC_SCRIPT], |line: &str| self.progress.step(line));
        if let Err(error) = self.machine.session.stream(&words, tokio::io::empty(), show).await {
            self.progress.note(&format!(
                "Warning: cannot install restic: {error:#}; install it before you back up volumes \
                 on this node"
            ));
        }
        if self.needs_weft {
            release.install(&self.machine, &[], &self.progress).await?;
        }
        self.progress.detail("waiting for the other machines");
        Ok(())
    }

    pub(super) async fn init(&mut self) -> anyhow::Result<()> {
        self.progress.step("creating the cluster");
        self.enter(&["init"], b"").await.context("cannot create the cluster")
    }

    pub(super) async fn join(
        &mut self,
        cluster: &Cluster,
        role: Option<Role>,
    ) -> anyhow::Result<Role> {
        let nodes = cluster.nodes().await?;
        let mut managers: Vec<&Node> =
            nodes.all.iter().filter(|node| node.spec.role == Role::Manager).collect();
        managers.sort_by_key(|node| node.id.as_str() != nodes.managers.leader);
        let role = plan::role(managers.len(), role);
        self.progress.step(&format!("joining as a {role}"));
        let manager = self.reachable(&managers).await?.to_string();

        let request = wire::CreateJoinTokenRequest {
            role: wire::NodeRole::from(role).into(),
            ttl_ms: TOKEN_TTL_MS,
            uses: 1,
            ..wire::CreateJoinTokenRequest::default()
        };
        let created = cluster.client.control().create_join_token(request).await;
        let created = created.map_err(RequestError::from)?.into_inner();
        let token = Zeroizing::new(created.token);
        let joined = self.enter(&["join", "--token-file", "-", &manager], token.as_bytes()).await;
        // If this fails, the token is spent or expires soon.
        let request = wire::RemoveJoinTokenRequest { target: created.made.unwrap_or_default().id };
        drop(cluster.client.control().remove_join_token(request).await);
        joined.map(|()| role)
    }

    /// Runs `weft cluster init` or `join`, and passes on its warnings.
    async fn enter(&mut self, args: &[&str], input: &[u8]) -> anyhow::Result<()> {
        // Standard output has a join token, which nobody needs.
        let script =
            r#"out=$("$@" 2>&1 >/dev/null) && echo "$out" || { echo "$out" >&2; exit 1; }"#;
        let addr = format!("--advertise-addr={}", self.addr);
        let words = [&["sh", "-c", script, "sh", "weft", "cluster"], args, &[&addr]].concat();
        let warnings = self.machine.session.run(&words, input).await?;
        warnings.lines().filter(|line| !line.is_empty()).for_each(|line| self.progress.note(line));
        self.machine.refresh().await.map(drop)
    }

    /// Returns the address of a manager that the machine can connect to.
    async fn reachable(&self, managers: &[&Node]) -> anyhow::Result<SocketAddr> {
        let hostname = self.machine.facts.hostname.clone();
        let own = Peer { hostname, data_addr: self.addr, control_addr: None };
        let managers: Vec<Peer> = managers.iter().map(|node| peer(node)).collect();
        let mut closed = Vec::new();
        for manager in &managers {
            let Some((way, addr)) = Way::control(&own, manager).zip(manager.control_addr) else {
                continue;
            };
            // If the probe cannot run, the join itself will tell.
            if ports::check(&[(&self.machine.session, &own)], &[way]).await.closed.is_empty() {
                return Ok(addr);
            }
            closed.push(way);
        }
        bail!("cannot join: {}", ports::describe(&closed).join("\n"))
    }
}

pub(super) fn peer(node: &Node) -> Peer {
    Peer {
        hostname: node.description.hostname.clone(),
        data_addr: node.data_addr,
        control_addr: node.manager.as_ref().map(|manager| manager.addr),
    }
}
