//! Measures the write downtime after the leader is killed.

use crate::history::Recorder;
use crate::load::{Load, LoadOptions};
use crate::nemesis::Nemesis;
use crate::rng::SeededRng;
use anyhow::Context;
use std::path::PathBuf;
use std::time::Duration;
use tokio::runtime::Runtime;
use weft_rig::Host;
use weft_tests::Cluster;

/// Pause between recovery and the next kill: longer than any lease, so that the cluster is stable.
const PAUSE: Duration = Duration::from_millis(1500);

/// Kills the leader repeatedly while clients of all managers write, each time after a full
/// recovery. Returns, for each kill, the time from the signal to the acknowledgement of a write
/// that was sent after it.
///
/// # Errors
/// The cluster cannot be created or does not recover.
pub fn failover(seed: u64, managers: usize, kills: u64) -> anyhow::Result<Vec<Duration>> {
    let cluster = Cluster::start("failover", managers, 0)?;
    let recorder = Recorder::default();
    let runtime = Runtime::new().context("a runtime for the clients")?;
    let sockets: Vec<PathBuf> = cluster.managers.iter().map(Host::socket).collect();
    let load = LoadOptions { clients: 3, keys: 8, pause: 10, reads: 0 };
    let rng = SeededRng::new(seed);
    let load = Load::start(&sockets, load, &rng, &recorder);
    let load = runtime.block_on(load)?;
    let mut nemesis = Nemesis::new(&cluster.managers, runtime.handle(), &recorder)?;
    let mut times = Vec::new();
    for _ in 0..kills {
        std::thread::sleep(PAUSE);
        times.push(nemesis.kill_leader()?);
    }
    runtime.block_on(load.stop());
    cluster.down()?;
    Ok(times)
}
