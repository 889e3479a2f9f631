//! Starts clusters of real daemons for measurements of the data plane.

use crate::comparison::rig;
use crate::data_plane::{Path, run};
use crate::options::Options;
use anyhow::Context;
use serde_json::Value;
use std::net::Ipv4Addr;
use std::path::PathBuf;
use tokio::task::block_in_place;
use weft_kernel::netns::Netns;
use weft_rig::{Host, contract};
use weft_tests::{Cluster, Machines};
use weft_worker_network::NetnsPaths;

/// A cluster with services to measure. Removed when dropped.
#[derive(Debug)]
pub(crate) struct TestCluster {
    /// The wrapped cluster.
    pub(crate) inner: Cluster,
}

/// A running task with one network.
#[derive(Clone, Debug)]
pub(crate) struct Task {
    /// Its node.
    pub(crate) node: String,
    /// Its namespace.
    pub(crate) netns: Netns,
    /// Path of the namespace.
    pub(crate) path: PathBuf,
    /// Its address on its network.
    pub(crate) addr: Ipv4Addr,
}

impl TestCluster {
    /// Starts a cluster with this many managers and workers.
    pub(crate) fn start(
        options: &Options,
        managers: usize,
        workers: usize,
    ) -> anyhow::Result<TestCluster> {
        let found = || {
            let machines = Machines::Namespaces;
            Cluster::start_on_rig(rig(options)?, &machines, managers, workers, &[])
        };
        let cluster = block_in_place(found).context("create a cluster")?;
        Ok(TestCluster { inner: cluster })
    }

    /// The first manager.
    pub(crate) fn first_manager(&self) -> &Host {
        self.inner.first_manager()
    }

    /// Starts a service on a network, with these options, and waits until this many tasks run.
    pub(crate) fn serve(
        &self,
        name: &str,
        network: &str,
        options: &[&str],
        command: &[&str],
        count: usize,
    ) -> anyhow::Result<()> {
        let mut args = vec!["service", "create", "--name", name, "--network", network];
        args.extend(options);
        args.push("--");
        args.extend(command);
        self.first_manager().weft_ok(&args)?;
        self.inner.wait_running(name, count)?;
        Ok(())
    }

    /// The first two nodes.
    pub(crate) fn pair(&self) -> anyhow::Result<[&Host; 2]> {
        let mut nodes = self.inner.nodes();
        let mut next = || nodes.next().context("two nodes are needed");
        Ok([next()?, next()?])
    }

    /// Creates a network with these options, and returns the path from a task on the first node to
    /// one on the second.
    pub(crate) fn path(&self, network: &str, options: &[&str]) -> anyhow::Result<Path> {
        let args = [&["network", "create"], options, &[network]].concat();
        self.first_manager().weft_ok(&args)?;
        let nodes = self.inner.nodes().count();
        let everywhere = ["--mode", "global"];
        self.serve(network, network, &everywhere, &["sleep", "infinity"], nodes)?;
        let tasks = self.tasks(network)?;
        let on = |host: &Host| {
            tasks
                .iter()
                .find(|task| task.node == host.name())
                .with_context(|| format!("no task on {}", host.name()))
        };
        let [from, to] = self.pair()?;
        let (from, to) = (on(from)?, on(to)?);
        Ok(Path { from: from.netns.clone(), to: to.netns.clone(), addr: to.addr.into() })
    }

    /// The virtual IP of a service, as a task resolves it.
    pub(crate) fn address(&self, task: &str, service: &str) -> anyhow::Result<Ipv4Addr> {
        self.inner.wait(&format!("the address of {service}"), || {
            self.inner.in_task_ok(task, &["dig", "+short", service]).ok()?.trim().parse().ok()
        })
    }

    /// The running tasks of a service.
    pub(crate) fn tasks(&self, service: &str) -> anyhow::Result<Vec<Task>> {
        let found = self.inner.query_json(&["service", "ps", service, "--format", "json"])?;
        let runs = |task: &&Value| task["state"] == "running" && task["desired_state"] == "running";
        contract::rows(&found).iter().filter(runs).map(|task| self.task(task)).collect()
    }

    fn task(&self, row: &Value) -> anyhow::Result<Task> {
        let (id, node) = (contract::word(row, &["id"]), contract::word(row, &["node"]).to_owned());
        let places = NetnsPaths::below(&self.inner.node(&node)?.run_dir());
        let path = places.task(id.parse()?);
        let netns = Netns::open(&path)?;
        let found = run(&netns, &["ip", "-4", "-json", "address", "show", "dev", "eth0"])?;
        let found: Value = serde_json::from_str(&found)?;
        let addr = found
            .pointer("/0/addr_info/0/local")
            .and_then(Value::as_str)
            .with_context(|| format!("task {id} has no address"))?;
        Ok(Task { node, netns, path, addr: addr.parse()? })
    }
}
