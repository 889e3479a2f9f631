//! Remembers for how long problems have lasted, or have been gone.

use crate::problems::Problem;
use crate::problems::history::{MIN_DURATION, SETTLED};
use crate::problems::rules::NO_MAJORITY;
use std::collections::BTreeMap;
use std::time::Duration;
use weft_proto::problem::{Effect, Effects};
use weft_proto::time::Timestamp;
use weft_proto::wire;

/// A problem that returns within this time has not ended, so one that flaps is reported too.
const MAX_BREAK: Duration = Duration::from_secs(20);
/// How long one that has ended is remembered, for the message that says when it did.
const KEEP: Duration = Duration::from_secs(10 * 60);

#[derive(Clone, Debug, PartialEq, Eq)]
struct Record {
    /// Counts as inhibited once it is gone.
    problem: Problem,
    /// Since when it has been listed without a longer break.
    since: Option<Timestamp>,
    last_listed: Timestamp,
    last_seen: Timestamp,
}

impl Record {
    fn was_listed_for(&self, time: Duration) -> bool {
        self.since.is_some_and(|since| self.last_listed.since(since) >= time)
    }

    /// One that was reported goes on while something inhibits it, such as the restart of its node.
    fn has_ended(&self, now: Timestamp) -> bool {
        let is_hidden = self.was_listed_for(SETTLED) && now.since(self.last_seen) <= MAX_BREAK;
        !is_hidden && now.since(self.last_listed) > MAX_BREAK
    }
}

/// The time that an effect has lasted without a longer break.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Span {
    since: Timestamp,
    last_seen: Timestamp,
}

/// The current and recent problems.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Timeline {
    started: Timestamp,
    judged: Timestamp,
    /// In the order of the rules, and then those that are gone.
    records: Vec<Record>,
    effects: BTreeMap<Effect, Span>,
}

impl Timeline {
    /// Starts without knowing anything about the time before `now`.
    pub fn new(now: Timestamp) -> Timeline {
        Timeline { started: now, judged: now, records: Vec::new(), effects: BTreeMap::new() }
    }

    /// Keeps the time until `now` from counting as a break: the judge was away, or may not see all.
    pub fn bridge(&mut self, now: Timestamp) {
        // Otherwise a series of elections would join short problems into a long one.
        let may_go_on = |it: &&mut Record| {
            it.was_listed_for(if it.problem.inhibited { SETTLED } else { MIN_DURATION })
                && self.judged.since(it.last_seen) < SETTLED
        };
        for record in self.records.iter_mut().filter(may_go_on) {
            record.last_listed = now;
            if !record.problem.inhibited {
                record.last_seen = now;
            }
        }
    }

    /// Records the problems that there are now.
    pub fn observe(&mut self, problems: Vec<Problem>, now: Timestamp) {
        self.observe_effects(&problems, now);
        let mut before: BTreeMap<String, Record> =
            self.records.drain(..).map(|record| (record.problem.key.clone(), record)).collect();
        for mut problem in problems {
            let known = before.remove(&problem.key);
            let since = known.as_ref().and_then(|known| known.since);
            // The first failure says most, and its record is soon gone.
            let first = known.as_ref().and_then(|known| known.problem.task);
            problem.task = since.and(first).or(problem.task);
            let last_listed = known.map(|known| known.last_listed).unwrap_or_default();
            self.records.push(Record { problem, since, last_listed, last_seen: now });
        }
        for mut gone in before.into_values().filter(|it| self.judged.since(it.last_seen) < KEEP) {
            gone.problem.inhibited = true;
            self.records.push(gone);
        }
        for record in &mut self.records {
            if !record.problem.inhibited {
                // The clock may have been set back.
                record.since = Some(record.since.map_or(now, |since| since.min(now)));
                record.last_listed = now;
            } else if record.has_ended(now) {
                record.since = None;
            }
        }
        self.judged = now;
    }

    fn observe_effects(&mut self, problems: &[Problem], now: Timestamp) {
        for effect in problems.iter().flat_map(|problem| &problem.effects) {
            let known =
                self.effects.get(effect).filter(|it| self.judged.since(it.last_seen) < MAX_BREAK);
            let since = known.map_or(now, |it| it.since.min(now));
            self.effects.insert(*effect, Span { since, last_seen: now });
        }
        self.effects.retain(|_, it| now.since(it.last_seen) < KEEP);
    }

    /// Returns the effects of a problem that are not `known`, and have lasted for some time.
    pub(crate) fn new_effects(
        &self,
        problem: &Problem,
        known: &Effects,
        lasted: Duration,
    ) -> Effects {
        let lasts =
            |span: &Span| span.last_seen == self.judged && self.judged.since(span.since) >= lasted;
        problem
            .effects
            .difference(known)
            .filter(|it| self.effects.get(it).is_some_and(lasts))
            .copied()
            .collect()
    }

    /// Returns for how long an effect has been over. An unknown one may have lasted until the start.
    pub(crate) fn over_for(&self, effect: Effect) -> Duration {
        self.judged.since(self.effects.get(&effect).map_or(self.started, |it| it.last_seen))
    }

    /// Returns the problems that were listed and have not ended, each with its beginning.
    pub(super) fn unended(&self) -> impl Iterator<Item = (&Problem, Timestamp)> {
        self.records.iter().filter_map(|record| Some((&record.problem, record.since?)))
    }

    /// Returns the time of the last observation.
    pub fn judged_at(&self) -> Timestamp {
        self.judged
    }

    /// Returns the problems that users see, each with its beginning.
    pub fn listed(&self) -> impl Iterator<Item = (&Problem, Timestamp)> {
        self.unended().filter(|(problem, _)| !problem.inhibited)
    }

    /// Returns those that the leader sends notifications about.
    pub fn active(&self) -> impl Iterator<Item = (&Problem, Timestamp)> {
        self.listed().filter(|(problem, _)| problem.mute.is_none() && problem.cause != NO_MAJORITY)
    }

    /// Returns a lookup of when a problem was last there. An unknown one may have been until the start.
    pub(crate) fn last_seen(&self) -> impl Fn(&str) -> Timestamp {
        let seen: BTreeMap<&str, Timestamp> =
            self.records.iter().map(|it| (it.problem.key.as_str(), it.last_seen)).collect();
        move |key: &str| seen.get(key).copied().unwrap_or(self.started)
    }

    /// Returns it as managers store and copy it.
    pub fn to_wire(&self) -> wire::ProblemRecords {
        let record = |Record { problem, since, last_listed, last_seen }: &Record| {
            let listed = problem.to_wire(since.unwrap_or_default());
            wire::ProblemRecord {
                problem: Some(wire::Problem { evidence: problem.evidence.clone(), ..listed }),
                details: problem.details.clone(),
                effects: problem.effects.iter().map(Effect::to_wire).collect(),
                for_cluster: problem.for_cluster,
                listed: !problem.inhibited,
                last_seen_ms: last_seen.as_millis(),
                last_listed_ms: last_listed.as_millis(),
            }
        };
        let effects = self.effects.iter().map(|(effect, span)| wire::EffectRecord {
            effect: Some(effect.to_wire()),
            since_ms: span.since.as_millis(),
            last_seen_ms: span.last_seen.as_millis(),
        });
        wire::ProblemRecords {
            effects: effects.collect(),
            problems: self.records.iter().map(record).collect(),
            started_ms: self.started.as_millis(),
            judged_ms: self.judged.as_millis(),
            ..wire::ProblemRecords::default()
        }
    }
}

impl From<wire::ProblemRecords> for Timeline {
    fn from(records: wire::ProblemRecords) -> Self {
        let record = |record: wire::ProblemRecord| {
            let since = record.problem.as_ref().map(|it| it.since_ms).filter(|ms| *ms != 0);
            Record {
                since: since.map(Timestamp::from_millis),
                last_listed: Timestamp::from_millis(record.last_listed_ms),
                last_seen: Timestamp::from_millis(record.last_seen_ms),
                problem: record.into(),
            }
        };
        let effects = records.effects.iter().filter_map(|it| {
            let [since, last_seen] = [it.since_ms, it.last_seen_ms].map(Timestamp::from_millis);
            Some((Effect::from_wire(it.effect.as_ref()?)?, Span { since, last_seen }))
        });
        Timeline {
            effects: effects.collect(),
            started: Timestamp::from_millis(records.started_ms),
            judged: Timestamp::from_millis(records.judged_ms),
            records: records.problems.into_iter().map(record).collect(),
        }
    }
}
