//! Remembers for how long problems have lasted, or have been gone.

use crate::problems::Problem;
use crate::problems::rules::NO_MAJORITY;
use std::collections::BTreeMap;
use std::time::Duration;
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

/// The current and recent problems.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Timeline {
    started: Timestamp,
    judged: Timestamp,
    /// In the order of the rules, and then those that are gone.
    records: Vec<Record>,
}

impl Timeline {
    /// Starts without knowing anything about the time before `now`.
    pub(crate) fn new(now: Timestamp) -> Timeline {
        Timeline { started: now, judged: now, records: Vec::new() }
    }

    /// Records the problems that there are now.
    pub(crate) fn observe(&mut self, problems: Vec<Problem>, now: Timestamp) {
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
            } else if now.since(record.last_listed) > MAX_BREAK {
                record.since = None;
            }
        }
        self.judged = now;
    }

    /// Returns the time of the last observation.
    pub(crate) fn judged_at(&self) -> Timestamp {
        self.judged
    }

    /// Returns the problems that users see, each with its beginning.
    pub(crate) fn listed(&self) -> impl Iterator<Item = (&Problem, Timestamp)> {
        let listed = self.records.iter().filter(|record| !record.problem.inhibited);
        listed.filter_map(|record| Some((&record.problem, record.since?)))
    }

    /// Returns those that the leader sends notifications about.
    pub(crate) fn active(&self) -> impl Iterator<Item = (&Problem, Timestamp)> {
        self.listed().filter(|(problem, _)| problem.mute.is_none() && problem.cause != NO_MAJORITY)
    }

    /// Returns when a problem was last there. One that is unknown may have been until the start.
    pub(crate) fn last_seen(&self, key: &str) -> Timestamp {
        let record = self.records.iter().find(|record| record.problem.key == key);
        record.map_or(self.started, |record| record.last_seen)
    }

    /// Returns it as managers store and copy it.
    pub(super) fn to_wire(&self) -> wire::ProblemRecords {
        let record = |Record { problem, since, last_listed, last_seen }: &Record| {
            let listed = problem.to_wire(since.unwrap_or_default());
            wire::ProblemRecord {
                problem: Some(wire::Problem { evidence: problem.evidence.clone(), ..listed }),
                details: problem.details.clone(),
                for_cluster: problem.for_cluster,
                listed: !problem.inhibited,
                last_seen_ms: last_seen.as_millis(),
                last_listed_ms: last_listed.as_millis(),
            }
        };
        wire::ProblemRecords {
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
        Timeline {
            started: Timestamp::from_millis(records.started_ms),
            judged: Timestamp::from_millis(records.judged_ms),
            records: records.problems.into_iter().map(record).collect(),
        }
    }
}
