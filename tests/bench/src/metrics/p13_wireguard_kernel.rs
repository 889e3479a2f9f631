//! P13: measures an encrypted network between nodes with WireGuard in the kernel, in comparison to
//! a manually configured VXLAN network over a tunnel of the same kernel.
//!
//! The machine's own kernel may lack WireGuard, so this program starts itself in a virtual machine
//! with a suitable kernel, and adopts its results.

use crate::comparison::rig;
use crate::data_plane::{Cipher, TestCluster};
use crate::metrics::p12_wireguard_userspace::encrypted;
use crate::options::Options;
use crate::report::{Goal, Report};
use anyhow::{Context, ensure};
use std::process::Command;
use std::time::Duration;
use tokio::task::block_in_place;
use weft_rig::Rig;
use weft_rig::guest::{GuestConfig, INIT};

/// Directory of the guest's results, on its tmpfs.
const OUT: &str = "/tmp/bench";
/// Timeout of the guest, in addition to its rounds.
const TIMEOUT: Duration = Duration::from_secs(300);
/// Memory of the guest in megabytes.
const MEMORY: u32 = 1_536;

/// Measures in a guest, or directly if this process already runs in one.
pub(crate) fn run(options: &Options, report: &mut Report) -> anyhow::Result<()> {
    if options.inside {
        let cluster = TestCluster::start(options, 1, 1)?;
        let goal = Goal { first: 0.95, moonshot: 1.0 };
        let peer = "manual WireGuard";
        return encrypted("P13", options, &cluster, peer, Cipher::Kernel, goal, report);
    }
    let rig = rig(options)?;
    let found = block_in_place(|| in_guest(options, &rig)).context("in a guest")?;
    found.findings.into_iter().for_each(|one| report.add(one));
    found.notes.into_iter().for_each(|note| report.note(note));
    Ok(())
}

fn in_guest(options: &Options, rig: &Rig) -> anyhow::Result<Report> {
    let program = std::env::current_exe()?;
    let mut parts = GuestConfig::built(&program.with_file_name(INIT))?;
    parts.memory = MEMORY;
    let guest = rig.guest("guest", &parts)?;
    let mut bench = Command::new(&program);
    bench.args(["p13", "--inside", "--disk", "/var/tmp", "--out", OUT]);
    bench.args(["--rounds", &options.rounds.to_string()]);
    bench.args(["--seconds", &options.seconds.to_string()]);
    if options.no_peers {
        bench.arg("--no-peers");
    }
    let turns = u32::try_from(2 * options.rounds)?;
    let ended = guest.run_within(TIMEOUT + options.time() * 2 * turns, bench)?;
    ensure!(ended.success(), "{}", ended.combined());
    let results = guest.sh(&["cat", &format!("{OUT}/results.json")])?;
    serde_json::from_str(&results.stdout).context("its results")
}
