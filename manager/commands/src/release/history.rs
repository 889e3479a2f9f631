//! Keeps the history of a stack: adds the changes that were made outside of releases, and drops old
//! releases.

use crate::idempotency;
use crate::release::verdict::{Observed, Overview, Verdict};
use crate::release::{members, start, verdict};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use weft_core::releases::is_good;
use weft_core::store::{State, max_release_bytes};
use weft_proto::command::Change;
use weft_proto::object::{
    Meta, ReleaseKind, ReleaseSource, ReleaseState, ReleaseStep, Service, StackRelease, StepGoal,
    StepState, Steps,
};
use weft_proto::spec::ServiceSpec;
use weft_proto::time::Timestamp;
use weft_proto::{Name, ReleaseId};

/// Changes to single services count as one if they are no further apart, as those of `docker stack
/// deploy` are.
const QUIET: Duration = Duration::from_secs(3);
/// How long a release that has not succeeded stays in any case, so that its command learns why.
const OUTCOME_KEPT: Duration = Duration::from_secs(30);

/// The releases of a stack, oldest first.
#[derive(Debug)]
pub struct History {
    pub(super) stack: Name,
    /// The last one may be a manual change that is not stored yet, with version 0.
    pub releases: Vec<Arc<StackRelease>>,
    /// Maximum size of a release that can be stored, in bytes.
    pub(super) max_bytes: usize,
}

impl History {
    /// Reads the history of a stack.
    pub fn of(state: &State, stack: &Name, now: Timestamp) -> History {
        History::with_services(state, stack, &members::of_stack(state, stack), now)
    }

    fn with_services(
        state: &State,
        stack: &Name,
        services: &[&Service],
        now: Timestamp,
    ) -> History {
        let releases = state.releases_of(stack.as_str()).into_iter().cloned().collect();
        let mut history =
            History { stack: stack.clone(), releases, max_bytes: max_release_bytes(state) };
        let manual = history.manual_change(state, services, now);
        history.releases.extend(manual.map(Arc::new));
        history
    }

    pub(super) fn get(&self, number: u64) -> Option<&Arc<StackRelease>> {
        self.releases.iter().find(|release| release.number == number)
    }

    /// Returns the last release whose turn has come.
    pub fn current(&self) -> Option<&Arc<StackRelease>> {
        self.releases.iter().rfind(|release| release.started)
    }

    /// Returns a waiting release with the next number.
    pub(super) fn next(&self, kind: ReleaseKind, source: ReleaseSource) -> StackRelease {
        let number = self.releases.last().map_or(1, |last| last.number + 1);
        let bits = idempotency::bits("release", self.stack.as_str(), &number.to_string());
        StackRelease {
            meta: Meta::default(),
            id: ReleaseId::from_entropy(bits),
            stack: self.stack.clone(),
            number,
            kind,
            restores: None,
            source,
            state: ReleaseState::Waiting,
            closing: None,
            reason: String::new(),
            started: false,
            canary: None,
            prune: false,
            force: false,
            unselected: BTreeSet::new(),
            services: Steps::default(),
            undo: Steps::default(),
        }
    }

    /// Returns the change that stores the manual change. Nothing will watch it from then on.
    pub(super) fn record(&self) -> Option<Change> {
        let manual = self.releases.last().filter(|it| it.meta.version == 0);
        let manual = manual.filter(|it| start::final_size(it) <= self.max_bytes)?;
        let state = if manual.state.has_ended() { manual.state } else { ReleaseState::Superseded };
        Some(Change::create(StackRelease { state, ..StackRelease::clone(manual) }))
    }

    /// Describes the services as a release, if they are not as the last one has left them.
    fn manual_change(
        &self,
        state: &State,
        services: &[&Service],
        now: Timestamp,
    ) -> Option<StackRelease> {
        if services.is_empty() || self.releases.iter().any(|it| !it.state.has_ended()) {
            return None;
        }
        let last = self.current();
        let earlier = |name: &Name| last?.step(name);
        let is_changed = |service: &&&Service| {
            !earlier(&service.spec.name).is_some_and(|step| may_have_left(step, service))
        };
        let changed: Vec<&Service> = services.iter().filter(is_changed).copied().collect();
        let removed: Vec<ReleaseStep> = last
            .iter()
            .flat_map(|last| &last.services)
            .filter(|step| members::named(state, &self.stack, &step.spec.name).is_none())
            .filter_map(|step| {
                let before = left_by(earlier(&step.spec.name)?)?;
                Some(ReleaseStep::new(StepGoal::Remove, step.id, before.clone()))
            })
            .collect();
        if changed.is_empty() && removed.is_empty() {
            return None;
        }
        let mut source = source(state, &changed, now);
        if changed.is_empty() {
            source.author_name = remover(state, &removed).unwrap_or_default();
        }
        let mut release = start::started(state, &self.next(ReleaseKind::Manual, source));
        let seen = Observed { now, ..Observed::default() };
        let present = std::mem::take(&mut release.services);
        let mut steps = Vec::from_iter(present.iter().cloned().chain(removed));
        let changed: BTreeSet<_> = changed.iter().map(|service| service.id).collect();
        let last_has_failed = last.is_some_and(|it| !is_good(it));
        let overview = &Overview::of(state, &release);
        for step in &mut steps {
            let earlier = earlier(&step.spec.name);
            step.before = earlier.and_then(left_by).cloned();
            if let Some(before) = &mut step.before {
                members::add_kept_labels(before, &step.spec);
            }

            step.state = StepState::Ready;
            let is_changed = changed.contains(&step.id);
            // Only a release looks at requests, so only a release can show that they work again.
            step.requests_fail = step.goal != StepGoal::Remove
                && earlier.is_some_and(|it| it.requests_fail && it.state == StepState::Failed)
                && !self.has_worked(&step.spec);
            step.unproven_before |= step.requests_fail;
            if step.requests_fail || step.unproven_before && !is_changed && last_has_failed {
                fail(step, "it has failed in an earlier release, and was not deployed since");
            } else if is_changed {
                assess(state, overview, step, &seen);
            }
        }
        let has = |state| steps.iter().any(|step| step.state == state);
        release.state = match (has(StepState::Failed), has(StepState::Applied)) {
            (true, _) => ReleaseState::Paused,
            (false, true) => ReleaseState::Running,
            (false, false) => ReleaseState::Succeeded,
        };
        Some(StackRelease { services: Steps::from_iter(steps), ..release })
    }

    fn has_worked(&self, spec: &ServiceSpec) -> bool {
        self.releases
            .iter()
            .filter(|it| {
                it.step(&spec.name).is_some_and(|it| members::same_content(&it.spec, spec))
            })
            .any(|it| is_good(it))
    }

    /// Returns the releases that are no longer kept.
    fn expired(&self, keep: usize, now: Timestamp) -> impl Iterator<Item = &Arc<StackRelease>> {
        let stored = || self.releases.iter().rev().filter(|it| it.meta.version != 0);
        let newest = |count, which: fn(&StackRelease) -> bool| {
            stored().filter(move |it| which(it)).take(count)
        };
        // The last good one is usually the current one, which a rollback leaves.
        let kept: BTreeSet<u64> = newest(keep, |_| true)
            .chain(newest(keep, |it| it.started))
            .chain(newest(keep.min(2), is_good))
            .map(|release| release.number)
            .collect();
        stored().filter(move |it| {
            let is_read =
                it.state == ReleaseState::Succeeded || now.since(it.meta.updated_at) > OUTCOME_KEPT;
            // The start of a release must tell what those ahead have done from other changes.
            let is_needed = || {
                let mut waiting = stored().filter(|next| next.state == ReleaseState::Waiting);
                // A failure goes back to what a replaced release has found.
                let is_replaced = it.started && it.state == ReleaseState::Superseded;
                waiting.any(|next| was_ahead(it, next))
                    || is_replaced && stored().any(|later| !later.state.has_ended())
            };
            it.state.has_ended() && is_read && !kept.contains(&it.number) && !is_needed()
        })
    }
}

/// Checks whether a release may have taken steps since a `waiting` one was stored.
pub(super) fn was_ahead(release: &StackRelease, waiting: &StackRelease) -> bool {
    // The version moves on when a secret is replaced, and the clock may be set back, so either will do.
    release.started
        && (release.meta.version > waiting.meta.version
            || release.meta.updated_at >= waiting.meta.created_at)
}

/// Gives the step of a manual change the state that its service has now.
fn assess(state: &State, overview: &Overview<'_>, step: &mut ReleaseStep, seen: &Observed) {
    let update = state
        .service(step.id)
        .filter(|it| weft_deploy::plan::is_paused(it))
        .and_then(|it| it.update.as_ref());
    step.since = seen.now;
    match (update, verdict::judge_in(overview, step, seen).0) {
        (Some(update), _) => fail(step, &format!("the update is paused: {}", update.message)),
        (None, Verdict::Failed { error, .. }) => fail(step, &error),
        (None, Verdict::Works) => {}
        (None, Verdict::Converging | Verdict::Stalled | Verdict::Monitored) => {
            step.state = StepState::Applied
        }
    }
}

/// Records why a step has failed.
pub(super) fn fail(step: &mut ReleaseStep, error: &str) {
    let fitting = error.char_indices().take_while(|(at, c)| at + c.len_utf8() <= start::MAX_ERROR);
    step.error = fitting.map(|(_, c)| c).collect();
    step.state = StepState::Failed;
}

/// Returns the spec that a step has left its service with.
fn left_by(step: &ReleaseStep) -> Option<&ServiceSpec> {
    let is_taken = step.since != Timestamp::default() || step.state == StepState::Ready;
    if is_taken { step.content() } else { step.before.as_ref() }
}

fn may_have_left(step: &ReleaseStep, service: &Service) -> bool {
    // The service's own failure action may have rolled it back.
    let before =
        step.before.as_ref().filter(|_| step.state == StepState::Failed && step.has_acted());
    left_by(step).into_iter().chain(before).any(|spec| members::same_content(spec, &service.spec))
}

/// Finds the last of the changes in the audit log.
fn source(state: &State, changed: &[&Service], now: Timestamp) -> ReleaseSource {
    let revision = changed.iter().map(|it| it.spec_version.unwrap_or(it.meta.version)).max();
    let record = state.audit().find(|record| Some(record.revision) == revision);
    let updated = changed.iter().map(|service| service.meta.updated_at).max();
    ReleaseSource {
        author_name: record.map(|it| it.actor.identity.clone()).unwrap_or_default(),
        at: record.map(|it| it.at).or(updated).unwrap_or(now.before(QUIET)),
        ..ReleaseSource::default()
    }
}

/// Returns who has made the last of these removals.
fn remover(state: &State, removed: &[ReleaseStep]) -> Option<String> {
    let is_removed = |id| removed.iter().any(|step| step.id == id);
    let removals = state.audit().filter(|record| record.removed_service.is_some_and(is_removed));
    removals.max_by_key(|record| record.revision).map(|record| record.actor.identity.clone())
}

/// Returns one transaction for each stack whose history needs it, and whether another may become due
/// by time alone.
pub fn maintain(state: &State, now: Timestamp) -> (Vec<Vec<Change>>, bool) {
    let Some(settings) = state.cluster().map(|cluster| &cluster.settings) else {
        return (Vec::new(), false);
    };
    let mut stacks = members::by_stack(state);
    for release in state.releases() {
        stacks.entry(release.stack.as_str()).or_default();
    }
    let mut transactions = Vec::new();
    let mut waits = false;
    for (stack, services) in stacks {
        let Ok(stack) = stack.parse() else { continue };
        let history = History::with_services(state, &stack, &services, now);
        let is_removed = services.is_empty() && state.open_releases(stack.as_str()).is_empty();
        let keep = if is_removed { 0 } else { settings.release_history() as usize };
        let mut changes: Vec<Change> =
            history.expired(keep, now).map(|it| Change::remove(StackRelease::clone(it))).collect();
        waits |= history.expired(keep, now.after(2 * OUTCOME_KEPT)).next().is_some();
        if let Some(manual) = history.releases.last().filter(|last| last.meta.version == 0) {
            let is_settled = manual.state.has_ended() && now.since(manual.source.at) >= QUIET;
            changes.extend(history.record().filter(|_| is_settled));
            waits |= !is_settled;
        }
        transactions.extend((!changes.is_empty()).then_some(changes));
    }
    (transactions, waits)
}
