//! Shows that each check can fail.

use crate::releases::judge::Violation::*;
use crate::releases::judge::{Event, Exit, Record, Violation, judge};
use crate::releases::plan::{Flaw, Release};

const GOOD: Release = Release { version: 2, flaw: None, migration: 2 };

fn events<T: FromIterator<Event>>(lines: &str) -> T {
    let event = |line: &str| Event::parse(line).unwrap_or(Event::RequestFailed(line.to_owned()));
    lines.split(", ").map(event).collect()
}

/// Judges a flawless release with a migration, after a change to its record.
fn judged(change: impl FnOnce(&mut Record)) -> Vec<Violation> {
    let mut record = Record {
        releases: vec![GOOD],
        expected: vec![2],
        was_serving: true,
        exits: vec![Exit {
            success: true,
            must_succeed: true,
            release: Some(GOOD),
            last_at: Some(5),
        }],
        events: events("answer 1 1, began 2, ended 2, web 2 2, worker 2 2, answer 1 1, answer 2 2"),
        end: events("web 2 2, worker 2 2, answer 2 2"),
        ..Record::default()
    };
    change(&mut record);
    Vec::from_iter(judge(&record))
}

#[test]
fn a_stack_must_end_as_the_expected_release() {
    assert_eq!(judged(|_| ()), []);
    for rest in ["worker 1 1", "worker 2 1", "web 2 2", "worker 2 2, web 1 1", "worker 2 2, 502"] {
        assert_eq!(
            judged(|it| it.end = events(&format!("answer 2 2, web 2 2, {rest}"))),
            [MixedStack]
        );
    }
    assert_eq!(judged(|it| it.expected = vec![1]), [WrongRelease]);
    assert_eq!(judged(|it| it.timed_out = true), [NeverEnded]);
}

#[test]
fn only_a_bad_release_that_has_migrated_may_pause() {
    let paused = |flaw, lines| {
        judged(|it| {
            (it.paused, it.exits, it.end) = (true, vec![], events("web 1 1, worker 2 2"));
            (it.releases[0].flaw, it.events) = (flaw, events(lines));
        })
    };
    assert_eq!(paused(Some(Flaw::ExitsAtOnce), "began 2, ended 2"), []);
    assert_eq!(paused(Some(Flaw::ExitsAtOnce), "web 2 2"), [NeedlessPause]);
    assert_eq!(paused(None, "began 2, ended 2"), [NeedlessPause]);
}

#[test]
fn exit_codes_must_be_true() {
    let bad = Release { flaw: Some(Flaw::WorkerExitsSoon), ..GOOD };
    for release in [bad, Release { version: 3, ..GOOD }, Release { migration: 3, ..GOOD }] {
        let overlapped = |it: &mut Exit| (it.release, it.last_at) = (Some(release), None);
        assert_eq!(judged(|it| overlapped(&mut it.exits[0])), [FalseSuccess]);
    }
    assert_eq!(judged(|it| it.exits[0].last_at = Some(0)), [FalseSuccess]);
    assert_eq!(judged(|it| it.exits[0].success = false), [FalseFailure]);
    assert_eq!(judged(|it| (it.exits[0].success, it.leader_killed) = (false, true)), []);
}

#[test]
fn a_migration_runs_once_to_its_end_and_never_in_a_rollback() {
    assert_eq!(judged(|it| (it.exits, it.events) = (vec![], events("began 2"))), [MigrationCut]);
    assert_eq!(judged(|it| it.events.extend_from_within(1..3)), [MigrationTwice]);
    assert_eq!(judged(|it| it.earlier_migrations = [2].into()), [MigrationTwice]);
    assert_eq!(judged(|it| it.releases.clear()), [MigrationUnasked]);
}

#[test]
fn only_a_bad_release_that_listens_may_cost_requests() {
    let failed = || Event::RequestFailed("502".to_owned());
    let lost = |flaw| judged(|it| (it.releases[0].flaw, it.events[0]) = (flaw, failed()));
    assert_eq!(lost(None), [LostRequests]);
    assert_eq!(lost(Some(Flaw::NeverListens)), [LostRequests]);
    assert_eq!(lost(Some(Flaw::Answers500)), []);
}
