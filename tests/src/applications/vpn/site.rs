//! The machines of one side, and what their operator types there.

use super::call::Caller;
use super::case::{Kind, VpnCase};
use super::engine::Engine;
use super::observe::Tunnel;
use super::outside::{Outside, is_in_tunnel, ready_line};
use crate::applications::run::in_parallel;
use crate::applications::{Images, Orchestrator, in_tests};
use crate::{Cluster, Machines};
use anyhow::{Context, ensure};
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::process::Command;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;
use weft_rig::guest::GuestConfig;
use weft_rig::{Host, Rig};

/// Megabytes for a guest, which keeps Docker's files in memory.
const GUEST_MEMORY: u32 = 2048;

/// The published port of `bystander.yaml`, to which each of its releases adds one.
const BYSTANDER_PORT: u16 = 8090;

/// One machine with Docker Compose, or two nodes of Weft. `n1` runs the tunnels.
pub(super) struct Site<'a> {
    orchestrator: &'a Orchestrator,
    machines: Machines,
    rig: Rig,
    pub(super) nodes: Vec<Host>,
    engines: Vec<Engine>,
    pub(super) outside: Outside<'a>,
    /// The client of each VPN server, by the name of its case.
    laptops: BTreeMap<&'static str, Host>,
    /// The container of each case's service. A replacement would hide what a restart has broken.
    containers: Mutex<BTreeMap<(&'static str, &'static str), String>>,
    /// Seconds for which a call is repeated that should be answered.
    pub(super) patience: u64,
}

impl<'a> Site<'a> {
    pub(super) fn start(
        orchestrator: &'a Orchestrator,
        machines: &Machines,
        images: &'a Images,
        cases: &[VpnCase],
    ) -> anyhow::Result<Self> {
        let (program, names) = match orchestrator {
            Orchestrator::Compose(program) => (program, ["n1"].as_slice()),
            Orchestrator::Weft(program) => (program, ["n1", "n2"].as_slice()),
        };
        let (guest, patience) = match machines {
            Machines::Namespaces => (None, 20),
            Machines::Guests(it) => (Some(GuestConfig { memory: GUEST_MEMORY, ..it.clone() }), 60),
        };
        let rig = Rig::new("vpn", program)?;
        let outside = Outside::start(&rig, images, cases)?;
        let nodes = names.iter().map(|name| outside.add_host(&rig, name, guest.as_ref()));
        let nodes: Vec<Host> = nodes.collect::<anyhow::Result<_>>()?;
        let mut laptops = BTreeMap::new();
        for case in cases.iter().filter(|case| matches!(case.kind, Kind::Server(_))) {
            laptops.insert(case.name, outside.add_host(&rig, &format!("l{}", case.port), None)?);
        }
        let is_weft = matches!(orchestrator, Orchestrator::Weft(_));
        let engines = in_parallel(&nodes, |node| {
            let mut engine = Engine::start(&rig, node, machines)?;
            if !is_weft {
                engine.use_current_defaults(&rig)?;
            }
            engine.load(images)?;
            Ok(engine)
        })?;
        let rig = if is_weft { start_cluster(rig, machines, &engines)? } else { rig };
        let (machines, containers) = (machines.clone(), Mutex::default());
        Ok(Site {
            orchestrator,
            machines,
            rig,
            nodes,
            engines,
            outside,
            laptops,
            containers,
            patience,
        })
    }

    pub(super) fn is_weft(&self) -> bool {
        matches!(self.orchestrator, Orchestrator::Weft(_))
    }

    /// Does something for all cases at once, or on guests, which have one slow processor, in turns.
    pub(super) fn for_each<C: Sync, T: Send>(
        &self,
        cases: &[C],
        work: impl Fn(&C) -> anyhow::Result<T> + Sync,
    ) -> anyhow::Result<Vec<T>> {
        match self.machines {
            Machines::Namespaces => in_parallel(cases, work),
            Machines::Guests(_) => cases.iter().map(work).collect(),
        }
    }

    /// Deploys a case, and waits until its containers are ready and its laptop is connected.
    pub(super) fn set_up(&self, case: &VpnCase) -> anyhow::Result<()> {
        self.deploy(case.name, case.port, self.machines.timeout() * 2)?;
        for service in case.services() {
            let filter = if self.is_weft() {
                format!("label=weft.service={}_{service}", case.name)
            } else {
                format!("name=^{}-{service}-1$", case.name)
            };
            let list = ["ps", "--latest", "--quiet", "--filter", &filter];
            let id = self.engine_of(service).run(&list)?;
            ensure!(!id.is_empty(), "{service} has no container");
            let mut containers = self.containers.lock().unwrap_or_else(PoisonError::into_inner);
            containers.insert((case.name, service), id);
        }
        case.services().iter().try_for_each(|service| self.readiness(case, service).map(drop))?;
        if let Machines::Guests(_) = self.machines {
            let table = ["cat", "/proc/net/ip_vs"];
            let table = self.run_as(case, Caller::Service("neighbor"), &table)?;
            ensure!(table.contains("FWM"), "the guest does not use IPVS: {table}");
        }
        if let Kind::Server(protocol) = case.kind {
            let (server, port) = (self.nodes[0].addr().to_string(), case.port.to_string());
            let script = ["laptop.sh".to_owned(), protocol.to_owned(), server, port];
            self.outside.start_script(&self.laptops[case.name], &script)?;
        }
        Ok(())
    }

    fn deploy(&self, name: &str, port: u16, timeout: Duration) -> anyhow::Result<()> {
        let file = format!("{name}.yaml");
        let (Orchestrator::Compose(program) | Orchestrator::Weft(program)) = self.orchestrator;
        let mut command = Command::new(program);
        if self.is_weft() {
            command.args(["stack", "deploy", "-c", &file, name]);
        } else {
            command.args(["-f", &file, "-p", name, "up", "--detach"]);
        }
        let node = &self.nodes[0];
        command.current_dir(in_tests("vpn")).env("PORT", port.to_string()).env("HOME", node.dir());
        command.env("WEFT_SOCKET", node.socket()).env("DOCKER_HOST", self.engines[0].url());
        let output = node.run_within(timeout, command)?;
        ensure!(output.success(), "the deployment fails: {}", output.combined());
        Ok(())
    }

    /// Waits for the line with which a service says that it is ready.
    pub(super) fn readiness(
        &self,
        case: &VpnCase,
        service: &'static str,
    ) -> anyhow::Result<String> {
        let id = self.container(case, service)?;
        let log = || self.engine_of(service).run(&["logs", &id]).unwrap_or_default();
        let ready = self.rig.wait_for(service, self.machines.timeout(), || ready_line(&log()));
        // The container's log says more than those of the daemons.
        ready.ok().with_context(|| format!("{service} does not get ready:\n{}", log()))
    }

    pub(super) fn take_tunnel_down(&self, case: &VpnCase) -> anyhow::Result<()> {
        if let Kind::Client { stop, .. } = case.kind {
            self.run_as(case, Caller::Service("vpn"), &["sh", "-ec", stop])?;
        }
        Ok(())
    }

    pub(super) fn restart_daemons(&self) -> anyhow::Result<()> {
        restart_daemons(&self.nodes, &self.engines, self.machines.timeout())
    }

    /// Deploys a change that needs both nodes. Once it has ended, their new daemons have also gone
    /// through the networks of the cases.
    pub(super) fn deploy_bystander(&self, tunnel: Tunnel) -> anyhow::Result<()> {
        let port = BYSTANDER_PORT + u16::from(tunnel == Tunnel::Down);
        self.deploy("bystander", port, self.machines.timeout())
    }

    /// Runs a program of the image, and returns what it printed.
    pub(super) fn run_as(
        &self,
        case: &VpnCase,
        caller: Caller,
        words: &[&str],
    ) -> anyhow::Result<String> {
        match caller {
            Caller::Client => self.outside.run(&self.outside.host, words),
            Caller::Laptop => self.outside.run(&self.laptops[case.name], words),
            Caller::Service(service) => {
                let id = self.container(case, service)?;
                self.engine_of(service).run(&[&["exec", &id], words].concat())
            }
        }
    }

    /// The kind of a source address, unless it is on a container's network.
    pub(super) fn kind_of(&self, address: IpAddr) -> Option<&'static str> {
        let has = |host: &Host| address == host.addr() || address == host.addr6();
        if self.nodes.iter().any(has) {
            Some("node")
        } else if self.rig.hosts().iter().any(has) {
            Some("client")
        } else {
            is_in_tunnel(address).then_some("tunnel")
        }
    }

    fn container(&self, case: &VpnCase, service: &'static str) -> anyhow::Result<String> {
        let containers = self.containers.lock().unwrap_or_else(PoisonError::into_inner);
        containers.get(&(case.name, service)).cloned().context("the case is not set up")
    }

    /// As `services.yaml` places them.
    fn engine_of(&self, service: &str) -> &Engine {
        &self.engines[usize::from(self.is_weft() && service == "neighbor")]
    }

    /// Removes the machines, and checks that nothing is left behind.
    pub(super) fn down(self) -> anyhow::Result<()> {
        self.rig.down()?;
        self.outside.wait()
    }
}

fn start_cluster(rig: Rig, machines: &Machines, engines: &[Engine]) -> anyhow::Result<Rig> {
    let cluster = Cluster::start_on_rig(rig, machines, 1, 1, &[])?.with_short_releases()?;
    let nodes: Vec<Host> = cluster.nodes().cloned().collect();
    restart_daemons(&nodes, engines, cluster.timeout())?;
    cluster.wait_for_container_runtimes()?;
    Ok(cluster.rig)
}

/// The rig itself gives no engine to the daemon of a guest.
fn restart_daemons(nodes: &[Host], engines: &[Engine], timeout: Duration) -> anyhow::Result<()> {
    for (node, engine) in nodes.iter().zip(engines) {
        node.stop_daemon()?;
        node.start_daemon_with(&["--container-engine", &engine.socket.display().to_string()])?;
        node.wait_ready(timeout)?;
    }
    Ok(())
}
