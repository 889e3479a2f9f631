//! Counts how often the threads of an idle cluster wake up. That takes most of its CPU time, and
//! depends far less on the machine.

use crate::data_plane::TestCluster;
use crate::options::Options;
use anyhow::ensure;
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::thread::sleep;
use std::time::Duration;

/// Wake-ups per second of three managers and a worker: 5% more than when the budget was set.
const BUDGET: u64 = 340;

/// Longer than the period of all frequent timers.
const TIME: Duration = Duration::from_secs(60);

/// For the handshakes and reports that follow the start of the tasks.
const SETTLE: Duration = Duration::from_secs(10);

/// Prints the count, and fails if it exceeds the budget.
pub(super) fn check(options: &Options) -> anyhow::Result<()> {
    let cluster = TestCluster::start(options, 3, 1)?;
    cluster.path("idle", &[])?;
    sleep(SETTLE);
    let before = threads(&cluster)?;
    sleep(TIME);
    let mut by_name: BTreeMap<String, u64> = BTreeMap::new();
    for (thread, (name, count)) in threads(&cluster)? {
        *by_name.entry(name).or_default() +=
            count.saturating_sub(before.get(&thread).map_or(0, |(_, count)| *count));
    }
    // A kernel with WireGuard has no such threads.
    let counted = by_name.iter().filter(|(name, _)| !name.starts_with("wg-"));
    let total = counted.map(|(_, count)| count).sum::<u64>() / TIME.as_secs();
    println!("\n| Threads at rest | Wake-ups per second | Budget |\n|---|---|---|");
    for (name, count) in by_name.iter().filter(|(_, count)| **count >= TIME.as_secs()) {
        println!("| {name} | {} | |", count / TIME.as_secs());
    }
    println!("| all but WireGuard's | {total} | {BUDGET} |");
    ensure!(total > 0, "no wake-ups were counted");
    ensure!(
        total <= BUDGET,
        "over budget at rest. Wait for a change instead of polling, or raise the budget in {} and say why in the commit",
        file!()
    );
    Ok(())
}

fn threads(cluster: &TestCluster) -> anyhow::Result<BTreeMap<PathBuf, (String, u64)>> {
    let mut all = BTreeMap::new();
    for node in cluster.inner.nodes() {
        for process in node.processes()? {
            // Processes and threads may end at any time.
            let threads =
                fs::read_dir(format!("/proc/{}/task", process.pid)).into_iter().flatten().flatten();
            all.extend(threads.filter_map(|it| Some((it.path(), sleeps(&it.path())?))));
        }
    }
    Ok(all)
}

/// Returns the name of a thread, and how often it has gone to sleep.
fn sleeps(thread: &Path) -> Option<(String, u64)> {
    let status = fs::read_to_string(thread.join("status")).ok()?;
    let field = |name| status.lines().find_map(|line| line.strip_prefix(name)).map(str::trim);
    Some((field("Name:")?.to_owned(), field("voluntary_ctxt_switches:")?.parse().ok()?))
}
