//! The machines on which applications run, and what their operator types there.

use super::application::PROXY;
use super::run::in_parallel;
use super::{Application, Images, cpu_limit};
use crate::{Cluster, Docker, Machines, TIMEOUT};
use anyhow::{Context, bail, ensure};
use std::fs;
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::process::Command;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use weft_rig::{ContainerTasks, Host, Rig, poll};

/// Directory of the projects. Only the first machine has their files.
const PROJECTS: &str = "srv";

/// Enough to replace the members of a quorum one at a time, on a busy machine.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(900);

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

/// Machines with a Docker each.
pub(super) struct Site {
    pub(super) orchestrator: Orchestrator,
    rig: Rig,
    hosts: Vec<Host>,
    engines: Vec<Docker>,
    command_timeout: Duration,
    is_last_off: AtomicBool,
}

impl Site {
    pub(super) fn start(
        orchestrator: &Orchestrator,
        images: &Images,
        applications: &[Application],
        cpus: Option<f64>,
    ) -> anyhow::Result<Self> {
        let (program, count) = match orchestrator {
            Orchestrator::Compose(program) => (program, 1),
            Orchestrator::Weft(program) => (program, 3),
        };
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
            let cluster = Cluster::start_on_rig(rig, &Machines::Namespaces, count, 0, &[])?;
            cluster.wait_for_container_runtimes()?;
            rig = cluster.rig;
        }
        Ok(Site {
            orchestrator: orchestrator.clone(),
            rig,
            hosts,
            engines,
            command_timeout: COMMAND_TIMEOUT.div_f64(cpus.unwrap_or(1.0).min(1.0)),
            is_last_off: AtomicBool::new(false),
        })
    }

    pub(super) fn client(&self) -> anyhow::Result<Host> {
        Ok(self.rig.client()?)
    }

    /// Cuts the power of the last machine for good, and waits until the others have noticed.
    pub(super) fn switch_off_last(&self) -> anyhow::Result<()> {
        let [first, .., last] = self.hosts.as_slice() else { bail!("there is only one machine") };
        self.is_last_off.store(true, Ordering::Relaxed);
        self.rig.cut_power(last)?;
        let is_down =
            || first.weft_ok(&["node", "ls"]).is_ok_and(|it| it.to_lowercase().contains("down"));
        poll::until(TIMEOUT, || is_down().then_some(())).context("the node is not marked as down")
    }

    /// The addresses of the machines that are on, in turns.
    pub(super) fn address(&self, turn: usize) -> Ipv4Addr {
        let on = self.hosts.len() - usize::from(self.is_last_off.load(Ordering::Relaxed));
        self.hosts[turn % on].addr()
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
        if matches!(self.orchestrator, Orchestrator::Compose(_)) && application.shares_network {
            self.deploy(application)?;
        }
        Ok(())
    }

    pub(super) fn release(&self, application: &Application) -> anyhow::Result<String> {
        let project = self.project(&application.name);
        fs::write(project.join("compose.override.yaml"), application.release())?;
        self.deploy(application)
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
        let host = &self.hosts[0];
        let (program, line) = match &self.orchestrator {
            Orchestrator::Compose(program) => (program, compose.to_owned()),
            Orchestrator::Weft(program) => (program, format!("stack {weft} {name}")),
        };
        let mut command = Command::new(program);
        command
            .args(line.split(' '))
            .current_dir(self.rig.layout().run.join(PROJECTS).join(name))
            .env_clear()
            .envs(std::env::var_os("PATH").map(|path| ("PATH", path)))
            .env("HOME", host.dir())
            .env("WEFT_SOCKET", host.socket())
            .env("FIRST_HOST", host.addr().to_string())
            .env("DOCKER_SOCKET", self.engines[0].socket())
            .env("DOCKER_HOST", format!("unix://{}", self.engines[0].socket().display()));
        let output = host.run_within(self.command_timeout, command)?;
        ensure!(output.success(), "{line}: {}\n{}", output.status, output.combined());
        Ok(output.combined())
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
        Ok(self.rig.down()?)
    }
}
