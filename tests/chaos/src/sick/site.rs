//! Holds the machines of a run, and asks them as a user would.

use crate::data::docker_cluster::in_parallel;
use crate::sick::image;
use crate::sick::machine::{Machine, is_of};
use anyhow::{Context, anyhow, ensure};
use serde_json::Value;
use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use weft_rig::{Host, Rig, contract};
use weft_tests::{Cluster, Machines};

pub(super) const MANAGERS: usize = 3;
pub(super) const NODES: usize = 5;
/// Time within which what can run does run, and what is shown as running answers.
const WITHIN: Duration = Duration::from_secs(90);
const POLL_INTERVAL: Duration = Duration::from_millis(700);

/// A cluster, and a spare machine for clones.
#[derive(Debug)]
pub(super) struct Site {
    /// Managers first.
    pub(super) nodes: Vec<Machine>,
    pub(super) spare: Machine,
    pub(super) cluster: Cluster,
    /// Seconds that have passed in blackouts.
    pub(super) clock: i64,
    /// Lifetime of new certificates.
    pub(super) certificate_minutes: u32,
}

impl Site {
    pub(super) fn start(weft: &Path, with_databases: bool) -> anyhow::Result<Site> {
        let rig = Rig::new("sick", weft)?;
        let names = (1..=NODES).map(|n| format!("n{n}")).chain(["spare".to_owned()]);
        let hosts = names.map(|name| rig.host(&name)).collect::<Result<Vec<_>, _>>()?;
        let machines = in_parallel(&hosts, |host| {
            let machine = Machine::new(&rig, host, weft)?;
            image::import_busybox(&machine.engine)?;
            if with_databases {
                image::import_databases(&machine.engine)?;
            }
            Ok(machine)
        });
        let mut nodes = machines.into_iter().collect::<anyhow::Result<Vec<_>>>()?;
        let spare = nodes.pop().context("no spare machine")?;
        rig.cut_power(&spare.host)?;
        let cluster =
            Cluster::start_on_rig(rig, &Machines::Namespaces, MANAGERS, NODES - MANAGERS, &[])?;
        Ok(Site { nodes, spare, cluster, clock: 0, certificate_minutes: 24 * 60 })
    }

    /// Takes the copies of all state directories that [`Site::old_state`] names.
    pub(super) fn take_snapshots(&self) -> anyhow::Result<()> {
        (0..NODES).try_for_each(|node| self.nodes[node].snapshot(&self.old_state(node)))
    }

    pub(super) fn old_state(&self, node: usize) -> PathBuf {
        self.nodes[node].host.dir().join("old-state")
    }

    /// Returns a manager that is none of these nodes.
    pub(super) fn manager_except(&self, sick: &[usize]) -> anyhow::Result<&Host> {
        let healthy = (0..MANAGERS).find(|node| !sick.contains(node));
        Ok(&self.nodes[healthy.context("no healthy manager")?].host)
    }

    pub(super) fn index_of(&self, name: &str) -> anyhow::Result<usize> {
        self.nodes
            .iter()
            .position(|it| it.name() == name)
            .with_context(|| format!("no node {name}"))
    }

    /// Returns the running containers of all nodes, each with the index of its node.
    pub(super) fn containers(&self) -> anyhow::Result<BTreeSet<(String, usize)>> {
        let mut all = BTreeSet::new();
        for (node, names) in in_parallel(&self.nodes, Machine::containers).into_iter().enumerate() {
            all.extend(names?.into_iter().map(|name| (name, node)));
        }
        Ok(all)
    }

    /// Runs a command in each running container of a service, and returns their nodes and outputs.
    pub(super) fn in_each(
        &self,
        service: &str,
        args: &[&str],
    ) -> anyhow::Result<Vec<(usize, String)>> {
        let own = self.containers()?.into_iter().filter(|(name, _)| is_of(name, service));
        let exec = |(name, node): (String, usize)| {
            Ok((node, self.nodes[node].engine.run(&[&["exec", &name], args].concat())?))
        };
        own.map(exec).collect()
    }

    /// Saves the logs of all daemons, engines and containers, and what Weft shows.
    pub(super) fn keep_logs(&self, dir: &Path) -> anyhow::Result<()> {
        fs::create_dir_all(dir)?;
        for machine in self.nodes.iter().chain([&self.spare]) {
            let file = |suffix: &str| dir.join(format!("{}-{suffix}", machine.name()));
            fs::write(file("weft.log"), machine.host.log())?;
            fs::copy(machine.engine.log_file(), file("docker.log"))?;
            let script = "for name in $(docker ps -a --format '{{.Names}}'); do echo \"--- $name\"; \
                          docker logs -t --tail 200 $name; done 2>&1";
            let engine = format!("DOCKER_HOST=unix://{}", machine.engine.socket().display());
            let logs = machine.host.sh(&["env", &engine, "timeout", "20", "sh", "-c", script])?;
            fs::write(file("containers.log"), logs.stdout)?;
        }
        Ok(())
    }
}

/// Returns the rows of a command that lists objects.
pub(super) fn list(manager: &Host, args: &[String]) -> anyhow::Result<Vec<Value>> {
    Ok(contract::rows(&manager.weft_json(args)?).to_vec())
}

/// Runs `weft` with arguments that are separated by whitespace.
pub(super) fn weft(manager: &Host, line: &str) -> anyhow::Result<String> {
    Ok(manager.weft_ok(&Vec::from_iter(line.split_whitespace()))?)
}

/// Repeats `check` until it succeeds, and fails with its last error if that takes too long. `invariant`
/// must hold all the while.
pub(super) fn eventually<T>(
    mut invariant: impl FnMut() -> anyhow::Result<()>,
    mut check: impl FnMut() -> anyhow::Result<T>,
) -> anyhow::Result<T> {
    let start = Instant::now();
    loop {
        invariant()?;
        match check() {
            Ok(value) => return Ok(value),
            Err(error) => ensure!(start.elapsed() < WITHIN, anyhow!("after {WITHIN:?}: {error:#}")),
        }
        std::thread::sleep(POLL_INTERVAL);
    }
}
