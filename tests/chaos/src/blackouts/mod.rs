//! Cuts the power of many machines at once, and puts back older disks, under PostgreSQL and clients that
//! keep their connections: `make chaos BLACKOUTS=30`.
//!
//! After each outage the cluster must return by itself, or by the commands that it prints. No
//! acknowledged row may be lost, and no older version may start.

mod operator;
mod rows;
mod site;

use crate::rng::SeededRng;
use anyhow::{Context, anyhow};
use rows::Writer;
use site::Site;
use std::path::{Path, PathBuf};
use std::thread::{self, sleep};
use std::time::Instant;
use weft_rig::Host;

/// Probability that a worker loses power with the managers, in percent.
const WORKER_IS_HIT: u64 = 60;
/// Longest pause between the returns of two machines, in milliseconds: more than a node waits before it
/// restarts a task in place.
const RETURN_PAUSE_MAX: u64 = 9_000;

/// What happens to the disks of the machines that lose power.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outage {
    /// All disks survive.
    Blackout,
    /// Those of all managers are put back to before the last release.
    RestoredManagers,
    /// That of one manager is.
    RestoredManager,
    /// That of the worker without the database is.
    RestoredWorker,
}

impl Outage {
    /// The outages of a run, in turn. Half of them are plain blackouts.
    pub const CYCLE: [Outage; 6] = [
        Self::Blackout,
        Self::RestoredManagers,
        Self::Blackout,
        Self::RestoredManager,
        Self::Blackout,
        Self::RestoredWorker,
    ];
}

/// Causes these outages in one cluster. The seed chooses the victims, and the order of their return.
///
/// # Errors
/// A row is lost, an older version starts, or the cluster does not return.
pub fn run(seed: u64, outages: impl IntoIterator<Item = Outage>) -> anyhow::Result<()> {
    let site = Site::start()?;
    let writer = Writer::new(&site.cluster)?;
    thread::scope(|scope| {
        let writing = scope.spawn(|| writer.work());
        let mut trial = Trial { site: &site, writer: &writer, rng: SeededRng::new(seed) };
        let result = (1..).zip(outages).try_for_each(|(number, outage)| {
            let summary = trial.survive(outage).with_context(|| {
                format!("seed {seed}, outage {number}, {outage:?}\n{}", site.describe())
            })?;
            println!("outage {number}, {outage:?}: {summary}");
            Ok(())
        });
        writer.stop();
        writing.join().map_err(|_| anyhow!("the writer panicked")).and(result)
    })?;
    site.cluster.down()
}

struct Trial<'a> {
    site: &'a Site,
    writer: &'a Writer<'a>,
    rng: SeededRng,
}

impl<'a> Trial<'a> {
    /// Returns a summary of what has happened.
    fn survive(&mut self, outage: Outage) -> anyhow::Result<String> {
        let (site, cluster) = (self.site, &self.site.cluster);
        let restored = match outage {
            Outage::Blackout => Vec::new(),
            Outage::RestoredManagers => Vec::from_iter(&cluster.managers),
            Outage::RestoredManager => vec![&cluster.managers[self.rng.index(site::MANAGERS)]],
            Outage::RestoredWorker => vec![site.client_node()],
        };
        if !restored.is_empty() {
            self.take_snapshots(&restored)?;
            site.release()?;
        }

        let victims = self.victims(&restored);
        victims.iter().try_for_each(|node| cluster.power_off(node))?;
        restored.iter().try_for_each(|node| self.copy(&snapshot(node), &node.state_dir()))?;
        for node in &victims {
            sleep(self.rng.millis(0..=RETURN_PAUSE_MAX));
            site.power_on(node)?;
        }

        let powered_at = Instant::now();
        let commands = operator::recover(site)?;
        let took = powered_at.elapsed();
        let rows = self.writer.check()?;
        site.check_versions()?;
        let order = Vec::from_iter(victims.iter().map(|node| node.name())).join(" ");
        Ok(format!(
            "{order} returned; served after {took:.1?}, {rows} rows, commands: {commands:?}"
        ))
    }

    /// Returns the machines that lose power, in the order of their return.
    fn victims(&mut self, restored: &[&Host]) -> Vec<&'a Host> {
        let cluster = &self.site.cluster;
        let is_restored = |node: &Host| restored.iter().any(|it| it.name() == node.name());
        let workers =
            cluster.workers.iter().filter(|it| self.rng.percent(WORKER_IS_HIT) || is_restored(it));
        let mut victims = Vec::from_iter(cluster.managers.iter().chain(workers));
        victims.sort_by_cached_key(|_| self.rng.roll());
        victims
    }

    fn take_snapshots(&self, nodes: &[&Host]) -> anyhow::Result<()> {
        let site = self.site;
        nodes.iter().try_for_each(|node| site.cluster.power_off(node))?;
        nodes.iter().try_for_each(|node| self.copy(&node.state_dir(), &snapshot(node)))?;
        nodes.iter().try_for_each(|node| site.power_on(node))?;
        operator::recover(site).context("after the snapshots").map(drop)
    }

    fn copy(&self, from: &Path, to: &Path) -> anyhow::Result<()> {
        weft_rig::mounts::unmount_below(from)?;
        weft_rig::mounts::unmount_below(to)?;
        let script = format!("rm -rf '{1}'; cp -a '{0}' '{1}'", from.display(), to.display());
        Ok(self.site.cluster.client.sh_ok(&["sh", "-ec", &script]).map(drop)?)
    }
}

fn snapshot(node: &Host) -> PathBuf {
    node.dir().join("snapshot")
}
