//! Installs what a machine lacks, and makes it a node.

use crate::command::node::add::cluster::Cluster;
use crate::command::node::add::ports::{self, Peer, Way};
use crate::command::node::add::{address, plan};
use crate::command::node::machines::facts::DaemonState;
use crate::command::node::machines::machine::Machine;
use crate::command::node::machines::progress::Progress;
use crate::command::node::machines::release::{Release, install_only};
use anyhow::{Context, bail};
use std::net::{IpAddr, SocketAddr};
use weft_client::RequestError;
use weft_proto::object::Node;
use weft_proto::{Role, wire};
use zeroize::Zeroizing;

/// Validity of a join token, which is used at once: ten minutes, in milliseconds.
const TOKEN_TTL_MS: u64 = 600_000;

/// A machine that is going to join.
#[derive(Debug)]
pub(super) struct Candidate {
    pub(super) machine: Machine,
    pub(super) progress: Progress,
    pub(super) addr: IpAddr,
    /// The user chose `addr`, so a forwarded address is not looked for.
    pub(super) is_chosen: bool,
    pub(super) needs_engine: bool,
    pub(super) needs_weft: bool,
}

/// A machine that has become a member.
#[derive(Debug)]
pub(super) struct Joined {
    pub(super) role: Role,
    /// Why it does not work yet.
    pub(super) problem: Option<anyhow::Error>,
}

impl Candidate {
    pub(super) async fn install(&self, release: &Release) -> anyhow::Result<()> {
        if self.needs_weft {
            // Without a suitable file, Docker would be installed for nothing.
            release.artifact(&self.machine.facts).await?;
        }
        if self.needs_engine {
            self.progress.step("setting up a container engine");
            let installing = install_only("--with-engine", &self.machine, &self.progress);
            installing.await.context("cannot set up a container engine")?;
        }
        if let Err(error) = install_only("--with-restic", &self.machine, &self.progress).await {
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
        let public = self.public(Role::Manager).await;
        self.enter(&["init"], public, b"").await.context("cannot create the cluster")
    }

    pub(super) async fn join(
        &mut self,
        cluster: &Cluster,
        role: Option<Role>,
    ) -> anyhow::Result<Joined> {
        let nodes = cluster.nodes().await?;
        let mut managers: Vec<&Node> =
            nodes.all.iter().filter(|node| node.spec.role == Role::Manager).collect();
        managers.sort_by_key(|node| node.id.as_str() != nodes.managers.leader);
        let role = plan::role(managers.len(), role);
        self.progress.step(&format!("joining as a {role}"));
        let public = self.public(role).await;
        let manager = self.reachable(&managers, public).await?.to_string();

        let request = wire::CreateJoinTokenRequest {
            role: wire::NodeRole::from(role).into(),
            ttl_ms: TOKEN_TTL_MS,
            uses: 1,
            ..wire::CreateJoinTokenRequest::default()
        };
        let created = cluster.client.control().create_join_token(request).await;
        let created = created.map_err(RequestError::from)?.into_inner();
        let token = Zeroizing::new(created.token);
        let joined =
            self.enter(&["join", "--token-file", "-", &manager], public, token.as_bytes()).await;
        // If this fails, the token is spent or expires soon.
        let request = wire::RemoveJoinTokenRequest { target: created.made.unwrap_or_default().id };
        drop(cluster.client.control().remove_join_token(request).await);
        let Err(error) = joined else {
            return Ok(Joined { role, problem: None });
        };
        // The command also fails if the machine has joined, but does not work.
        let state = self.machine.refresh().await.map(|daemon| daemon.state);
        if matches!(state, Ok(DaemonState::Manager | DaemonState::Worker)) {
            return Ok(Joined { role, problem: Some(error) });
        }
        Err(error)
    }

    /// Returns the address to advertise, if that is on none of the machine's interfaces.
    async fn public(&self, role: Role) -> Option<IpAddr> {
        let reached = self.machine.session.reached.filter(|_| !self.is_chosen)?;
        let dialed = self.machine.session.dialed().await?;
        address::public(address::forwarded(&self.machine.facts, reached, &dialed), role)
    }

    /// Runs `weft cluster init` or `join`, and passes on its warnings.
    async fn enter(
        &mut self,
        args: &[&str],
        public: Option<IpAddr>,
        input: &[u8],
    ) -> anyhow::Result<()> {
        // Standard output has a join token, which nobody needs.
        let script =
            r#"out=$("$@" 2>&1 >/dev/null) && echo "$out" || { echo "$out" >&2; exit 1; }"#;
        let advertise = format!("--advertise-addr={}", public.unwrap_or(self.addr));
        let data_path = format!("--data-path-addr={}", self.addr);
        let addrs = [advertise.as_str(), data_path.as_str()];
        let words = [&["sh", "-c", script, "sh", "weft", "cluster"], args, &addrs].concat();
        let warnings = self.machine.session.run(&words, input).await?;
        warnings.lines().filter(|line| !line.is_empty()).for_each(|line| self.progress.note(line));
        self.machine.refresh().await.map(drop)
    }

    /// Returns the address of a manager that the machine can connect to.
    async fn reachable(
        &self,
        managers: &[&Node],
        external: Option<IpAddr>,
    ) -> anyhow::Result<SocketAddr> {
        let hostname = self.machine.facts.hostname.clone();
        let own = Peer { hostname, data_addr: self.addr, external, control_addr: None };
        let managers: Vec<Peer> = managers.iter().map(|node| peer(node)).collect();
        let mut closed = Vec::new();
        for advertised in managers.iter().filter_map(|manager| Way::control(&own, manager)) {
            // A neighbour of a manager behind NAT may reach only its own address.
            for way in [advertised].into_iter().chain(advertised.inside_nat()) {
                // If the probe cannot run, the join itself will tell.
                if ports::check(&[(&self.machine.session, &own)], &[way]).await.closed.is_empty() {
                    return Ok(way.addr());
                }
            }
            closed.push(advertised);
        }
        bail!("cannot join: {}", ports::describe(&closed).join("\n"))
    }
}

pub(super) fn peer(node: &Node) -> Peer {
    Peer {
        hostname: node.description.hostname.clone(),
        data_addr: node.data_addr,
        external: node.description.external.addr(),
        control_addr: node.manager.as_ref().map(|manager| manager.addr),
    }
}
