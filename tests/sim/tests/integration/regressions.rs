//! Regression tests for bugs that the simulation found.

use std::time::Duration;
use weft_sim::faults::Fault;
use weft_sim::{InjectedBug, Plan, simulate};

/// A leader without a quorum rejected each replication stream immediately, and openraft, whose
/// backoff applies only within a stream, retried immediately: a busy loop, in which simulated time
/// stalled.
#[test]
fn a_leader_without_a_majority_does_not_spin() {
    const FAULTS: &[Fault] = &[Fault::Isolate, Fault::Deaf, Fault::KillAll];
    for seed in [2, 102] {
        let plan = Plan {
            fault_phase: Duration::from_secs(8),
            bug: InjectedBug::None,
            faults: Some(FAULTS),
            ..Plan::of(seed)
        };
        let report = simulate(plan).expect("a directory for snapshots");
        assert_eq!(report.violations, [""; 0]);
        let seconds = report.lasted.as_secs() + 1;
        let packets = report.packets.0 / seconds;
        // About 900 per second are normal; a busy loop sends or dials thousands.
        assert!(packets < 5000, "{packets} packets a second");
    }
}

/// openraft waits 0.3 seconds for a vote, and a voter responds only once the vote is on its disk.
/// Heartbeats used to wait for the disk too, so no majority confirmed a leader in time.
#[test]
fn leaders_are_replaced_while_all_disks_are_slower_than_the_vote_timeout() {
    const FAULTS: &[Fault] = &[Fault::KillLeader, Fault::KillAll];
    for seed in [3, 4] {
        let plan =
            Plan { faults: Some(FAULTS), slowest_sync: Duration::from_secs(1), ..Plan::of(seed) };
        let report = simulate(plan).expect("a directory for snapshots");
        assert_eq!(report.violations, [""; 0]);
    }
}

/// The page cache shows what a failed sync did not write, until power fails.
#[test]
fn data_of_a_failed_sync_is_not_relied_on() {
    const FAULTS: &[Fault] = &[Fault::FailingDisk, Fault::KillAll];
    let has_failed_disk = |seed: &u64| {
        let plan = Plan { faults: Some(FAULTS), ..Plan::of(*seed) };
        let report = simulate(plan).expect("a directory for snapshots");
        assert_eq!(report.violations, [""; 0]);
        report.failed_disks > 0
    };
    // In some runs, nothing is written while a disk fails.
    assert_eq!((5..25).filter(has_failed_disk).take(2).count(), 2);
}

/// After a stall, the leader had heard no reply for a lease and paused, while its followers had
/// heard no heartbeat and campaigned.
#[test]
fn a_stall_of_all_machines_causes_no_election() {
    for seed in [7, 8] {
        let term = |faults| {
            let plan = Plan { faults: Some(faults), ..Plan::of(seed) };
            let report = simulate(plan).expect("a directory for snapshots");
            assert_eq!(report.violations, [""; 0]);
            report.term
        };
        assert_eq!(term(&[Fault::Stall]), term(&[Fault::Snapshot]), "seed {seed}");
    }
}
