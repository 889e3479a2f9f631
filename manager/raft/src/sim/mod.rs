//! Runs members in deterministic simulations: one thread, paused time, in-memory disks, seeded
//! randomness.
//!
//! [`begin`] puts this thread in simulation mode. From then on, members started here with
//! [`RaftNode::start_simulated`] write in tasks instead of threads, and derive their election
//! timeouts from the seed. With tokio's `current_thread` runtime and paused time, only two things
//! stay random: the order in which `tokio::select!` polls branches that are ready together, and the
//! hashing of maps inside the transport.
//!
//! A kill cannot stop one member's tasks, since they belong to openraft. It is simulated from the
//! outside: [`SimDisk::cut_power`] makes the old member's disk reject writes, the simulated network
//! must drop its messages, and then it is shut down. The other members cannot tell the difference.

mod disk;

pub use disk::{SimDisk, SyncTime};

use crate::config::RaftConfig;
use crate::data_dir::{open_with, owner};
use crate::error::StartError;
use crate::log::loaded::LoadedLog;
use crate::node::RaftNode;
use crate::state_machine::StateMachine;
use crate::transport::peers::Dialer;
use std::cell::Cell;
use std::sync::Arc;

thread_local! {
    /// State of this thread's random number generator; `None`: not a simulation.
    static RNG_STATE: Cell<Option<u64>> = const { Cell::new(None) };
}

/// Starts a simulation with this seed on this thread, until the thread ends or another simulation
/// begins.
pub fn begin(seed: u64) {
    RNG_STATE.set(Some(seed));
}

/// Reports whether this thread runs a simulation.
pub fn is_on() -> bool {
    RNG_STATE.get().is_some()
}

/// Returns the next random number (SplitMix64), in a simulation.
pub(crate) fn next() -> Option<u64> {
    let state = RNG_STATE.get()?.wrapping_add(0x9e37_79b9_7f4a_7c15);
    RNG_STATE.set(Some(state));
    let z = (state ^ (state >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    Some(z ^ (z >> 31))
}

impl RaftNode {
    /// As [`RaftNode::start`], with the log's files on a simulated disk. Snapshots are in the
    /// directory of `config`, written without another thread, and survive every crash: unfinished
    /// ones have tests of their own.
    ///
    /// # Errors
    /// As [`RaftNode::start`].
    pub async fn start_simulated(
        config: RaftConfig,
        disk: &SimDisk,
        app: Arc<dyn StateMachine>,
        dialer: Arc<dyn Dialer>,
    ) -> Result<RaftNode, StartError> {
        let owner = owner(&config);
        let sealing = config.sealing.of(&owner);
        let (engine, contents) = disk.open_log(&owner, &sealing)?;
        let loaded = LoadedLog::load(&contents)?;
        let opened = open_with(engine, loaded, &config.dir, sealing)?;
        RaftNode::start_opened(config, opened, app, dialer).await
    }
}
