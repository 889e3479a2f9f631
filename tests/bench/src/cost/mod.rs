//! Counts the instructions of one write, one placement and one endpoint change, and compares them
//! with their budgets. Unlike time, the counts do not depend on what else the machine does.

mod agent;
mod cluster;
mod replicas;
mod rest;

use crate::options::Options;
use anyhow::{Context, ensure};
use cluster::Cluster;
use std::fs;
use std::process::Command;

/// Counted repetitions of each change. As many run before, to fill caches and buffers.
const REPEATS: u32 = 20;

/// A kind of change, and the instructions that it may take in a release build for x86-64: 3%
/// more than it took when the budget was set.
struct Budget {
    change: Change,
    what: &'static str,
    instructions: u64,
}

#[derive(Clone, Copy, Debug)]
enum Change {
    Write,
    Placement,
    Endpoint,
}

const BUDGETS: [Budget; 3] = [
    Budget { change: Change::Write, what: "one write", instructions: 902_000 },
    Budget { change: Change::Placement, what: "one placement", instructions: 5_870_000 },
    Budget { change: Change::Endpoint, what: "one endpoint change", instructions: 4_740_000 },
];

/// Callgrind writes its counters to a new file whenever this function of the C library is called.
/// Our own functions have no symbols, and nothing else calls this one.
const MARKER: &str = "getppid";

fn mark() {
    std::hint::black_box(std::os::unix::process::parent_id());
}

/// Fails if a change or an idle cluster exceeds its budget.
pub(crate) fn check(options: &Options) -> anyhow::Result<()> {
    check_changes().and(rest::check(options))
}

/// Runs [`make_changes`] under callgrind.
fn check_changes() -> anyhow::Result<()> {
    let dir = tempfile::tempdir()?;
    let out = dir.path().join("counts");
    let status = Command::new("valgrind")
        .args(["--quiet", "--tool=callgrind", &format!("--dump-before={MARKER}")])
        .arg(format!("--callgrind-out-file={}", out.display()))
        .arg(std::env::current_exe()?)
        .args(["--cost", "--inside"])
        .status()
        .context("cannot run valgrind: install the package of that name")?;
    ensure!(status.success(), "the changes failed under callgrind: {status}");
    println!("| Change | Instructions | Budget |\n|---|---|---|");
    let mut exceeded = Vec::new();
    // The odd files have the preparations.
    for (file, budget) in (2..).step_by(2).zip(&BUDGETS) {
        let text = fs::read_to_string(out.with_extension(file.to_string()))?;
        let each = total(&text).context("callgrind wrote no total")? / u64::from(REPEATS);
        println!("| {} | {each} | {} |", budget.what, budget.instructions);
        if each > budget.instructions {
            exceeded.push(budget.what);
        }
    }
    ensure!(
        exceeded.is_empty(),
        "over budget: {}. Make it cheaper, or raise the budget in {} and say why in the commit",
        exceeded.join(", "),
        file!()
    );
    Ok(())
}

/// Reads the number of instructions from a file of callgrind.
fn total(file: &str) -> Option<u64> {
    let totals = file.lines().rev().find_map(|line| line.strip_prefix("totals:"))?;
    totals.trim().parse().ok().filter(|total| *total > 0)
}

/// Makes the changes of each budget, between two marks.
pub(crate) fn make_changes() -> anyhow::Result<()> {
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
        let mut cluster = Cluster::start().await.context("start the cluster")?;
        for budget in &BUDGETS {
            // The first mark ends the warm-up.
            for _ in 0..2 {
                for _ in 0..REPEATS {
                    cluster.make(budget.change).await.context(budget.what)?;
                }
                mark();
            }
        }
        Ok(())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_without_a_count_is_not_within_any_budget() {
        assert_eq!(total("events: Ir\nsummary: 12\n0 5\n\ntotals: 12\n"), Some(12));
        assert_eq!(total("events: Ir\ntotals: 0\n"), None);
        assert_eq!(total("events: Ir\n"), None);
    }

    #[test]
    fn every_change_reaches_the_agents() {
        make_changes().unwrap();
    }
}
