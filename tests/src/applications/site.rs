//! The machines on which applications run, and what their operator types there.

use super::application::{OUTSIDE, PROXY};
use super::run::in_parallel;
use super::{Application, Images, cpu_limit, in_tests};
use crate::{Cluster, Docker, Machines, TIMEOUT};
use anyhow::{Context, bail, ensure};
use serde_json::Value;
use std::fs;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use weft_rig::contract::{self, CONTROL_PORT};
use weft_rig::{ContainerTasks, Host, Output, Rig, poll};

/// Managers of a cluster. Any further machines are workers.
pub(super) const MANAGERS: usize = 3;

/// Directory of the projects. Only the first machine has their files.
const PROJECTS: &str = "srv";

/// Enough to replace the members of a quorum one at a time, on a busy machine.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(900);

/// Position of an address in the rig's subnet that no machine has.
const SPARE_HOST: usize = 209;

/// Held by the site that starts its engines, since all share the store of loaded images.
static LOADING: Mutex<()> = Mutex::new(());

/// What runs the applications, with the path of its program.
#[derive(Clone, Debug)]
pub enum Orchestrator {
    /// Docker Compose on one machine.
    Compose(PathBuf),
    /// Weft on three managers.
    Weft(PathBuf),
}

impl Orchestrator {
    pub(super) fn name(&self) -> &'static str {
        match self {
            Orchestrator::Compose(_) => "compose",
            Orchestrator::Weft(_) => "weft",
        }
    }
}

/// A running container.
pub(super) struct Container<'a> {
    pub(super) engine: &'a Docker,
    pub(super) id: String,
}

impl Container<'_> {
    pub(super) fn kill(&self) -> anyhow::Result<String> {
        self.engine.run(&["kill", &self.id])
    }
}

/// Machines with a Docker each.
pub(super) struct Site {
    pub(super) orchestrator: Orchestrator,
    rig: Rig,
    hosts: Vec<Host>,
    engines: Vec<Docker>,
    /// The applications' servers on the client's machine, which end with the rig.
    outside: Vec<Child>,
    command_timeout: Duration,
    /// How many of the last machines are switched off.
    switched_off: AtomicUsize,
}

impl Site {
    pub(super) fn start(
        orchestrator: &Orchestrator,
        images: &Images,
        applications: &[Application],
        cpus: Option<f64>,
    ) -> anyhow::Result<Self> {
        let count = match orchestrator {
            Orchestrator::Compose(_) => 1,
            Orchestrator::Weft(_) => MANAGERS,
        };
        Self::start_machines(count, orchestrator, images, applications, cpus)
    }

    pub(super) fn start_machines(
        count: usize,
        orchestrator: &Orchestrator,
        images: &Images,
        applications: &[Application],
        cpus: Option<f64>,
    ) -> anyhow::Result<Self> {
        let (Orchestrator::Compose(program) | Orchestrator::Weft(program)) = orchestrator;
        let mut rig = Rig::new("apps", program)?;
        rig.client()?;
        let hosts: Vec<Host> =
            (1..=count).map(|n| rig.host(&format!("n{n}"))).collect::<Result<_, _>>()?;
        let cgroup =
            cpus.map(|cpus| cpu_limit::create(&rig, cpus)).transpose()?.unwrap_or_default();
        // One after the other, so that only the first has to load images.
        let turn = LOADING.lock();
        let mut engines = Vec::new();
        for host in &hosts {
            host.mount_private(&host.dir().join(PROJECTS), &rig.layout().run.join(PROJECTS))?;
            let engine = images.start_engine(&rig, host, applications, &cgroup)?;
            host.run_containers(ContainerTasks { engine: engine.socket(), create_options: vec![] });
            engines.push(engine);
        }
        drop(turn);
        let folders = applications.iter().map(|application| &application.folder);
        let projects = hosts[0].dir().join(PROJECTS);
        let copied = Command::new("cp").arg("-r").args(folders).arg(projects).status()?;
        ensure!(copied.success(), "cannot copy the applications to the first machine");
        if let Orchestrator::Weft(_) = orchestrator {
            let managers = count.min(MANAGERS);
            let cluster =
                Cluster::start_on_rig(rig, &Machines::Namespaces, managers, count - managers, &[])?;
            cluster.wait_for_container_runtimes()?;
            rig = cluster.rig;
        }
        let mut site = Site {
            orchestrator: orchestrator.clone(),
            rig,
            hosts,
            engines,
            outside: Vec::new(),
            command_timeout: COMMAND_TIMEOUT.div_f64(cpus.unwrap_or(1.0).min(1.0)),
            switched_off: AtomicUsize::new(0),
        };
        for application in applications.iter().filter(|it| it.folder.join(OUTSIDE).exists()) {
            let mut command = site.in_client_image(images, application)?;
            command.args(["sh", "-eu", OUTSIDE]).stdin(Stdio::null()).stdout(Stdio::null());
            site.outside.push(site.client()?.spawn(&mut command)??);
        }
        Ok(site)
    }

    /// Returns a command that takes more variables, and a program of the client's image.
    pub(super) fn in_client_image(
        &self,
        images: &Images,
        application: &Application,
    ) -> anyhow::Result<Command> {
        let mut command = Command::new(in_tests("scripts/run-in-image.sh"));
        command.arg(images.layers(&application.settings.client)).arg(&application.folder);
        command.args(self.addresses()?.map(|(name, address)| format!("{name}={address}")));
        Ok(command)
    }

    /// The variables that Compose files and scripts can use.
    fn addresses(&self) -> anyhow::Result<[(&'static str, Ipv4Addr); 3]> {
        let spare = self.rig.subnet().hosts().nth(SPARE_HOST).context("the subnet is too small")?;
        let client = self.client()?.addr();
        Ok([("FIRST_HOST", self.address(0)), ("CLIENT_HOST", client), ("SPARE_HOST", spare)])
    }

    pub(super) fn client(&self) -> anyhow::Result<Host> {
        Ok(self.rig.client()?)
    }

    /// The machines that are on.
    fn hosts_on(&self) -> &[Host] {
        &self.hosts[..self.hosts.len() - self.switched_off.load(Ordering::Relaxed)]
    }

    /// Cuts the power of the last machine that is on for good, and waits until the others have noticed.
    pub(super) fn switch_off_last(&self) -> anyhow::Result<()> {
        let [first, .., last] = self.hosts_on() else { bail!("only one machine is on") };
        let off = self.switched_off.fetch_add(1, Ordering::Relaxed) + 1;
        self.rig.cut_power(last)?;
        let is_down = || {
            let listed = first.weft_ok(&["node", "ls"]).ok()?.to_lowercase();
            (listed.lines().filter(|line| line.contains("down")).count() == off).then_some(())
        };
        poll::until(TIMEOUT, is_down).context("the node is not marked as down")
    }

    /// Restarts the daemon of a manager, and waits until all nodes that are on are ready.
    pub(super) fn restart_daemon(&self, name: &str) -> anyhow::Result<()> {
        let node = self.nodes().iter().find(|node| node.name() == name);
        let node = node.with_context(|| format!("no node {name}"))?;
        node.stop_daemon()?;
        node.start_daemon()?;
        node.wait_ready(TIMEOUT)?;
        let are_ready = || {
            let nodes = node.weft_json(&["node", "ls", "--format", "json"]).ok()?;
            (contract::ready_nodes(&nodes) == self.hosts_on().len()).then_some(())
        };
        Ok(self.rig.wait_for("the nodes to be ready", TIMEOUT, are_ready)?)
    }

    /// The addresses of the machines that are on, in turns.
    pub(super) fn address(&self, turn: usize) -> Ipv4Addr {
        let on = self.hosts_on();
        on[turn % on.len()].addr()
    }

    /// The directory of a project's files.
    pub(super) fn project(&self, name: &str) -> PathBuf {
        self.hosts[0].dir().join(PROJECTS).join(name)
    }

    /// Deploys an application, and returns what that printed.
    pub(super) fn deploy(&self, application: &Application) -> anyhow::Result<String> {
        self.command(&application.name, "up --detach", "deploy")
    }

    /// Deploys an application for the first time. Under Compose, its proxy comes first. On Weft, it
    /// then gets the cure that the deployment has printed.
    pub(super) fn install(&self, application: &Application) -> anyhow::Result<String> {
        let is_weft = matches!(self.orchestrator, Orchestrator::Weft(_));
        if !is_weft && application.folder.join(PROXY).exists() {
            self.command(&application.name, &format!("-f {PROXY} -p proxy up --detach"), "")?;
        }
        let output = self.deploy(application)?;
        let Some(cure) = application.settings.cure.as_ref().filter(|_| is_weft) else {
            return Ok(output);
        };
        ensure!(output.contains(cure), "the deployment does not say {cure:?}:\n{output}");
        let project = self.project(&application.name);
        fs::rename(project.join("cured.yaml"), project.join("compose.yaml"))?;
        Ok(format!("{output}\n{}", self.deploy(application)?))
    }

    /// Starts what Docker has left stopped after its own restart: it starts containers in any order,
    /// and does not try one again that has found no network to join.
    pub(super) fn start_joiners(&self, application: &Application) -> anyhow::Result<()> {
        let is_compose = matches!(self.orchestrator, Orchestrator::Compose(_));
        if is_compose && application.settings.shared_network.is_some() {
            self.deploy(application)?;
        }
        Ok(())
    }

    /// Deploys an application with an override file.
    pub(super) fn deploy_with(
        &self,
        application: &Application,
        changes: &Value,
    ) -> anyhow::Result<String> {
        let project = self.project(&application.name);
        fs::write(project.join("compose.override.yaml"), changes.to_string())?;
        self.deploy(application)
    }

    pub(super) fn weft(&self, args: &[&str]) -> anyhow::Result<String> {
        Ok(self.hosts[0].weft_ok_within(self.command_timeout, args)?)
    }

    /// Returns the container of a service on Weft.
    pub(super) fn container(
        &self,
        application: &Application,
        service: &str,
    ) -> anyhow::Result<Container<'_>> {
        self.find_container(&format!("label=weft.service={}_{service}", application.name))
    }

    /// Waits until a service has tasks, and their states meet a condition.
    pub(super) fn wait_for_tasks(
        &self,
        service: &str,
        holds: impl Fn(&[&str]) -> bool,
    ) -> anyhow::Result<()> {
        let is_so = || {
            let list = ["service", "ps", service, "--format", "json"];
            let tasks = self.hosts[0].weft_json(&list).ok()?;
            let states: Vec<&str> =
                contract::rows(&tasks).iter().filter_map(|task| task["state"].as_str()).collect();
            (!states.is_empty() && holds(&states)).then_some(())
        };
        poll::until(TIMEOUT, is_so)
            .with_context(|| format!("the tasks of {service} do not reach the expected states"))
    }

    /// Returns the running containers of a service on Weft, by its full name.
    pub(super) fn service_containers(&self, service: &str) -> anyhow::Result<Vec<Container<'_>>> {
        self.containers(&format!("label=weft.service={service}"))
    }

    /// Returns the running containers that pass a filter of `docker ps`.
    fn containers(&self, filter: &str) -> anyhow::Result<Vec<Container<'_>>> {
        let mut found = Vec::new();
        for engine in &self.engines[..self.hosts_on().len()] {
            let ids = engine.run(&["ps", "--quiet", "--filter", filter])?;
            found.extend(ids.lines().map(|id| Container { engine, id: id.to_owned() }));
        }
        Ok(found)
    }

    /// Returns the only running container that passes a filter of `docker ps`.
    pub(super) fn find_container(&self, filter: &str) -> anyhow::Result<Container<'_>> {
        let mut found = self.containers(filter)?;
        ensure!(found.len() <= 1, "several containers have {filter}");
        found.pop().with_context(|| format!("no container has {filter}"))
    }

    /// Does something while no manager reaches another. Their tasks still do.
    pub(super) fn without_quorum<T>(
        &self,
        act: impl FnOnce() -> anyhow::Result<T>,
    ) -> anyhow::Result<T> {
        let on_all = |script: &str| {
            self.hosts.iter().try_for_each(|host| host.sh_ok(&["nft", script]).map(drop))
        };
        let wait = |has_quorum: bool| {
            let is_so = |host: &Host| host.weft_ok(&["node", "ls"]).is_ok() == has_quorum;
            poll::until(TIMEOUT, || self.hosts.iter().all(is_so).then_some(()))
        };
        on_all(&format!(
            "add table inet partition; \
             add chain inet partition input {{ type filter hook input priority 0; }}; \
             add rule inet partition input iif != lo tcp dport {CONTROL_PORT} drop"
        ))?;
        wait(false).context("the managers keep their quorum")?;
        let result = act();
        on_all("delete table inet partition")?;
        wait(true).context("the quorum does not return")?;
        result
    }

    /// Removes an application, and returns its tasks and logs from before.
    pub(super) fn remove(&self, application: &Application) -> String {
        [("ps --all", "ps"), ("logs -t --tail 60", "logs -t --tail 60"), ("down", "rm")]
            .map(|(compose, weft)| self.command(&application.name, compose, weft))
            .map(|output| output.unwrap_or_else(|error| format!("{error:#}")))
            .join("\n\n")
    }

    /// Runs a subcommand of `docker-compose` or of `weft stack` in the application's directory.
    pub(super) fn command(&self, name: &str, compose: &str, weft: &str) -> anyhow::Result<String> {
        let (program, line) = match &self.orchestrator {
            Orchestrator::Compose(program) => (program, compose.to_owned()),
            Orchestrator::Weft(program) => (program, format!("stack {weft} {name}")),
        };
        self.run_in_project(name, program, &line)
    }

    /// Runs a program in the application's directory, and returns what it printed.
    pub(super) fn run_in_project(
        &self,
        name: &str,
        program: &Path,
        line: &str,
    ) -> anyhow::Result<String> {
        let output = self.run(self.in_project(name, program, line)?)?;
        ensure!(output.success(), "{line}: {}\n{}", output.status, output.combined());
        Ok(output.combined())
    }

    /// Returns a command as the operator types it in the application's directory.
    pub(super) fn in_project(
        &self,
        name: &str,
        program: &Path,
        line: &str,
    ) -> anyhow::Result<Command> {
        let host = &self.hosts[0];
        let mut command = Command::new(program);
        command
            .args(line.split(' '))
            .current_dir(self.rig.layout().run.join(PROJECTS).join(name))
            .env_clear()
            .envs(std::env::var_os("PATH").map(|path| ("PATH", path)))
            .env("HOME", host.dir())
            .env("WEFT_SOCKET", host.socket())
            .envs(self.addresses()?.map(|(name, address)| (name, address.to_string())))
            .env("DOCKER_SOCKET", self.engines[0].socket())
            .env("DOCKER_HOST", format!("unix://{}", self.engines[0].socket().display()));
        Ok(command)
    }

    /// Runs a command on the first machine.
    pub(super) fn run(&self, command: Command) -> anyhow::Result<Output> {
        Ok(self.hosts[0].run_within(self.command_timeout, command)?)
    }

    /// The machines with a daemon of Weft. Compose has no daemon.
    pub(super) fn nodes(&self) -> &[Host] {
        match self.orchestrator {
            Orchestrator::Compose(_) => &[],
            Orchestrator::Weft(_) => &self.hosts,
        }
    }

    pub(super) fn restart_daemons(&self) -> anyhow::Result<()> {
        in_parallel(self.nodes(), |node| Ok(node.stop_daemon()?))?;
        self.start_daemons()
    }

    pub(super) fn restart_engines(&mut self) -> anyhow::Result<()> {
        in_parallel(&mut self.engines, |engine| engine.restart(&self.rig)).map(drop)
    }

    /// Cuts the power of all machines, and boots them.
    pub(super) fn cut_power(&mut self) -> anyhow::Result<()> {
        in_parallel(&self.hosts, |host| Ok(self.rig.cut_power(host)?))?;
        self.hosts.iter().try_for_each(Host::heal)?;
        in_parallel(&mut self.engines, |engine| engine.boot(&self.rig))?;
        self.start_daemons()
    }

    fn start_daemons(&self) -> anyhow::Result<()> {
        self.nodes().iter().try_for_each(|node| node.start_daemon().map(drop))?;
        Ok(self.nodes().iter().try_for_each(|node| node.wait_ready(TIMEOUT))?)
    }

    /// Removes the machines, and checks that nothing is left behind.
    pub(super) fn down(self) -> anyhow::Result<()> {
        self.rig.down()?;
        Ok(self.outside.into_iter().try_for_each(|mut child| child.wait().map(drop))?)
    }
}
