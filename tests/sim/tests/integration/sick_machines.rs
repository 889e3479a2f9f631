//! Tests that sick machines cost the services nothing, and that the checks notice if they do.

use weft_sim::sickness::Sickness;
use weft_sim::{InjectedBug, Plan, Report, simulate};

fn run(seed: u64, bug: InjectedBug, sicknesses: &'static [Sickness]) -> Report {
    simulate(Plan { bug, sicknesses, ..Plan::of(seed) }).expect("a directory for snapshots")
}

/// Returns the first violation. A seed may pick a manager that has no agents.
#[track_caller]
fn found(bug: InjectedBug, sicknesses: &'static [Sickness]) -> String {
    let violation =
        (1..=12).find_map(|seed| run(seed, bug, sicknesses).violations.into_iter().next());
    violation.expect("the bug is found")
}

#[test]
fn no_sickness_costs_the_services_anything() {
    let report = run(10, InjectedBug::None, &Sickness::ALL);
    assert!(report.violations.is_empty(), "{}", report.line(10));
}

#[test]
fn agents_leave_a_cut_off_manager_before_they_are_marked_down() {
    for seed in 1..=3 {
        let report = run(seed, InjectedBug::None, &[Sickness::CutOffManager; 3]);
        assert!(report.violations.is_empty(), "{}", report.line(seed));
    }
}

#[test]
fn agents_that_stay_with_a_cut_off_manager_are_found() {
    let violation = found(InjectedBug::AgentsIgnoreMoves, &[Sickness::CutOffManager]);
    assert!(violation.contains("S1") || violation.contains("S2"), "{violation}");
}

#[test]
fn a_restart_after_a_pause_is_found() {
    let violation = found(InjectedBug::NoNodeHealth, &[Sickness::PausedWorker]);
    assert!(violation.contains("db-") && violation.contains("S1"), "{violation}");
}

#[test]
fn tasks_that_wait_on_a_full_disk_are_found() {
    let violation = found(InjectedBug::NoNodeHealth, &[Sickness::FullWorkerDisk]);
    assert!(violation.contains("S2"), "{violation}");
}

#[test]
fn a_copy_that_counts_as_its_node_is_found() {
    let violation = found(InjectedBug::NoProbation, &[Sickness::CopiedWorker]);
    assert!(violation.contains("S1") || violation.contains("S4"), "{violation}");
}
