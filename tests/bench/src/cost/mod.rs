//! Counts the instructions of single changes, for a whole cluster and for its managers at two
//! sizes, and compares them with their budgets. Unlike time, the counts do not depend on what else
//! the machine does.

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
/// more than it took when the budget was set, and 5% where timers decide which deltas are merged.
type Budget = (Change, u64);

#[derive(Clone, Copy, Debug)]
enum Change {
    Write,
    Placement,
    Endpoint,
    Port,
}

impl Change {
    fn name(self) -> &'static str {
        match self {
            Change::Write => "one write",
            Change::Placement => "one placement",
            Change::Endpoint => "one endpoint change",
            Change::Port => "one published port",
        }
    }
}

/// Whose work is counted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Scope {
    /// The managers of a small cluster, and the agents that a change concerns.
    All,
    /// The managers of a cluster with ingress nodes and published ports. Every node has a session.
    Managers { nodes: u16 },
}

const BUDGETS: [(Scope, [Budget; 3]); 3] = [
    (
        Scope::All,
        [(Change::Write, 902_000), (Change::Placement, 5_870_000), (Change::Endpoint, 4_740_000)],
    ),
    (
        Scope::Managers { nodes: 300 },
        [(Change::Port, 5_100_000), (Change::Placement, 8_150_000), (Change::Endpoint, 4_390_000)],
    ),
    (
        Scope::Managers { nodes: 1_200 },
        [(Change::Port, 6_430_000), (Change::Placement, 9_490_000), (Change::Endpoint, 5_180_000)],
    ),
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
    let budgets = BUDGETS.iter().flat_map(|(scope, all)| all.iter().map(move |one| (scope, one)));
    for (file, (scope, (change, budget))) in (2..).step_by(2).zip(budgets) {
        let text = fs::read_to_string(out.with_extension(file.to_string()))?;
        let each = total(&text).context("callgrind wrote no total")? / u64::from(REPEATS);
        let what = match scope {
            Scope::All => change.name().to_owned(),
            Scope::Managers { nodes } => format!("{}, managers of {nodes} nodes", change.name()),
        };
        println!("| {what} | {each} | {budget} |");
        if each > *budget {
            exceeded.push(what);
        }
    }
    ensure!(
        exceeded.is_empty(),
        "over budget: {}. Make it cheaper, or raise the budget in {} and say why in the commit",
        exceeded.join("; "),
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
    BUDGETS.iter().try_for_each(|(scope, budgets)| make_changes_in(*scope, budgets))
}

fn make_changes_in(scope: Scope, budgets: &[Budget]) -> anyhow::Result<()> {
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
        let mut cluster = Cluster::start(scope).await.context("start the cluster")?;
        for (change, _) in budgets {
            // The first mark ends the warm-up.
            for _ in 0..2 {
                for _ in 0..REPEATS {
                    cluster.make(*change).await.context(change.name())?;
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
        let [(all, budgets), (_, of_managers), _] = BUDGETS;
        make_changes_in(all, &budgets).unwrap();
        make_changes_in(Scope::Managers { nodes: 40 }, &of_managers).unwrap();
    }
}
