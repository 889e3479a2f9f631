//! Regression tests for bugs that the simulation found.

use std::time::Duration;
use weft_sim::faults::Fault;
use weft_sim::{InjectedBug, Plan, simulate};

/// A leader without a quorum rejected each replication stream at once, and openraft, whose backoff
/// applies only within a stream, retried at once: a busy loop, in which simulated time stood still.
#[test]
fn a_leader_without_a_majority_does_not_spin() {
    const FAULTS: &[Fault] = &[Fault::Isolate, Fault::Deaf, Fault::KillAll];
    for seed in [2, 102] {
        let plan = Plan {
            trouble: Duration::from_secs(8),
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

/// openraft waits for a vote for 0.3 seconds, and a vote is answered when it is on the voter's disk. So
/// were heartbeats, and no majority confirmed a leader in time: 10 of 16 clusters did not form.
#[test]
fn leaders_are_replaced_while_all_disks_take_longer_than_a_vote_may() {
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
fn what_a_failed_sync_did_not_write_is_not_counted_on() {
    const FAULTS: &[Fault] = &[Fault::FailingDisk, Fault::KillAll];
    for seed in [5, 6] {
        let plan = Plan { faults: Some(FAULTS), ..Plan::of(seed) };
        let report = simulate(plan).expect("a directory for snapshots");
        assert_eq!(report.violations, [""; 0]);
        assert!(report.failed_disks > 0);
    }
}
