//! Takes random steps through the whole life of data, on the planners and the API's decisions, with
//! simulated nodes and targets. `make data-life` does the same on real daemons.
//!
//! Tasks append numbered records to their volumes. The checks see only those: on disks, in spare copies
//! and in snapshots.

mod checks;
mod jobs;
mod recovery;
mod releases;
mod user;
mod world;

use std::collections::BTreeMap;
use std::ops::Range;
use user::User;

/// Steps of one seed, which last about half a year.
const STEPS: usize = 100;

/// What must have happened in a run, lest it pass by doing nothing.
const EXPECTED: [&str; 16] = [
    "release",
    "rollback",
    "sharer",
    "left",
    "resumed",
    "backup",
    "restore",
    "recover",
    "move",
    "standby",
    "expired",
    "discard",
    "waited",
    "rehearsal",
    "recovery",
    "asked",
];

fn run(seeds: Range<u64>) {
    let mut counts: BTreeMap<String, usize> = BTreeMap::new();
    let mut violations = Vec::new();
    for seed in seeds {
        let mut user = User::new(seed);
        if let Err(violation) = (0..STEPS).try_for_each(|_| user.any_step()) {
            println!("{}\nseed {seed}: {violation}", user.world.outside.log.join("\n"));
            let view = user.world.view();
            for node in view.nodes() {
                let (it, state) = (&node.description, node.status.state);
                println!("{} is {state}, with {:?}", it.hostname, it.data.copies);
            }
            println!("lost: {:?}", view.lost_copies());
            violations.push((seed, violation));
        }
        for (what, count) in user.world.outside.counts {
            *counts.entry(what).or_default() += count;
        }
    }
    assert!(violations.is_empty(), "{violations:#?}");
    println!("{counts:?}");
    assert!(EXPECTED.iter().all(|what| counts.contains_key(*what)), "{counts:?}");
}

#[test]
fn no_record_is_lost_unless_a_user_gives_it_up() {
    run(0..10);
}

#[track_caller]
fn replay(seed: u64) {
    let mut user = User::new(seed);
    assert_eq!((0..STEPS).try_for_each(|_| user.step()), Ok(()));
}

/// This seed restores an old state while the worker with a volume's data is off.
#[test]
fn no_task_starts_empty_before_every_worker_has_reported() {
    replay(528);
}

/// Here the user chooses an empty copy meanwhile.
#[test]
fn a_choice_after_a_restore_outranks_the_copy_of_a_worker_that_returns_later() {
    replay(862);
}

/// These have split shared volumes by an empty copy, or made an outdated copy current by a move.
#[test]
fn sharers_keep_one_copy_through_choices_and_moves() {
    for seed in [13, 58, 100, 119, 160, 172, 227, 267, 345, 375, 407, 446, 591, 803, 904, 966] {
        let mut user = User::new(seed);
        assert_eq!((0..STEPS).try_for_each(|_| user.any_step()), Ok(()), "seed {seed}");
    }
}

/// `SEEDS=FROM..TO` chooses others.
#[test]
#[ignore = "100,000 steps: make data-life-planners"]
#[expect(clippy::disallowed_methods, reason = "to repeat a seed")]
fn no_record_is_lost_with_a_thousand_seeds() {
    let seeds = std::env::var("SEEDS").unwrap_or_else(|_| "10..1010".to_owned());
    let (from, to) = seeds.split_once("..").unwrap();
    let (from, to): (u64, u64) = (from.parse().unwrap(), to.parse().unwrap());
    std::thread::scope(|scope| {
        scope.spawn(|| run(from..from.midpoint(to)));
        run(from.midpoint(to)..to);
    });
}
