//! Judges the sites of a stack, by comparing their answers with those before the release.
//!
//! The nodes keep the samples and the release keeps the baseline, so any leader comes to the same result.

use crate::release::error_rate::{self, Errors};
use crate::release::members::changes_spec;
use crate::release::probes::{self, BASELINE_PROBES, Site};
use crate::release::samples::{Sample, Traffic};
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::time::Duration;
use weft_core::store::State;
use weft_proto::object::{Baseline, HttpEndpoint, ReleaseState, ReleaseStep, StackRelease};
use weft_proto::stats::{CLIENT_GONE, PROBE_TIMEOUT};
use weft_proto::time::Timestamp;
use weft_proto::{ServiceId, defaults};

/// How long a release waits for the probes of the old version.
const BASELINE_DEADLINE: Duration = Duration::from_secs(5);
/// How long it waits for the next probe: that and the one before it may both time out.
const PROBE_DEADLINE: Duration = Duration::from_secs(2 * PROBE_TIMEOUT.as_secs() + 5);
/// How long after the last change it waits for errors to become certain, or to pass.
const DOUBT_DEADLINE: Duration = Duration::from_secs(60);

/// What the answers say about a step, in the order of precedence.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Finding {
    /// Too little, so far.
    Unproven,
    /// Requests fail, which may pass.
    Doubtful,
    Failed(String),
}

/// What a step records before the release changes anything.
struct Measured {
    /// The position of the step.
    at: usize,
    baseline: Baseline,
    /// Why it gets no probes.
    unverified: Option<String>,
}

/// Gives the watched steps their baselines. Returns false while it waits for probes.
pub(super) fn measure(state: &State, release: &mut StackRelease, traffic: &Traffic) -> bool {
    let Some(measured) = Comparison::of(state, release, traffic).measure() else { return false };
    for Measured { at, baseline, unverified } in measured {
        release.services.update(at, |step| {
            step.baseline = Some(baseline);
            step.unverified = unverified.unwrap_or_default();
        });
    }
    true
}

/// Returns the findings about the steps that have changed something.
pub(super) fn judge(
    state: &State,
    release: &StackRelease,
    traffic: &Traffic,
) -> BTreeMap<ServiceId, Finding> {
    let comparison = Comparison::of(state, release, traffic);
    let mut findings = BTreeMap::new();
    let Some(rollout) = comparison.rollout() else { return findings };
    let mut blame = |suspect: &ReleaseStep, finding: &Finding| {
        let worst = findings.entry(suspect.id).or_insert(Finding::Unproven);
        *worst = finding.clone().max(worst.clone());
    };
    let steps = &release.services;
    let are_all_jobs = steps.iter().all(|it| !it.has_acted() || it.spec.mode.is_job());
    let is_suspect = |it: &&ReleaseStep| it.has_acted() && (are_all_jobs || !it.spec.mode.is_job());
    let mut unexplained = None;
    for site in comparison.watched.iter().filter(|it| it.step.has_acted() || !changes_spec(it.step))
    {
        let Some(finding) = comparison.of_site(&rollout, site) else { continue };
        let step = site.step;
        if step.has_acted() {
            blame(step, &finding);
            continue;
        }
        // A service that has not changed fails because of one behind it.
        let dependencies = step.after.iter().filter_map(|it| steps.named(&it.service));
        let suspects: Vec<_> = dependencies.filter(is_suspect).collect();
        for suspect in &suspects {
            blame(suspect, &finding);
        }
        if suspects.is_empty() {
            unexplained = unexplained.max(Some(finding));
        }
    }
    if let Some(finding) = unexplained {
        for suspect in steps.iter().filter(is_suspect) {
            blame(suspect, &finding);
        }
    }
    findings
}

/// What all sites of a release are compared by, derived once.
struct Comparison<'a> {
    state: &'a State,
    release: &'a StackRelease,
    traffic: &'a Traffic,
    watched: Vec<Site<'a>>,
    /// Maximum number of endpoints of each.
    share: usize,
    began: Option<Timestamp>,
}

/// How far the steps have come that have changed something.
struct Rollout {
    began: Timestamp,
    /// Since when no service is down for the release. Errors before that are its own doing.
    all_up: Timestamp,
    /// When the last new task began to run.
    settled: Timestamp,
    has_new_task: bool,
    is_complete: bool,
    is_in_doubt: bool,
}

impl<'a> Comparison<'a> {
    fn of(state: &'a State, release: &'a StackRelease, traffic: &'a Traffic) -> Self {
        let watched = probes::sites(state, release);
        let share = probes::share(watched.len());
        Comparison { state, release, traffic, watched, share, began: began(release) }
    }

    /// Returns the baselines that steps lack; `None` while it waits for probes.
    fn measure(&self) -> Option<Vec<Measured>> {
        let Comparison { release, traffic, .. } = *self;
        let is_asked = traffic.at > release.meta.created_at;
        let is_urgent =
            release.goes_back() || traffic.at.since(release.meta.updated_at) > BASELINE_DEADLINE;
        let mut measured = Vec::new();
        for site in self.watched.iter().filter(|it| it.step.baseline.is_none()) {
            let step = site.step;
            let baseline = self.baseline(step);
            let is_complete = self.probed(site).all(|endpoint| {
                baseline.get(&endpoint).is_some_and(|it| it.requests >= BASELINE_PROBES)
                    || traffic
                        .since(step, release.meta.created_at)
                        .any(|it| it.endpoint == endpoint && it.task.is_none())
            });
            if !(is_asked && (is_complete || is_urgent)) && self.began.is_none() {
                return None;
            }
            let unverified = site.unverified();
            // Thousands of quiet services that the release leaves alone must cost it no writes.
            if site.is_probed || unverified.is_some() || !baseline.is_empty() {
                let at = release.services.position(&step.spec.name);
                measured.extend(at.map(|at| Measured { at, baseline, unverified }));
            }
        }
        Some(measured)
    }

    fn probed(&self, site: &Site<'_>) -> impl Iterator<Item = HttpEndpoint> {
        probes::of_site(self.state, site, self.share, &|| 0)
            .into_iter()
            .map(|(_, it)| HttpEndpoint { is_probe: true, name: it.endpoint })
    }

    /// What has been running since a release failed is no standard, so that release passes its own on.
    fn baseline(&self, step: &ReleaseStep) -> Baseline {
        let Comparison { state, release, traffic, .. } = *self;
        let history = state.releases_of(release.stack.as_str());
        let earlier = history.iter().rev().filter(|it| it.started && it.number < release.number);
        let from = earlier.clone().next().map(|it| {
            it.meta.updated_at.before(if it.state == ReleaseState::Succeeded {
                step.monitor
            } else {
                Duration::ZERO
            })
        });
        let until = self.began.unwrap_or(traffic.at);
        let mut baseline =
            error_rate::baseline(traffic.since(step, from.unwrap_or_default()).filter(|it| {
                it.at < until && (!it.endpoint.is_probe || it.at >= release.meta.created_at)
            }));
        let running = earlier.clone().find(|it| it.state != ReleaseState::RolledBack);
        let is_good = running.is_none_or(|it| it.state == ReleaseState::Succeeded);
        baseline.retain(|_, it| is_good || it.errors == 0);
        let inherited =
            earlier.take_while(|it| it.state != ReleaseState::Succeeded).find_map(|it| {
                it.services.named(&step.spec.name).filter(|old| old.id == step.id)?.baseline.clone()
            });
        baseline
            .extend(inherited.into_iter().flatten().filter(|(it, _)| !(is_good && it.is_probe)));
        if release.goes_back() {
            // An earlier version may lack a page.
            baseline.values_mut().for_each(|it| it.rejected = it.requests);
        }
        let mut endpoints = Vec::from_iter(baseline);
        endpoints.sort_by_key(|(endpoint, answers)| (endpoint.is_probe, answers.requests));
        endpoints.into_iter().rev().take(self.share).collect()
    }

    /// Returns `None` if there is nothing to judge.
    fn rollout(&self) -> Option<Rollout> {
        let began = self.began.filter(|_| !self.watched.is_empty())?;
        let steps = &self.release.services;
        let mut rollout = Rollout {
            began,
            all_up: began,
            settled: began,
            has_new_task: false,
            is_complete: steps.iter().all(|it| !it.is_open()),
            is_in_doubt: steps.iter().any(|it| it.requests_fail),
        };
        let mut has_service_down = false;
        for step in steps.iter().filter(|it| it.has_acted()) {
            let Some((first, last)) = starts(self.state, step) else {
                has_service_down = true;
                continue;
            };
            rollout.all_up = rollout.all_up.max(first);
            rollout.settled = rollout.settled.max(last);
            rollout.has_new_task |= !step.runs_once() && first > step.since;
        }
        if has_service_down {
            (rollout.all_up, rollout.settled) = (self.traffic.at, self.traffic.at);
        }
        Some(rollout)
    }

    fn of_site(&self, rollout: &Rollout, site: &Site<'_>) -> Option<Finding> {
        let step = site.step;
        let Comparison { state, release, traffic, .. } = *self;
        let Rollout { began, all_up, settled, .. } = *rollout;
        let baseline =
            step.baseline.as_ref().map_or_else(|| Cow::Owned(self.baseline(step)), Cow::Borrowed);
        let is_current = |it: &&Sample| {
            !step.has_acted()
                || it
                    .task
                    .is_none_or(|id| state.task(id).is_some_and(|task| task.spec == step.spec.task))
        };
        let errors = |from| {
            error_rate::find(
                &baseline,
                &Vec::from_iter(traffic.since(step, from).filter(is_current)),
            )
        };
        // Errors that an old task causes after a migration do not count: the rest of the update cures them.
        let from = if rollout.is_complete {
            all_up
        } else if release.goes_back() {
            return None;
        } else if step.has_acted() {
            starts(state, step)?.0
        } else if !rollout.is_in_doubt
            && (errors(began).iter().any(|it| it.began < all_up) || !rollout.has_new_task)
        {
            return None;
        } else {
            all_up
        };
        let lasting = state.cluster()?.settings.release_monitor().min(defaults::RELEASE_MONITOR);
        // Each new task may need that long to warm up.
        let newest =
            starts(state, step).filter(|_| step.has_acted()).map_or(settled, |(_, last)| last);
        let has_lasted =
            |it: &Errors<'_>| it.are_certain && it.last.at.since(it.began.max(newest)) >= lasting;
        if let Some(errors) = errors(from.max(all_up)).into_iter().find(has_lasted) {
            return Some(Finding::Failed(describe(step, &errors)));
        }
        let is_fresh = |it: &Errors<'_>| {
            traffic.at.since(it.last.at)
                < if it.last.status == CLIENT_GONE { PROBE_DEADLINE } else { defaults::MONITOR }
        };
        let waited = traffic.at.since(settled);
        // The deadline may have passed while there was no leader.
        let is_undecided = |it: &Errors<'_>| {
            waited < DOUBT_DEADLINE || it.are_certain || traffic.at.since(it.began) < lasting
        };
        if errors(from).iter().any(|it| is_fresh(it) && is_undecided(it)) {
            return Some(Finding::Doubtful);
        }
        let is_answered = |endpoint| {
            !baseline.contains_key(&endpoint)
                || traffic.since(step, settled).any(|it| it.endpoint == endpoint)
        };
        (waited < PROBE_DEADLINE && !self.probed(site).all(is_answered))
            .then_some(Finding::Unproven)
    }
}

fn began(release: &StackRelease) -> Option<Timestamp> {
    release.services.iter().filter(|it| it.has_acted()).map(|it| it.since).min()
}

/// Returns when the first and the last new task of a step began to run; `None` while its service is
/// down for it.
fn starts(state: &State, step: &ReleaseStep) -> Option<(Timestamp, Timestamp)> {
    let mut slots = BTreeMap::new();
    for task in state.tasks_of_service(step.id).filter(|it| it.meta.created_at >= step.since) {
        if task.status.state.is_terminal() {
            // A worker that exits after each batch must not postpone the verdict for ever.
            slots.insert(task.slot, step.since);
        } else if task.is_running() {
            slots.entry(task.slot).or_insert(task.status.at);
        }
    }
    let is_up = !step.is_open()
        || !step.runs_once() && state.tasks_of_service(step.id).any(|it| it.is_running());
    is_up.then(|| {
        (*slots.values().min().unwrap_or(&step.since), *slots.values().max().unwrap_or(&step.since))
    })
}

fn describe(step: &ReleaseStep, errors: &Errors<'_>) -> String {
    let Errors { last, counts, .. } = errors;
    let cure = match (last.status, last.endpoint.is_probe) {
        (502 | 503, _) => {
            "; check the port, and if it only needs time to start, add a health check"
        }
        (..CLIENT_GONE, true) => {
            "; if that is intended, set the label weft.probe to another path, or to off"
        }
        _ => "",
    };
    format!("at {}, {}: {counts}{cure}", step.spec.name, last.describe())
}

/// Says why it is unknown whether the site of a step works, at the end of a release.
pub(super) fn unverified(
    release: &StackRelease,
    step: &ReleaseStep,
    traffic: &Traffic,
) -> Option<String> {
    step.before.as_ref()?;
    let latest: Vec<_> = traffic
        .since(step, began(release)?)
        .filter(|it| it.task.is_some() || it.is_error())
        .rev()
        .take(3)
        .collect();
    let why = match latest.first() {
        _ if latest.iter().any(|it| it.status < 400) => return None,
        Some(last) => last.describe(),
        // The reason has been known since the baseline.
        None if !step.unverified.is_empty() => return Some(step.unverified.clone()),
        None => "no request has reached it".to_owned(),
    };
    Some(format!(
        "it is unknown whether {} works: {why}; the label weft.probe can name a page to check",
        step.spec.name
    ))
}
