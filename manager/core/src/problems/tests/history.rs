//! Tests what the history keeps.

use super::over_time::lived;
use super::*;
use crate::problems::history::{History, MAX_ENTRIES};
use weft_proto::wire::{HistoryEntry, HistoryRecord, ObjectRef};

fn entries(history: &History) -> Vec<HistoryEntry> {
    history.changed_after(0).into_iter().filter_map(|record| record.entry).collect()
}

#[test]
fn a_problem_that_flaps_is_one_entry_which_a_follower_keeps_for_a_week() {
    let mut timeline = Timeline::new(at(0));
    let mut leader = History::default();
    let mut follower = History::default();
    for now in (0..300).step_by(5) {
        let is_there = (now < 100 && now % 15 == 0) || now == 200;
        let found = is_there.then(|| Problem::new("service", ObjectRef::default(), "Down"));
        timeline.observe(found.into_iter().collect(), at(now));
        let copied = leader.changes();
        leader.record(&State::default(), &timeline);
        follower.merge(leader.changed_after(copied), &timeline);
    }
    let times: Vec<_> = entries(&follower).iter().map(|it| (it.at_ms, it.ended_ms)).collect();
    assert_eq!(times, [(at(0).as_millis(), at(95).as_millis())]);
    for (days, kept) in [(7, 1), (8, 0)] {
        follower.record(&State::default(), &Timeline::new(at(days * 86_400)));
        assert_eq!(entries(&follower).len(), kept);
    }
}

#[test]
fn failures_are_counted_once_and_beyond_the_records_of_their_tasks() {
    let lives: Vec<_> = (0..100).map(|n| (n * 10, TaskState::Failed, n * 10 + 1)).collect();
    let mut history = History::default();
    for kept in lives.windows(5) {
        history.record(&lived(&fixture::service(1, 1), kept), &Timeline::new(at(1000)));
    }
    let found: Vec<_> = entries(&history).iter().map(|it| (it.number, it.at_ms)).collect();
    assert_eq!(found, [(100, at(1).as_millis())]);
}

#[test]
fn a_noisy_service_does_not_push_out_the_others() {
    let record = |at_ms| {
        let key = if at_ms == 1 { "quiet" } else { "noisy" }.to_owned();
        let entry = HistoryEntry { key, at_ms, ended_ms: at_ms, ..HistoryEntry::default() };
        HistoryRecord { entry: Some(entry), for_cluster: true }
    };
    let mut history = History::default();
    history.merge((1..5000).map(record).collect(), &Timeline::new(at(0)));
    let times: Vec<i64> = entries(&history).iter().map(|entry| entry.at_ms).collect();
    assert_eq!(times.len(), MAX_ENTRIES);
    assert!(times.contains(&1) && times.contains(&4999) && !times.contains(&2));
}

fn down() -> Problem {
    Problem::new("service", ObjectRef::default(), "Down")
}

/// Returns a timeline that has listed a problem from one second to another.
fn listing(from: i64, to: i64) -> Timeline {
    let mut timeline = Timeline::new(at(from));
    for now in [from, to] {
        timeline.observe(vec![down()], at(now));
    }
    timeline
}

fn beginning(mut timeline: Timeline, now: i64) -> Timestamp {
    timeline.observe(vec![down()], at(now));
    timeline.listed().next().unwrap().1
}

#[test]
fn a_problem_goes_on_if_a_restarted_judge_misses_it_at_first() {
    // The file is as old as the last change of the history.
    let mut timeline = Timeline::from(listing(0, 15).to_wire());
    for now in [3600, 3630] {
        timeline.bridge(at(now));
        timeline.observe(Vec::new(), at(now));
    }
    assert_eq!(timeline.last_seen()(&down().key), at(3600));
    assert_eq!(beginning(timeline.clone(), 3635), at(0));
    timeline.observe(Vec::new(), at(3660));
    assert_eq!(beginning(timeline, 3665), at(3665));
}

#[test]
fn a_reported_problem_goes_on_while_it_is_inhibited() {
    for (listed_for, began) in [(60, 0), (30, 305)] {
        let mut timeline = listing(0, listed_for);
        timeline.observe(vec![down().inhibited_if(true)], at(300));
        assert_eq!(beginning(timeline, 305), at(began));
    }
}

#[test]
fn a_problem_that_two_managers_have_dated_differently_is_one_entry() {
    let times = |history: &History| -> Vec<(i64, i64)> {
        let entries = history.joined().into_iter().filter_map(|record| record.entry);
        entries.map(|it| (it.at_ms, it.ended_ms)).collect()
    };
    let (state, ms) = (State::default(), |second| at(second).as_millis());
    let (mut follower, mut leader) = (History::default(), History::default());
    follower.record(&state, &listing(0, 100));
    leader.record(&state, &listing(50, 100));
    follower.merge(leader.changed_after(0), &listing(50, 100));
    assert_eq!(times(&follower), [(ms(0), 0)]);
    follower.record(&state, &Timeline::new(at(200)));
    follower.record(&state, &listing(300, 400));
    assert_eq!(times(&follower), [(ms(0), ms(200)), (ms(300), 0)]);
}
