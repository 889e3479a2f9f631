//! Tests outages that meet, with the kinds that have led to faults.

use weft_sim::outages::Outage;
use weft_sim::outages::Outage::{
    Blackout, BrokenLink, CrashedTask, CutOffWorker, Demotion, Departure, ExchangedAddresses,
    ManagersOff, MissingData, RestoredManagers, WorkerReboot,
};
use weft_sim::{Plan, simulate};

/// Seeds per test; `make sim` runs more.
const SEEDS: u64 = 6;

#[track_caller]
fn survives(outages: &'static [Outage]) {
    for seed in 1..=SEEDS {
        let plan = Plan { outages, in_order: true, ..Plan::of(seed) };
        let report = simulate(plan).expect("a directory");
        assert!(report.violations.is_empty(), "{}", report.line(seed));
    }
}

#[test]
fn the_managers_learn_of_a_task_that_died_while_they_were_off() {
    survives(&[ManagersOff, MissingData]);
}

#[test]
fn tasks_restart_after_a_blackout_with_any_one_manager() {
    survives(&[Blackout]);
}

#[test]
fn a_rebooted_worker_starts_no_task_with_data_on_its_own() {
    survives(&[CutOffWorker, CrashedTask, WorkerReboot]);
}

#[test]
fn leadership_rests_after_a_demotion_with_a_broken_link() {
    survives(&[BrokenLink, Demotion]);
}

#[test]
fn no_manager_leaves_others_that_do_not_reach_each_other() {
    survives(&[BrokenLink, Departure]);
}

#[test]
fn managers_that_are_put_back_start_no_older_version() {
    survives(&[RestoredManagers]);
}

#[test]
fn workers_can_exchange_their_addresses() {
    survives(&[ExchangedAddresses]);
}
