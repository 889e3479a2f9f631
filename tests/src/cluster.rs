//! Starts clusters for end-to-end tests, and waits for their state.

use crate::load::{Load, LoadOptions};
use crate::{Docker, Suite, container_tasks};
use anyhow::{Context, bail};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::Value;
use std::collections::BTreeSet;
use std::fs;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;
use weft_rig::guest::GuestConfig;
use weft_rig::{Host, Output, Rig, contract, guest};

/// Timeout of every condition in a test, generous enough for a busy machine.
pub const TIMEOUT: Duration = Duration::from_secs(90);

/// Timeout with guests, where starting a program takes many times as long.
pub const GUEST_TIMEOUT: Duration = Duration::from_secs(400);

/// The kind of machine that the nodes run on.
#[derive(Debug, Clone)]
pub enum Machines {
    /// Network namespaces on this machine's kernel.
    Namespaces,
    /// Virtual machines with their own kernels.
    Guests(GuestConfig),
}

impl Machines {
    /// The default kind: namespaces, or guests if `WEFT_MACHINES` is `guests`. With `distribution`,
    /// guests run Debian's kernel, or the one in `WEFT_DEBIAN_KERNEL`, which is slow.
    pub fn from_env() -> anyhow::Result<Machines> {
        Self::of_suite(Suite::Processes)
    }

    #[expect(clippy::disallowed_methods, reason = "tests have no command line of their own")]
    pub(crate) fn of_suite(suite: Suite) -> anyhow::Result<Machines> {
        match std::env::var("WEFT_MACHINES").as_deref() {
            Err(_) | Ok("") if suite == Suite::Guests => Machines::guests(),
            Err(_) | Ok("" | "namespaces") => Ok(Machines::Namespaces),
            Ok("guests") => Machines::guests(),
            Ok("distribution") => Machines::distribution(),
            Ok(other) => {
                bail!("WEFT_MACHINES is {other:?}: expected namespaces, guests or distribution")
            }
        }
    }

    /// Guests with the kernel that was built on this machine.
    pub fn guests() -> anyhow::Result<Machines> {
        let init = built(guest::INIT)?;
        Ok(Machines::Guests(GuestConfig::built(&init)?))
    }

    /// Guests with Debian's own kernel, in QEMU.
    pub fn distribution() -> anyhow::Result<Machines> {
        let init = built(guest::INIT)?;
        Ok(Machines::Guests(GuestConfig::of_distribution(&init)?))
    }

    /// Creates a host of this kind.
    pub fn host(&self, rig: &Rig, name: &str) -> anyhow::Result<Host> {
        Ok(match self {
            Machines::Namespaces => rig.host(name)?,
            Machines::Guests(parts) => rig.guest(name, parts)?,
        })
    }

    pub(crate) fn timeout(&self) -> Duration {
        match self {
            Machines::Namespaces => TIMEOUT,
            Machines::Guests(_) => GUEST_TIMEOUT,
        }
    }

    /// Pause between two requests of a client, which leaves CPU time for the cluster.
    fn pause(&self) -> Duration {
        Duration::from_millis(match self {
            Machines::Namespaces => 20,
            Machines::Guests(_) => 100,
        })
    }
}

/// Managers and workers on one network, and a client outside of the cluster. Dropping it removes
/// everything.
#[derive(Debug)]
pub struct Cluster {
    /// The rig with its hosts.
    pub rig: Rig,
    /// Managers. The first one ran `cluster init`.
    pub managers: Vec<Host>,
    /// Workers.
    pub workers: Vec<Host>,
    /// A host outside of the cluster.
    pub client: Host,
    /// Kind of machines.
    pub machines: Machines,
    /// Container engine of all tasks; `None` if tasks run as processes.
    pub engine: Option<Docker>,
}

/// Returns the binary under test: the one that `WEFT_BINARY` names, or that of this build.
pub fn weft_binary() -> anyhow::Result<PathBuf> {
    match std::env::var_os("WEFT_BINARY").filter(|path| !path.is_empty()) {
        Some(named) => fs::canonicalize(named).context("cannot find WEFT_BINARY"),
        None => built("weft"),
    }
}

/// Returns a program that was built together with the tests.
pub fn built(name: &str) -> anyhow::Result<PathBuf> {
    Ok(weft_rig::built(name)?)
}

impl Cluster {
    /// Creates a cluster with the commands that a user would type, and waits until all nodes are
    /// ready and all managers are voters.
    pub fn start(name: &str, managers: usize, workers: usize) -> anyhow::Result<Cluster> {
        Self::start_with(name, managers, workers, &[])
    }

    /// Like [`Cluster::start`], with additional options for `cluster init`.
    pub fn start_with(
        name: &str,
        managers: usize,
        workers: usize,
        options: &[&str],
    ) -> anyhow::Result<Cluster> {
        Self::start_on(&Machines::from_env()?, name, managers, workers, options)
    }

    /// Like [`Cluster::start`], on machines of any kind.
    pub fn start_on(
        machines: &Machines,
        name: &str,
        managers: usize,
        workers: usize,
        options: &[&str],
    ) -> anyhow::Result<Cluster> {
        Self::start_on_rig(Rig::new(name, &weft_binary()?)?, machines, managers, workers, options)
    }

    /// Like [`Cluster::start`], on an empty rig.
    pub fn start_on_rig(
        rig: Rig,
        machines: &Machines,
        managers: usize,
        workers: usize,
        options: &[&str],
    ) -> anyhow::Result<Cluster> {
        Self::start_for(Suite::Processes, rig, machines, managers, workers, options)
    }

    pub(crate) fn start_for(
        suite: Suite,
        rig: Rig,
        machines: &Machines,
        managers: usize,
        workers: usize,
        options: &[&str],
    ) -> anyhow::Result<Cluster> {
        let client = rig.client()?;
        let engine = container_tasks::start_engine(suite, &rig, &client)?;
        let mut hosts = Vec::new();
        for n in 1..=managers + workers {
            let host = machines.host(&rig, &format!("n{n}"))?;
            if let Some(engine) = &engine {
                container_tasks::use_engine(&host, engine)?;
            }
            host.start_daemon()?;
            hosts.push(host);
        }
        for host in &hosts {
            host.wait_ready(machines.timeout())?;
        }
        let workers = hosts.split_off(managers);
        let cluster =
            Cluster { rig, managers: hosts, workers, client, machines: machines.clone(), engine };
        let first_manager = cluster.first_manager();
        let mut init = contract::init(&first_manager.addr().to_string());
        init.extend(options.iter().map(|option| (*option).to_owned()));
        first_manager.weft_ok(&init)?;
        for (role, hosts) in
            [("manager", cluster.managers.get(1..)), ("worker", Some(cluster.workers.as_slice()))]
        {
            let token = first_manager.weft_ok(&contract::join_token(role))?;
            for host in hosts.unwrap_or_default() {
                let (manager, own) = (first_manager.addr().to_string(), host.addr().to_string());
                host.weft_ok(&contract::join(token.trim(), &manager, &own))?;
            }
        }
        cluster.wait_for_nodes(managers + workers_len(&cluster))?;
        cluster.wait_for_voters(managers)?;
        cluster.wait_for_engine()?;
        Ok(cluster)
    }

    /// Makes releases monitor their tasks for a second, in tests that are about something else.
    ///
    /// # Errors
    /// The command fails.
    pub fn with_short_releases(self) -> anyhow::Result<Self> {
        self.first_manager().weft_ok(&["cluster", "update", "--release-monitor", "1s"])?;
        Ok(self)
    }

    /// Timeout of every condition on these machines.
    pub fn timeout(&self) -> Duration {
        self.machines.timeout()
    }

    /// Starts to send requests to these addresses from outside, at a rate that leaves the cluster
    /// CPU time for changes.
    ///
    /// # Errors
    /// A thread cannot be started.
    pub fn load(&self, targets: &[SocketAddr]) -> anyhow::Result<Load> {
        let options = LoadOptions { pause: self.machines.pause(), ..LoadOptions::default() };
        Load::start(self.client.netns(), targets, options)
    }

    /// Pauses a client that runs commands in a loop, to leave the cluster CPU time.
    pub fn pace(&self) {
        std::thread::sleep(self.machines.pause());
    }

    /// The manager that ran `cluster init`.
    pub fn first_manager(&self) -> &Host {
        &self.managers[0]
    }

    /// All nodes, managers first.
    pub fn nodes(&self) -> impl Iterator<Item = &Host> {
        self.managers.iter().chain(&self.workers)
    }

    /// A node by name.
    pub fn node(&self, name: &str) -> anyhow::Result<&Host> {
        self.nodes().find(|host| host.name() == name).with_context(|| format!("no node {name}"))
    }

    /// Waits until `check` returns a value.
    pub fn wait<T>(&self, what: &str, check: impl FnMut() -> Option<T>) -> anyhow::Result<T> {
        Ok(self.rig.wait_for(what, self.timeout(), check)?)
    }

    /// Runs a command on any manager that responds, and parses its JSON output.
    pub fn query_json(&self, args: &[&str]) -> anyhow::Result<Value> {
        let mut last = anyhow::anyhow!("no manager");
        for manager in &self.managers {
            match manager.weft_json(args) {
                Ok(value) => return Ok(value),
                Err(err) => last = err.into(),
            }
        }
        Err(last)
    }

    /// Waits until this many nodes are ready.
    pub fn wait_for_nodes(&self, count: usize) -> anyhow::Result<()> {
        self.wait(&format!("{count} ready nodes"), || {
            let nodes = self.query_json(&["node", "ls", "--format", "json"]).ok()?;
            (contract::ready_nodes(&nodes) == count).then_some(())
        })
    }

    /// Waits until this many managers are voters.
    pub fn wait_for_voters(&self, count: usize) -> anyhow::Result<()> {
        self.wait(&format!("{count} voting managers"), || {
            // A demoted manager responds too, but without the cluster's state.
            let voters = |manager: &Host| {
                let info = manager.weft_json(&["cluster", "info", "--format", "json"]).ok()?;
                let members = info.pointer("/cluster/members")?.as_array()?;
                Some(members.iter().filter(|m| m["voter"] == true).count())
            };
            let voters = self.managers.iter().find_map(voters);
            (voters == Some(count)).then_some(())
        })
    }

    /// Waits until all nodes use the container engine, if there is one: until then they get no tasks.
    fn wait_for_engine(&self) -> anyhow::Result<()> {
        if self.engine.is_none() {
            return Ok(());
        }
        self.wait_for_container_runtimes()
    }

    /// Waits until all nodes can run containers.
    pub(crate) fn wait_for_container_runtimes(&self) -> anyhow::Result<()> {
        self.wait("all nodes to use the container engine", || {
            let uses = |node: &Host| {
                let shown = self.query_json(&["node", "inspect", node.name()]).ok()?;
                let runtimes = shown[0]["description"]["runtimes"].as_array()?;
                runtimes.iter().any(|one| one == "container").then_some(())
            };
            self.nodes().try_for_each(uses)
        })
    }

    /// The process of every running task, by task name, to check that it survives.
    pub fn processes(&self, tasks: &[(String, String)]) -> anyhow::Result<Vec<String>> {
        let process = |(task, node): &(String, String)| {
            // The start time of the task's first process, in ticks, identifies the process.
            let stat = self.in_task_ok(task, &["cut", "-d", " ", "-f", "22", "/proc/1/stat"])?;
            Ok(format!("{task} on {node} since {}", stat.trim()))
        };
        tasks.iter().map(process).collect()
    }

    /// Joins a new host to the cluster: `role` is `manager` or `worker`, `through` any manager.
    pub fn join(&mut self, name: &str, role: &str, through: &Host) -> anyhow::Result<Host> {
        let host = self.machines.host(&self.rig, name)?;
        if let Some(engine) = &self.engine {
            container_tasks::use_engine(&host, engine)?;
        }
        host.start_daemon()?;
        host.wait_ready(self.timeout())?;
        let token = through.weft_ok(&contract::join_token(role))?;
        let (manager, own) = (through.addr().to_string(), host.addr().to_string());
        host.weft_ok(&contract::join(token.trim(), &manager, &own))?;
        if role == "manager" {
            self.managers.push(host.clone());
        } else {
            self.workers.push(host.clone());
        }
        self.wait_for_engine()?;
        Ok(host)
    }

    /// State that a node reports: `none`, `worker` or `manager`.
    pub fn state_of(&self, host: &Host) -> Option<String> {
        let info = host.weft_json(&["cluster", "info", "--format", "json"]).ok()?;
        Some(info["state"].as_str()?.to_owned())
    }

    /// The leader.
    pub fn leader(&self) -> anyhow::Result<&Host> {
        let name = self.wait("a leader", || {
            let nodes = self.query_json(&["node", "ls", "--format", "json"]).ok()?;
            contract::rows(&nodes)
                .iter()
                .find(|node| node["manager"] == "leader")
                .and_then(|node| Some(node["hostname"].as_str()?.to_owned()))
        })?;
        self.node(&name)
    }

    /// Names and nodes of the running tasks of a service.
    pub fn running(&self, service: &str) -> anyhow::Result<Vec<(String, String)>> {
        let tasks = self.query_json(&["service", "ps", service, "--format", "json"])?;
        Ok(contract::rows(&tasks)
            .iter()
            .filter(|task| task["state"] == "running" && task["desired_state"] == "running")
            .map(|task| (text(&task["name"]), text(&task["node"])))
            .collect())
    }

    /// Waits until this many tasks of a service run, and returns their names and nodes.
    pub fn wait_running(
        &self,
        service: &str,
        count: usize,
    ) -> anyhow::Result<Vec<(String, String)>> {
        self.wait(&format!("{count} running tasks of {service}"), || {
            self.running(service).ok().filter(|tasks| tasks.len() == count)
        })
    }

    /// Runs a program inside a task's namespaces: `web.1`.
    pub fn in_task(&self, task: &str, words: &[&str]) -> anyhow::Result<Output> {
        let (service, _) = task.split_once('.').context("a task is called SERVICE.SLOT")?;
        let tasks = self.query_json(&["service", "ps", service, "--format", "json"])?;
        let id = contract::task_id(&tasks, task).with_context(|| format!("{task} does not run"))?;
        let (program, args) = words.split_first().context("empty command")?;
        for host in self.nodes() {
            let mut command = Command::new(program);
            command.args(args);
            // A node that is powered off has no tasks.
            if let Ok(Some(output)) = host.run_in_task(&id, command) {
                return Ok(output);
            }
        }
        bail!("no process of {task}")
    }

    /// Like [`Cluster::in_task`], but returns the output; a non-zero exit status is an error.
    pub fn in_task_ok(&self, task: &str, args: &[&str]) -> anyhow::Result<String> {
        let output = self.in_task(task, args)?;
        if !output.status.success() {
            bail!("{args:?} in {task}: {}", output.stderr);
        }
        Ok(output.stdout)
    }

    /// Kills a task's first process, as the OOM killer would.
    pub fn kill_task(&self, task: &str) -> anyhow::Result<()> {
        let inside = self.in_task_ok(task, &["readlink", "/proc/self/ns/pid"])?;
        for entry in fs::read_dir("/proc")? {
            let dir = entry?.path();
            let namespace = fs::read_link(dir.join("ns/pid"));
            if !namespace.is_ok_and(|found| found.as_os_str() == inside.trim()) {
                continue;
            }
            let status = fs::read_to_string(dir.join("status")).unwrap_or_default();
            let first = |line: &str| line.starts_with("NSpid:") && line.ends_with("\t1");
            if status.lines().any(first) {
                let pid = dir
                    .file_name()
                    .and_then(|name| name.to_str()?.parse().ok())
                    .context("a process without a PID")?;
                return Ok(kill(Pid::from_raw(pid), Signal::SIGKILL)?);
            }
        }
        bail!("{task} has no process")
    }

    /// Cuts the power of a node of either kind, so that it closes no connection.
    pub fn power_off(&self, node: &Host) -> anyhow::Result<()> {
        Ok(match self.machines {
            Machines::Namespaces => self.rig.cut_power(node),
            Machines::Guests(_) => node.power_off(),
        }?)
    }

    /// Switches it on again, and starts its daemon.
    pub fn power_on(&self, node: &Host) -> anyhow::Result<()> {
        node.heal()?;
        node.power_on()?;
        node.start_daemon()?;
        Ok(node.wait_ready(self.timeout())?)
    }

    /// Runs a command line on the first manager. The `script` is one more argument, unless it is empty.
    pub fn command(&self, line: &str, script: &str) -> anyhow::Result<String> {
        let script = Some(script).filter(|it| !it.is_empty());
        Ok(self.first_manager().weft_ok(&Vec::from_iter(line.split_whitespace().chain(script)))?)
    }

    /// Runs `whoami` on a new network `demo`, and waits until all nodes serve it on port 8000.
    pub fn with_whoami(self, replicas: u32) -> anyhow::Result<Self> {
        let flags = format!("--replicas {replicas} --network demo --publish 8000:8000");
        self.command("network create demo", "")?;
        self.command(&format!("service create --name whoami {flags} -- weft whoami"), "")?;
        self.wait_for_responses(self.nodes(), 8000)?;
        Ok(self)
    }

    /// Kills a node's daemon and restarts it. Its router and its tasks keep running.
    pub fn restart(&self, node: &Host) -> anyhow::Result<()> {
        node.kill_daemon()?;
        node.start_daemon()?;
        Ok(node.wait_ready(self.timeout())?)
    }

    /// Sends an HTTP request from outside of the cluster.
    pub fn get(&self, host: &Host, port: u16) -> anyhow::Result<String> {
        get_from(&self.client, &format!("http://{}:{port}/", host.addr()))
    }

    /// Waits until each of the nodes responds on a port.
    pub fn wait_for_responses<'a>(
        &self,
        nodes: impl Iterator<Item = &'a Host>,
        port: u16,
    ) -> anyhow::Result<()> {
        for node in nodes {
            self.wait(&format!("a response from {} on port {port}", node.name()), || {
                self.get(node, port).ok()
            })?;
        }
        Ok(())
    }

    /// Removes the cluster, and checks that nothing is left behind.
    pub fn down(self) -> anyhow::Result<()> {
        Ok(self.rig.down()?)
    }
}

fn workers_len(cluster: &Cluster) -> usize {
    cluster.workers.len()
}

/// Sends an HTTP request from a host.
pub fn get_from(host: &Host, url: &str) -> anyhow::Result<String> {
    // The response may be late on a machine that stalls. Connecting has a shorter limit, so that
    // dropped packets still fail the request, and soon.
    let curl = ["curl", "-sS", "--fail", "--connect-timeout", "3", "--max-time", "5", url];
    let output = host.sh(&curl)?;
    if !output.status.success() {
        bail!("{url}: {}", output.stderr);
    }
    Ok(output.stdout)
}

/// Sorts and deduplicates values.
pub fn distinct<T: Ord>(values: impl IntoIterator<Item = T>) -> Vec<T> {
    values.into_iter().collect::<BTreeSet<T>>().into_iter().collect()
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}
