//! Judges one step of a stack by what its user saw.

use crate::releases::plan::{Release, Version};
use std::collections::BTreeSet;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Source {
    Answer,
    Web,
    Worker,
}

const SOURCES: [Source; 3] = [Source::Answer, Source::Web, Source::Worker];

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Event {
    /// The versions of code and secret in a response, or in the line that a task writes each second.
    Runs(Source, Version, Version),
    RequestFailed(String),
    MigrationBegan(Version),
    MigrationEnded(Version),
}

impl Event {
    /// Parses what `app.sh` writes.
    pub(super) fn parse(line: &str) -> Option<Event> {
        let mut words = line.split_whitespace();
        let (kind, version) = (words.next()?, words.next()?.parse().ok()?);
        let secret = words.next().and_then(|word| word.parse().ok()).unwrap_or(0);
        Some(match kind {
            "answer" => Event::Runs(Source::Answer, version, secret),
            "web" => Event::Runs(Source::Web, version, secret),
            "worker" => Event::Runs(Source::Worker, version, secret),
            "began" => Event::MigrationBegan(version),
            "ended" => Event::MigrationEnded(version),
            _ => return None,
        })
    }

    fn is_request(&self) -> bool {
        matches!(self, Event::Runs(Source::Answer, ..) | Event::RequestFailed(_))
    }

    fn migration_begun(&self) -> Option<Version> {
        if let Event::MigrationBegan(id) = self { Some(*id) } else { None }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Violation {
    NeverEnded,
    MixedStack,
    WrongRelease,
    NeedlessPause,
    FalseSuccess,
    FalseFailure,
    MigrationCut,
    MigrationTwice,
    MigrationUnasked,
    LostRequests,
}

/// How a command ended.
#[derive(Clone, Copy, Debug)]
pub(super) struct Exit {
    pub(super) success: bool,
    pub(super) must_succeed: bool,
    /// What it deployed or promoted.
    pub(super) release: Option<Release>,
    /// Number of events before it exited, unless another command followed it.
    pub(super) last_at: Option<usize>,
}

/// What a step asked for, and what came of it.
#[derive(Clone, Debug, Default)]
pub(super) struct Record {
    pub(super) releases: Vec<Release>,
    /// The stack must end as one of these.
    pub(super) expected: Vec<Version>,
    /// Whether all requests had to succeed when the step began.
    pub(super) was_serving: bool,
    pub(super) earlier_migrations: BTreeSet<Version>,
    pub(super) leader_killed: bool,
    pub(super) exits: Vec<Exit>,
    pub(super) events: Vec<Event>,
    /// The events of the last few seconds.
    pub(super) end: BTreeSet<Event>,
    pub(super) paused: bool,
    pub(super) timed_out: bool,
}

impl Record {
    /// The version that runs in the end, if nothing else does and it answers every request.
    pub(super) fn whole(&self) -> Option<Version> {
        let Event::Runs(_, version, _) = *self.end.first()? else { return None };
        (self.end == SOURCES.map(|it| Event::Runs(it, version, version)).into()).then_some(version)
    }

    pub(super) fn migrations(&self) -> impl Iterator<Item = Version> {
        self.events.iter().filter_map(Event::migration_begun)
    }

    pub(super) fn must_serve(&self) -> bool {
        self.was_serving && !self.releases.iter().any(Release::costs_requests)
    }

    pub(super) fn requests(&self) -> usize {
        self.events.iter().filter(|it| it.is_request()).count()
    }

    fn count(&self, event: &Event) -> usize {
        self.events.iter().filter(|it| *it == event).count()
    }

    fn success_was_true(&self, exit: &Exit) -> bool {
        let has_run = |Release { version, flaw, migration }| {
            flaw.is_none()
                && SOURCES.iter().all(|it| self.count(&Event::Runs(*it, version, version)) > 0)
                && (self.earlier_migrations.contains(&migration)
                    || self.count(&Event::MigrationEnded(migration)) > 0)
        };
        let serves_since = |at| {
            let version = exit.release.map(|it| it.version).or(self.whole());
            let answer = version.map(|it| Event::Runs(Source::Answer, it, it));
            // One request may have been under way.
            let mut later = self.events.iter().skip(at).filter(|it| it.is_request()).skip(1);
            !self.paused && later.all(|it| Some(it) == answer.as_ref())
        };
        exit.release.is_none_or(has_run) && exit.last_at.is_none_or(serves_since)
    }
}

pub(super) fn judge(record: &Record) -> BTreeSet<Violation> {
    let Record { releases, exits, paused, .. } = record;
    let began = |id| record.count(&Event::MigrationBegan(id));
    let is_cut = |id| began(id) > record.count(&Event::MigrationEnded(id));
    let is_repeated = |id| began(id) > 1 || record.earlier_migrations.contains(&id);
    let is_unasked = |id| releases.iter().all(|it| it.migration != id);
    let may_pause = releases.last().is_some_and(|it| it.flaw.is_some() && began(it.migration) > 0);
    let is_wrong = record.whole().is_some_and(|it| !record.expected.contains(&it));
    let has_failed = exits.iter().any(|it| it.must_succeed && !it.success);
    let has_lost = record.events.iter().any(|it| matches!(it, Event::RequestFailed(_)));
    let checks = [
        (Violation::NeverEnded, record.timed_out),
        (Violation::MixedStack, !paused && record.whole().is_none()),
        (Violation::WrongRelease, !paused && is_wrong),
        (Violation::NeedlessPause, *paused && !may_pause),
        (
            Violation::FalseSuccess,
            exits.iter().any(|it| it.success && !record.success_was_true(it)),
        ),
        (Violation::FalseFailure, has_failed && !record.leader_killed),
        (Violation::MigrationCut, record.migrations().any(is_cut)),
        (Violation::MigrationTwice, record.migrations().any(is_repeated)),
        (Violation::MigrationUnasked, record.migrations().any(is_unasked)),
        (Violation::LostRequests, has_lost && record.must_serve()),
    ];
    checks.into_iter().filter_map(|(violation, found)| found.then_some(violation)).collect()
}
