//! Runs a cluster of Weft: real daemons, created by the CLI.

use crate::load::{Client, Operation};
use crate::peers::socket::connect;
use crate::peers::{Group, TIMEOUT};
use anyhow::Context;
use nix::sys::signal::Signal;
use prost::Message;
use serde_json::Value;
use std::time::Duration;
use tokio::task::block_in_place;
use tokio::time::Instant;
use tonic::transport::Channel;
use tonic::{Code, Status};
use weft_proto::wire;
use weft_proto::wire::control_client::ControlClient;
use weft_rig::{DaemonState, Host, Rig, contract};

/// A cluster of managers.
pub(crate) struct Weft {
    managers: Vec<Host>,
}

/// A client that changes a label of its own service, which has no tasks.
pub(crate) struct WeftClient {
    control: ControlClient<Channel>,
    target: String,
    spec: wire::ServiceSpec,
}

impl Weft {
    /// Starts a cluster of `count` voting managers.
    pub(crate) fn start(rig: &Rig, count: usize) -> anyhow::Result<Weft> {
        let host = |n| rig.host(&format!("weft{n}"));
        let managers: Vec<Host> = (1..=count).map(host).collect::<Result<_, _>>()?;
        for host in &managers {
            host.start_daemon()?;
        }
        for host in &managers {
            host.wait_ready(TIMEOUT)?;
        }
        let weft = Weft { managers };
        let (first_manager, others) = weft.managers.split_first().context("no manager")?;
        first_manager.weft_ok(&contract::init(&first_manager.addr().to_string()))?;
        for host in others {
            weft.join(host, "manager")?;
        }
        rig.wait_for("all managers are voters", TIMEOUT, || {
            (weft.voters()? == count).then_some(())
        })?;
        Ok(weft)
    }

    /// Joins a host with a running daemon.
    pub(crate) fn join(&self, host: &Host, role: &str) -> anyhow::Result<()> {
        let first_manager = self.manager(0)?;
        let token = first_manager.weft_ok(&contract::join_token(role))?;
        let (manager, own) = (first_manager.addr().to_string(), host.addr().to_string());
        host.weft_ok(&contract::join(token.trim(), &manager, &own))?;
        Ok(())
    }

    /// A manager by its index.
    pub(crate) fn manager(&self, member: usize) -> anyhow::Result<&Host> {
        self.managers.get(member).context("no such manager")
    }

    fn voters(&self) -> Option<usize> {
        let info =
            self.managers.first()?.weft_json(&["cluster", "info", "--format", "json"]).ok()?;
        let members = info.pointer("/cluster/members")?.as_array()?;
        let voter = |member: &&Value| member["voter"] == true;
        Some(members.iter().filter(voter).count())
    }

    /// Client of the control API of one manager.
    pub(crate) async fn control(&self, member: usize) -> anyhow::Result<ControlClient<Channel>> {
        let channel = connect(&self.manager(member)?.socket()).await?;
        Ok(ControlClient::new(channel).max_decoding_message_size(256 << 20))
    }

    /// The daemon's process on a host.
    pub(crate) fn pid(host: &Host) -> anyhow::Result<i32> {
        match host.daemon() {
            DaemonState::Running(id) => Ok(id.pid),
            other @ (DaemonState::Absent | DaemonState::Exited(_)) => {
                anyhow::bail!("the daemon of {} is {other:?}", host.name())
            }
        }
    }

    /// Waits until a member serves a linearizable read. Restarts the daemon if it exits: a killed
    /// process may hold its directory and socket until its last thread has exited.
    async fn wait_until_readable(&self, member: usize) -> anyhow::Result<()> {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            let response = async {
                let mut control = self.control(member).await?;
                anyhow::Ok(control.get_cluster(wire::GetClusterRequest::default()).await?)
            };
            match response.await {
                Ok(_) => return Ok(()),
                Err(error) if Instant::now() > deadline => return Err(error),
                Err(_) => tokio::time::sleep(Duration::from_millis(20)).await,
            }
            let host = self.manager(member)?;
            if matches!(host.daemon(), DaemonState::Exited(_)) {
                block_in_place(|| host.kill_daemon().and_then(|()| host.start_daemon()))?;
            }
        }
    }
}

/// Size of the written object in the log, in bytes, for values of the same size in peers.
pub(crate) fn object_size() -> usize {
    let service = wire::Service {
        meta: Some(wire::Meta {
            version: 100_000,
            created_at_ms: 1_700_000_000_000,
            updated_at_ms: 1_700_000_000_000,
        }),
        id: "x".repeat(25),
        spec: Some(spec(1)),
        ..Default::default()
    };
    service.encoded_len()
}

fn spec(number: usize) -> wire::ServiceSpec {
    wire::ServiceSpec {
        name: format!("bench-{number}"),
        labels: vec![wire::Label { key: "turn".to_owned(), value: "0000000000".to_owned() }],
        task: Some(wire::TaskSpec {
            runtime: wire::Runtime::Process.into(),
            command: vec!["sleep".to_owned(), "infinity".to_owned()],
            env: vec!["MODE=benchmark".to_owned()],
            ..Default::default()
        }),
        replicated: Some(wire::ReplicatedMode { replicas: 0 }),
        ..Default::default()
    }
}

impl Group for Weft {
    type Client = WeftClient;

    fn size(&self) -> usize {
        self.managers.len()
    }

    async fn client(&self, member: usize, number: usize) -> anyhow::Result<WeftClient> {
        let mut client = WeftClient {
            control: self.control(member).await?,
            target: String::new(),
            spec: spec(number),
        };
        client.adopt().await?;
        Ok(client)
    }

    async fn leader(&self) -> anyhow::Result<usize> {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            for member in 0..self.managers.len() {
                let operation = async {
                    let mut control = self.control(member).await?;
                    let request = wire::ListNodesRequest::default();
                    anyhow::Ok(control.list_nodes(request).await?.into_inner())
                };
                let Ok(nodes) = operation.await else { continue };
                let leads = |name: &str| {
                    nodes.nodes.iter().any(|node| {
                        let hostname = node.description.as_ref().map(|d| d.hostname.as_str());
                        node.id == nodes.leader_node_id && hostname == Some(name)
                    })
                };
                let place = self.managers.iter().position(|host| leads(host.name()));
                if let Some(place) = place {
                    return Ok(place);
                }
            }
            anyhow::ensure!(Instant::now() < deadline, "there is no leader");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    fn pids(&self) -> anyhow::Result<Vec<i32>> {
        self.managers.iter().map(Weft::pid).collect()
    }

    fn kill(&self, member: usize) -> anyhow::Result<()> {
        match self.manager(member)?.daemon() {
            // Not `kill_daemon`, which waits until the process has been reaped.
            DaemonState::Running(id) => Ok(id.signal(Signal::SIGKILL)?),
            DaemonState::Absent | DaemonState::Exited(_) => Ok(()),
        }
    }

    fn wait_exited(&self, member: usize) -> anyhow::Result<()> {
        block_in_place(|| self.manager(member)?.kill_daemon().map_err(anyhow::Error::from))
    }

    async fn restart(&self, member: usize) -> anyhow::Result<()> {
        let host = self.manager(member)?;
        block_in_place(|| host.kill_daemon().and_then(|()| host.start_daemon()))?;
        self.wait_until_readable(member).await
    }
}

async fn find_service(
    control: &mut ControlClient<Channel>,
    name: &str,
) -> Result<Option<wire::Service>, Status> {
    let request = wire::ListServicesRequest { target: name.to_owned(), ..Default::default() };
    let services = control.list_services(request).await?.into_inner().services;
    Ok(services.into_iter().next().and_then(|listing| listing.service))
}

/// Returns the spec of a service that must exist.
pub(crate) async fn service_spec(
    control: &mut ControlClient<Channel>,
    name: &str,
) -> anyhow::Result<wire::ServiceSpec> {
    let service = find_service(control, name).await?;
    service.and_then(|service| service.spec).context("the service is gone")
}

impl WeftClient {
    /// Finds or creates the service of this client.
    async fn adopt(&mut self) -> Result<(), Status> {
        let request = wire::CreateServiceRequest {
            spec: Some(self.spec.clone()),
            ..wire::CreateServiceRequest::default()
        };
        let service = match self.control.create_service(request).await {
            Ok(created) => created.into_inner().service,
            Err(status) if status.code() == Code::AlreadyExists => {
                find_service(&mut self.control, &self.spec.name).await?
            }
            Err(status) => return Err(status),
        };
        let service = service.ok_or_else(|| Status::not_found("the service of this client"))?;
        self.target = service.id;
        Ok(())
    }
}

impl Client for WeftClient {
    async fn call(&mut self, operation: Operation) -> Result<(), Status> {
        match operation {
            Operation::Write => {
                if let Some(label) = self.spec.labels.first_mut() {
                    // Random, so that it differs from values of earlier runs.
                    label.value = format!("{:010}", rand::random::<u32>());
                }
                let request = wire::UpdateServiceRequest {
                    target: self.target.clone(),
                    spec: Some(self.spec.clone()),
                    ..Default::default()
                };
                self.control.update_service(request).await.map(|_| ())
            }
            Operation::Read => {
                let request = wire::ListServicesRequest {
                    target: self.target.clone(),
                    ..wire::ListServicesRequest::default()
                };
                let found = self.control.list_services(request).await?.into_inner();
                match found.services.as_slice() {
                    [_] => Ok(()),
                    _ => Err(Status::not_found("the service of this client")),
                }
            }
        }
    }
}
