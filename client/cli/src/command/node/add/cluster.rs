//! Finds or creates the cluster that machines join, and keeps its context up to date.

use crate::cli_context::CliContext;
use crate::command::node::add::plan::Members;
use crate::command::node::machines::facts::DaemonState;
use crate::command::node::machines::machine::Machine;
use crate::fetch::{self, Nodes};
use anyhow::{anyhow, bail, ensure};
use std::io::ErrorKind;
use weft_client::contexts::{Remote, SshContext};
use weft_client::ssh::Destination;
use weft_client::{Client, Control, RequestError, Unreachable};
use weft_proto::object::DataPorts;
use weft_proto::{Name, wire};

/// How to get a cluster other than the one that would be joined.
const OTHERWISE: &str = "to create another cluster, pass --context with a new name";

/// Where the cluster is, as far as is known before logging in to any machine.
#[derive(Debug)]
pub(super) enum Target {
    /// Behind a bundle or the local socket.
    Connected(Client),
    /// Behind a context over SSH.
    Ssh(Name, SshContext),
    /// Nowhere yet. It gets a context of this name.
    New(Name),
}

impl Target {
    pub(super) async fn find(context: &CliContext) -> anyhow::Result<Target> {
        if context.bundle_from_variable()?.is_some() {
            return Ok(Target::Connected(context.connect().await.map_err(unreachable)?));
        }
        let Some(name) = context.context_name()? else {
            return Target::find_local(context).await;
        };
        let contexts = context.contexts()?;
        if context.is_chosen() && !contexts.exists(&name) {
            return Ok(Target::New(name));
        }
        Ok(match contexts.load(&name)? {
            Remote::Ssh(ssh) => Target::Ssh(name, ssh),
            Remote::Bundle(_) => Target::Connected(context.connect().await.map_err(unreachable)?),
        })
    }

    async fn find_local(context: &CliContext) -> anyhow::Result<Target> {
        match Client::connect(&context.socket()).await {
            Ok(client) => {
                let info = client.local().info(wire::InfoRequest {}).await;
                let state = info.map_err(RequestError::from)?.into_inner().state;
                if state == "manager" {
                    return Ok(Target::Connected(client));
                }
                ensure!(
                    state == "none" && !context.is_chosen(),
                    "this machine is not a manager (its state is {state}): run this on a manager; \
                     {OTHERWISE}"
                );
            }
            Err(Unreachable::Daemon { kind: ErrorKind::NotFound, .. }) if !context.is_chosen() => {}
            Err(error) => return Err(unreachable(error.into())),
        }
        let contexts = context.contexts()?;
        let names = contexts.names()?;
        if let Some(first) = names.first() {
            bail!(
                "no context is in use: choose the cluster to join, e.g. with --context {first}; \
                 {OTHERWISE}"
            );
        }
        Ok(Target::New("default".parse()?))
    }

    /// Returns the machines that are known to belong to the cluster.
    pub(super) fn destinations(&self) -> &[Destination] {
        match self {
            Target::Ssh(_, ssh) => &ssh.destinations,
            Target::Connected(_) | Target::New(_) => &[],
        }
    }
}

fn unreachable(error: anyhow::Error) -> anyhow::Error {
    anyhow!("{error:#}; nothing was changed; {OTHERWISE}")
}

/// A cluster that answers.
#[derive(Debug)]
pub(super) struct Cluster {
    pub(super) client: Client,
    id: String,
    pub(super) ports: DataPorts,
    /// Its context, if that uses SSH.
    ssh: Option<(Name, SshContext)>,
}

impl Cluster {
    /// Connects to the cluster; `None` if it has to be created. A new context adopts the cluster of
    /// the first machine that is a manager.
    pub(super) async fn open(
        context: &CliContext,
        target: &Target,
        machines: &[&Machine],
    ) -> anyhow::Result<Option<Cluster>> {
        match target {
            Target::Connected(client) => Cluster::load(client.clone(), None).await.map(Some),
            Target::Ssh(name, ssh) => {
                // Only its own machines can tell which cluster a context without an ID means.
                let is_usable = |machine: &&&Machine| {
                    ssh.cluster.is_some() || ssh.destinations.contains(machine.destination())
                };
                let logins = machines.iter().filter(is_usable).map(|it| it.session.login.clone());
                let logins: Vec<_> = logins.collect();
                if logins.is_empty() {
                    return Err(unreachable(anyhow!("cannot reach any machine of context {name}")));
                }
                let connected = Client::connect_ssh(name, logins, ssh.cluster.clone()).await;
                let client = connected.map_err(|error| unreachable(error.into()))?;
                Cluster::load(client, Some((name.clone(), ssh.clone()))).await.map(Some)
            }
            Target::New(name) => {
                let find = |states: &[DaemonState]| {
                    machines.iter().find(|machine| states.contains(&machine.facts.state()))
                };
                if let Some(manager) = find(&[DaemonState::Manager]) {
                    return Cluster::adopt(context, name, manager).await.map(Some);
                }
                if let Some(member) = find(&[DaemonState::Worker, DaemonState::Locked]) {
                    bail!(
                        "{} is a member of a cluster, so no new one was created: also name a \
                         running manager of that cluster, or leave this machine out",
                        member.destination()
                    );
                }
                Ok(None)
            }
        }
    }

    /// Creates the context for the cluster of a manager, and makes it the current one.
    pub(super) async fn adopt(
        context: &CliContext,
        name: &Name,
        manager: &Machine,
    ) -> anyhow::Result<Cluster> {
        let ssh = SshContext {
            destinations: vec![manager.destination().clone()],
            cluster: manager.facts.cluster_id().map(str::to_owned),
        };
        let contexts = context.contexts()?;
        contexts.store_ssh(name, &ssh)?;
        contexts.choose(Some(name))?;
        let logins = vec![manager.session.login.clone()];
        let client = Client::connect_ssh(name, logins, ssh.cluster.clone()).await?;
        Cluster::load(client, Some((name.clone(), ssh))).await
    }

    async fn load(client: Client, ssh: Option<(Name, SshContext)>) -> anyhow::Result<Cluster> {
        let get = |mut control: Control| async move {
            control.get_cluster(wire::GetClusterRequest::default()).await
        };
        let cluster = client.retry(get).await?;
        let ports = cluster.settings.unwrap_or_default().data_ports.unwrap_or_default();
        Ok(Cluster { client, id: cluster.id, ports: ports.try_into()?, ssh })
    }

    pub(super) async fn nodes(&self) -> anyhow::Result<Nodes> {
        fetch::nodes(&self.client).await
    }

    pub(super) async fn members(&self) -> anyhow::Result<Members> {
        let nodes = self.nodes().await?.all.into_iter();
        Ok(Members {
            cluster_id: Some(self.id.clone()),
            nodes: nodes.map(|node| (node.id.to_string(), node.description.hostname)).collect(),
        })
    }

    /// Adds a member to the context. Workers are listed too, for `weft node upgrade`.
    pub(super) fn remember(
        &mut self,
        context: &CliContext,
        member: &Machine,
    ) -> anyhow::Result<()> {
        let Some((name, ssh)) = &mut self.ssh else { return Ok(()) };
        let before = ssh.clone();
        ssh.cluster = Some(self.id.clone());
        if !ssh.destinations.contains(member.destination()) {
            ssh.destinations.push(member.destination().clone());
        }
        if *ssh != before {
            context.contexts()?.store_ssh(name, ssh)?;
        }
        Ok(())
    }
}
