//! Runs fixed seeds of the simulation, in parallel tests.

use weft_sim::{Plan, Summary, simulate};

/// Seeds per test. Each takes two to three seconds of CPU time, because openraft's debug assertions
/// are on; `make sim` runs thousands.
const SEEDS: u64 = 5;

#[track_caller]
fn seeds(first: u64) {
    let summary = Summary::default();
    let mut failures = Vec::new();
    for seed in first..first + SEEDS {
        let report = simulate(Plan::of(seed)).expect("a directory for snapshots");
        if !report.violations.is_empty() {
            failures.push(report.line(seed));
        }
        summary.add(&report);
    }
    println!("{summary}");
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
fn seeds_from_1_keep_every_invariant() {
    seeds(1);
}

#[test]
fn seeds_from_6_keep_every_invariant() {
    seeds(6);
}

#[test]
fn seeds_from_11_keep_every_invariant() {
    seeds(11);
}

#[test]
fn seeds_from_16_keep_every_invariant() {
    seeds(16);
}

#[test]
fn seeds_from_21_keep_every_invariant() {
    seeds(21);
}

#[test]
fn seeds_from_26_keep_every_invariant() {
    seeds(26);
}
