//! Starts a cluster whose nodes each have their own Docker, and their own directory under one path.

use crate::data::observation::Node;
use anyhow::{Context, anyhow};
use std::path::{Path, PathBuf};
use std::{fs, thread};
use weft_rig::{ContainerTasks, Host, Rig};
use weft_tests::{Cluster, Docker, Machines};

/// Name of the directory for bind mounts, in the directories of the rig and of each host.
const BINDS: &str = "srv";

/// Three nodes.
#[derive(Debug)]
pub(crate) struct DockerCluster {
    pub(crate) cluster: Cluster,
    engines: Vec<Docker>,
}

impl DockerCluster {
    /// Starts one manager and two workers from the binary `weft`. `import` builds the images in each engine.
    pub(super) fn start(
        name: &str,
        weft: &Path,
        import: impl Fn(&Docker) -> anyhow::Result<()> + Sync,
    ) -> anyhow::Result<Self> {
        Self::with_managers(name, weft, 1, import)
    }

    /// Like [`DockerCluster::start`], with this many of the nodes as managers.
    pub(crate) fn with_managers(
        name: &str,
        weft: &Path,
        managers: usize,
        import: impl Fn(&Docker) -> anyhow::Result<()> + Sync,
    ) -> anyhow::Result<Self> {
        let weft = weft.canonicalize().with_context(|| format!("no binary {}", weft.display()))?;
        let rig = Rig::new(name, &weft)?;
        let hosts: Result<Vec<Host>, _> =
            Node::ALL.iter().map(|node| rig.host(&node.to_string())).collect();
        let engines = in_parallel(&hosts?, |host| {
            host.mount_private(&host.dir().join(BINDS), &rig.layout().run.join(BINDS))?;
            let engine = Docker::start(&rig, host)?;
            import(&engine)?;
            host.run_containers(ContainerTasks { engine: engine.socket(), create_options: vec![] });
            Ok(engine)
        });
        let engines = engines.into_iter().collect::<anyhow::Result<_>>()?;
        let workers = Node::ALL.len() - managers;
        let cluster = Cluster::start_on_rig(rig, &Machines::Namespaces, managers, workers, &[])?;
        for node in cluster.nodes() {
            cluster.wait(&format!("{} to use its engine", node.name()), || {
                let shown = cluster.query_json(&["node", "inspect", node.name()]).ok()?;
                let runtimes = shown[0]["description"]["runtimes"].as_array()?;
                runtimes.iter().any(|one| one == "container").then_some(())
            })?;
        }
        Ok(DockerCluster { cluster, engines })
    }

    pub(super) fn manager(&self) -> &Host {
        self.cluster.first_manager()
    }

    /// Runs `weft` on the manager, with arguments that are separated by whitespace.
    pub(crate) fn weft(&self, line: &str) -> anyhow::Result<String> {
        Ok(self.manager().weft_ok(&line.split_whitespace().collect::<Vec<_>>())?)
    }

    pub(super) fn host(&self, node: Node) -> anyhow::Result<&Host> {
        self.cluster.node(&node.to_string())
    }

    pub(super) fn engine(&self, node: Node) -> &Docker {
        &self.engines[node.0]
    }

    /// The path under which each node has a directory of its own.
    pub(super) fn binds(&self) -> PathBuf {
        self.cluster.rig.layout().run.join(BINDS)
    }

    /// Where this machine sees that directory of a node.
    pub(super) fn binds_of(&self, node: Node) -> PathBuf {
        self.cluster.rig.layout().host_dir(&node.to_string()).join(BINDS)
    }

    pub(super) fn power_off(&self, node: Node) -> anyhow::Result<()> {
        Ok(self.cluster.rig.cut_power(self.host(node)?)?)
    }

    pub(super) fn power_on(&mut self, node: Node) -> anyhow::Result<()> {
        self.host(node)?.heal()?;
        self.engines[node.0].boot(&self.cluster.rig)?;
        self.start_daemon(node)
    }

    pub(super) fn restart_engine(&mut self, node: Node) -> anyhow::Result<()> {
        self.engines[node.0].restart(&self.cluster.rig)
    }

    /// Starts a node's daemon, and waits until commands work.
    pub(super) fn start_daemon(&self, node: Node) -> anyhow::Result<()> {
        let host = self.host(node)?;
        host.start_daemon()?;
        host.wait_ready(self.cluster.timeout())?;
        self.cluster.wait("the manager to respond", || self.weft("node ls").ok().map(drop))
    }

    /// Copies the logs of all daemons and engines to a directory.
    pub(crate) fn keep_logs(&self, dir: &Path) -> anyhow::Result<()> {
        fs::create_dir_all(dir)?;
        for node in Node::ALL {
            fs::write(dir.join(format!("{node}-weft.log")), self.host(node)?.log())?;
            fs::copy(self.engine(node).log_file(), dir.join(format!("{node}-docker.log")))?;
        }
        Ok(())
    }

    /// Removes the cluster, and checks that nothing is left behind.
    pub(crate) fn down(self) -> anyhow::Result<()> {
        self.cluster.down()
    }
}

/// Works on all items at once, and returns the results in their order.
pub(crate) fn in_parallel<I: Sync, T: Send>(
    items: &[I],
    work: impl Fn(&I) -> anyhow::Result<T> + Sync,
) -> Vec<anyhow::Result<T>> {
    thread::scope(|scope| {
        let threads: Vec<_> = items.iter().map(|item| scope.spawn(|| work(item))).collect();
        let results = threads.into_iter().map(thread::ScopedJoinHandle::join);
        results.map(|result| result.unwrap_or_else(|_| Err(anyhow!("a thread panicked")))).collect()
    })
}
