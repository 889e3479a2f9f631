//! Finds the requests that fail clearly more often than before a release.

use crate::release::samples::Sample;
use std::collections::BTreeMap;
use std::time::Duration;
use weft_proto::object::{Answers, Baseline};
use weft_proto::time::Timestamp;

/// By how much the share of errors must rise beyond chance,
const MIN_RISE: f64 = 0.05;
/// and how much if the paths are not those of the baseline: ten requests of ten show that.
const OUTAGE_RISE: f64 = 0.7;
/// Fewer errors say nothing.
const MIN_ERRORS: u32 = 3;
/// Errors are over after this many successes, if those take this long.
const RECOVERY: (usize, Duration) = (10, Duration::from_secs(5));

/// Errors that are not over.
#[derive(Debug)]
pub(super) struct Errors<'a> {
    pub(super) began: Timestamp,
    pub(super) last: &'a Sample,
    /// They are no chance, and do not fade.
    pub(super) are_certain: bool,
    pub(super) counts: String,
}

pub(super) fn baseline<'a>(samples: impl Iterator<Item = &'a Sample>) -> Baseline {
    let mut baseline = Baseline::new();
    for sample in samples.filter(|it| it.task.is_some() || it.is_error()) {
        let answers = baseline.entry(sample.endpoint.clone()).or_default();
        answers.requests += 1;
        answers.errors += u32::from(sample.is_error());
        answers.rejected += u32::from(sample.is_rejected());
    }
    baseline
}

/// Compares each probe with itself, and visitors' requests on the paths that have worked before.
/// Anybody can ask for other paths, so those count only if nearly everything fails.
pub(super) fn find<'a>(baseline: &Baseline, samples: &[&'a Sample]) -> Vec<Errors<'a>> {
    let has_worked = |it: &Answers| it.errors * 2 < it.requests;
    let is_worse = |it: &Sample| {
        it.is_error()
            || it.is_rejected()
                && baseline
                    .get(&it.endpoint)
                    .is_some_and(|old| has_worked(old) && old.rejected == 0)
    };
    let visited = || baseline.iter().filter(|(endpoint, _)| !endpoint.is_probe).map(|(_, it)| it);
    let (mut probes, mut known, mut visits) =
        (BTreeMap::<_, Vec<_>>::new(), Vec::new(), Vec::new());
    for &sample in samples {
        if sample.endpoint.is_probe {
            probes.entry(&sample.endpoint).or_default().push((sample, is_worse(sample)));
            continue;
        }
        visits.push((sample, is_worse(sample)));
        // A release may well remove a page.
        known.extend(
            baseline
                .get(&sample.endpoint)
                .is_some_and(has_worked)
                .then_some((sample, sample.is_error())),
        );
    }
    let mut groups: Vec<_> = probes
        .iter()
        .filter_map(|(endpoint, it)| Some((it, sum([baseline.get(*endpoint)?]))))
        .collect();
    groups.push((&known, sum(visited().filter(|it| has_worked(it)))));
    let mut found: Vec<_> = groups
        .into_iter()
        .filter_map(|(it, before)| ongoing(it, before, interval(before).1 + MIN_RISE))
        .collect();
    if !probes
        .values()
        .filter_map(|it| it.last())
        .any(|(it, _)| it.task.is_some() && it.status < 400)
    {
        found.extend(ongoing(&visits, sum(visited()), share(sum(visited())) + OUTAGE_RISE));
    }
    found
}

/// Errors and requests.
type Counts = (u32, u32);

fn sum<'a>(answers: impl IntoIterator<Item = &'a Answers>) -> Counts {
    answers.into_iter().fold((0, 0), |sum, it| (sum.0 + it.errors, sum.1 + it.requests))
}

fn share((errors, requests): Counts) -> f64 {
    f64::from(errors) / f64::from(requests.max(1))
}

/// Returns Wilson's confidence interval of a share, for two standard errors.
fn interval(counts: Counts) -> (f64, f64) {
    let (errors, requests) = (f64::from(counts.0), f64::from(counts.1));
    let spread = 2.0 * (errors * (1.0 - share(counts)) + 1.0).sqrt();
    ((errors + 2.0 - spread) / (requests + 4.0), (errors + 2.0 + spread) / (requests + 4.0))
}

/// Returns the failures since the last recovery, if their share exceeds `limit`.
fn ongoing<'a>(samples: &[(&'a Sample, bool)], before: Counts, limit: f64) -> Option<Errors<'a>> {
    let is_recovery = |run: &[(&Sample, bool)]| matches!(run, [(first, false), .., (last, _)] if run.len() >= RECOVERY.0 && last.at.since(first.at) >= RECOVERY.1);
    let length: usize = samples
        .chunk_by(|a, b| a.1 == b.1)
        .rev()
        .take_while(|run| !is_recovery(run))
        .map(<[_]>::len)
        .sum();
    let since = &samples[samples.len() - length..];
    let since = &since[since.iter().position(|(_, failed)| *failed)?..];
    let count = |part: &[(&Sample, bool)]| {
        part.iter().fold((0, 0), |sum, it| (sum.0 + u32::from(it.1), sum.1 + 1))
    };
    let now = Some(count(since)).filter(|now| share(*now) > limit)?;
    Some(Errors {
        began: since.first()?.0.at,
        last: since.iter().rfind(|(_, failed)| *failed)?.0,
        are_certain: now.0 >= MIN_ERRORS
            && interval(now).0 > limit
            && share(count(&since[since.len() / 2..])) > limit,
        counts: format!(
            "{} of {} requests failed, and {} of {} before the release",
            now.0, now.1, before.0, before.1
        ),
    })
}
