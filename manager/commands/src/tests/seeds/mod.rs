//! Takes random steps through the whole life of data, with the real controllers and commands, and
//! simulated nodes and targets. `make data TRIAL=life` does the same on real daemons.
//!
//! Tasks append numbered records to their volumes. The checks see only those: on disks, in spare copies
//! and in snapshots.

mod checks;
mod one_writer;
mod operations;
mod owners;
mod previous_release;
mod recovery;
mod releases;
mod user;

use super::world::leader::Fault;
use std::collections::BTreeMap;
use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};
use user::User;

/// Steps of one seed, which last about half a year.
const STEPS: usize = 100;

/// What `make test` runs of the tests with owners and shared networks. Slices and `make test-all` run ten.
const FIRST_SEEDS: Range<u64> = 0..3;

/// What must have happened in a run, lest it pass by doing nothing.
const EXPECTED: [&str; 21] = [
    "election",
    "sick",
    "succeeded",
    "rolled-back",
    "paused",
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

/// Takes the steps of one seed, and returns the first violation.
fn live(user: &mut User) -> Result<(), String> {
    let steps = AssertUnwindSafe(|| (0..STEPS).try_for_each(|_| user.mixed_step()));
    catch_unwind(steps).unwrap_or_else(|panic| {
        let literal = panic.downcast_ref::<&str>().map(ToString::to_string);
        Err(literal.or_else(|| panic.downcast_ref().cloned()).unwrap_or_default())
    })
}

fn run(seeds: Range<u64>) {
    let mut counts: BTreeMap<String, usize> = BTreeMap::new();
    let mut violations = Vec::new();
    for seed in seeds {
        let mut user = User::new(seed);
        if let Err(violation) = live(&mut user) {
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

/// Returns how many removals were undone.
fn run_with_owners(seeds: Range<u64>) -> usize {
    let mut undone = 0;
    for seed in seeds {
        let mut user = User::new(seed);
        let result = (0..STEPS).try_for_each(|_| user.owner_step());
        assert_eq!(result, Ok(()), "{}\nseed {seed}", user.world.outside.log.join("\n"));
        undone += user.world.outside.counts.get("undone").unwrap_or(&0);
    }
    println!("{undone} removals were undone");
    undone
}

#[test]
fn a_stack_removes_only_its_own_volumes_and_that_can_be_undone() {
    assert!(run_with_owners(0..10) > 0, "no removal was undone");
}

#[test]
fn the_first_seeds_remove_only_the_volumes_of_their_stack() {
    run_with_owners(FIRST_SEEDS);
}

/// Returns true if the services have both run together and moved.
fn run_with_shared_network(seeds: Range<u64>) -> bool {
    let (mut together, mut moves) = (0, 0);
    for seed in seeds {
        let mut user = User::with_shared_network(seed);
        for _ in 0..STEPS {
            let result = user.step();
            assert_eq!(result, Ok(()), "{}\nseed {seed}", user.world.outside.log.join("\n"));
            let view = user.world.view();
            together +=
                view.tasks().filter(|it| it.is_running() && it.network_task.is_some()).count();
        }
        moves += user.world.outside.counts.get("move").unwrap_or(&0);
    }
    println!("they ran together after {together} steps, and moved {moves} times");
    together > 0 && moves > 0
}

#[test]
fn services_that_share_a_network_keep_their_records() {
    assert!(run_with_shared_network(0..10));
}

#[test]
fn the_first_seeds_keep_the_records_of_a_shared_network() {
    run_with_shared_network(FIRST_SEEDS);
}

#[test]
fn a_fault_in_any_controller_is_found() {
    use Fault::{FastClock, IgnoresErrors, IgnoresLag, LostWrites};
    let faults = [
        ("tasks", LostWrites, "does not start"),
        ("drains", LostWrites, "a task may stop"),
        ("drains", IgnoresLag, "a task may stop"),
        ("releases", LostWrites, "does not end"),
        ("releases", FastClock, "release has"),
        ("releases", IgnoresErrors, "a bad release"),
        ("histories", LostWrites, "keeps growing"),
        ("volume-jobs", LostWrites, "a volume job"),
        ("keys", LostWrites, "a key is used"),
        ("keys", IgnoresLag, "a key is used"),
        ("root", LostWrites, "the old root"),
        ("images", LostWrites, "an image stays"),
        ("images", FastClock, "an image stays"),
        ("notifications", LostWrites, "told once"),
    ];
    assert!(crate::controller::all().iter().all(|it| faults.iter().any(|row| row.0 == it.name())));
    for (controller, fault, symptom) in faults {
        let is_found = (0..20).any(|seed| {
            let mut user = User::new(seed);
            user.world.leader.fault = Some((controller, fault));
            live(&mut user).is_err_and(|violation| violation.contains(symptom))
        });
        assert!(is_found, "{fault:?} in {controller}");
    }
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

/// These have started a task on an outdated or empty copy, or scheduled it again without end.
#[test]
fn a_later_copy_wins_after_the_choice_of_an_empty_one() {
    for seed in [76, 230, 253, 333, 389, 390, 515, 535, 583, 782, 803, 929] {
        assert_eq!(live(&mut User::new(seed)), Ok(()), "seed {seed}");
    }
}

/// Returns the seeds that `SEEDS=FROM..TO` names, or else the usual ones.
#[expect(clippy::disallowed_methods, reason = "to repeat a seed")]
fn chosen_seeds(usual: Range<u64>) -> Range<u64> {
    let Ok(seeds) = std::env::var("SEEDS") else { return usual };
    let (from, to) = seeds.split_once("..").unwrap();
    from.parse().unwrap()..to.parse().unwrap()
}

#[test]
#[ignore = "100,000 steps: make data TRIAL=planners"]
fn no_record_is_lost_with_a_thousand_seeds() {
    let Range { start: from, end: to } = chosen_seeds(10..1010);
    std::thread::scope(|scope| {
        scope.spawn(|| run(from..from.midpoint(to)));
        scope.spawn(|| assert!(run_with_owners(from..to) > 0));
        scope.spawn(|| assert!(run_with_shared_network(from..to)));
        run(from.midpoint(to)..to);
    });
}
