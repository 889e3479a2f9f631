//! Tests that the simulation detects injected bugs; otherwise a successful run would prove nothing.

use std::time::Duration;
use weft_sim::faults::Fault;
use weft_sim::{InjectedBug, Plan, simulate};

/// Number of seeds within which each bug must be found.
const MAX_SEEDS: u64 = 12;

/// The first violation of the first seed that has one.
#[track_caller]
fn found(bug: InjectedBug, faults: &'static [Fault]) -> String {
    for seed in 1..=MAX_SEEDS {
        let plan = Plan {
            fault_phase: Duration::from_secs(8),
            bug,
            faults: Some(faults),
            ..Plan::of(seed)
        };
        let report = simulate(plan).expect("a directory for snapshots");
        if let Some(violation) = report.violations.into_iter().next() {
            println!("seed {seed}: {violation}");
            return violation;
        }
    }
    panic!("{bug:?} was not found within {MAX_SEEDS} seeds");
}

#[test]
fn writes_that_are_acknowledged_before_they_are_synced_are_found() {
    found(InjectedBug::AcknowledgesBeforeSync, &[Fault::KillAll]);
}

#[test]
fn reads_without_a_read_index_are_found() {
    let faults = &[Fault::Isolate, Fault::Storm];
    let violation = found(InjectedBug::ReadsWithoutReadIndex, faults);
    assert!(violation.contains("not linearizable"), "{violation}");
}

#[test]
fn commands_that_are_applied_twice_are_found() {
    let faults = &[Fault::KillLeader, Fault::Mute, Fault::Storm];
    found(InjectedBug::ForgetsCommands, faults);
}

#[test]
fn a_diverging_replica_is_found() {
    let violation = found(InjectedBug::AppliesDifferently, &[Fault::Snapshot]);
    assert!(violation.contains("I7"), "{violation}");
}

#[test]
fn ignored_version_preconditions_are_found() {
    found(InjectedBug::IgnoresVersions, &[Fault::Isolate, Fault::Transfer]);
}

#[test]
fn a_release_that_never_ends_is_found() {
    let violation = found(InjectedBug::NoReleases, &[Fault::KillLeader]);
    assert!(violation.contains("release"), "{violation}");
}
