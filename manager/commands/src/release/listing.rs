//! Describes releases for clients: what they change and how far they are, but not their specs.

use crate::release::history::History;
use crate::release::verdict::{Observed, Overview, Verdict};
use crate::release::{members, start, step_tasks, verdict};
use std::collections::{BTreeMap, BTreeSet};
use weft_core::releases::{is_good, obstacle};
use weft_core::store::State;
use weft_deploy::progress::waiting_for_start;
use weft_deploy::replica;
use weft_proto::object::{
    Direction, ReleaseKind, ReleaseState, ReleaseStep, StackRelease, StepAction, StepGoal,
    StepState, Steps,
};
use weft_proto::spec::{RestartCondition, ServiceSpec};
use weft_proto::{Name, wire};

/// Describes a release for clients.
pub fn release(
    state: &State,
    history: &History,
    release: &StackRelease,
    seen: &Observed,
) -> wire::ReleaseListing {
    wire::ReleaseListing { changes: changes(release), ..progress(state, history, release, seen) }
}

/// The same without its changes.
pub fn progress(
    state: &State,
    history: &History,
    release: &StackRelease,
    seen: &Observed,
) -> wire::ReleaseListing {
    let is_current = history.current().is_some_and(|current| current.id == release.id);
    let overview = &Overview::of(state, release);
    let is_monitored = |step: &ReleaseStep| {
        step.state == StepState::Ready
            && step.has_acted()
            && verdict::judge_in(overview, step, seen).0 == Verdict::Monitored
    };
    let steps = |steps: &Steps, is_live: bool| {
        let seen = (is_live && is_current).then_some(seen);
        steps.iter().map(|it| step(state, release, overview, it, seen)).collect()
    };
    let source = &release.source;
    let base = state.cluster().map(|cluster| weft_proto::window::release_listing(cluster));
    wire::ReleaseListing {
        number: release.number,
        kind: release.kind.to_string(),
        restores: release.restores,
        state: release.state.to_string(),
        reason: waits_for(state, release).unwrap_or_else(|| release.reason.clone()),
        author: author(&source.author_name).to_owned(),
        at_ms: source.at.as_millis(),
        message: source.message.clone(),
        commit: source.commit.clone(),
        steps: steps(&release.services, release.direction() != Direction::UndoAfterFailure),
        undo: steps(&release.undo, true),
        cannot_return: obstacle(state, release).unwrap_or_default(),
        has_earlier: history.releases.iter().any(|it| it.number < release.number && is_good(it)),
        monitoring: !release.state.has_ended()
            && release.steps().iter().any(|step| step.requests_fail || is_monitored(step)),
        working: is_working(state, release, seen),
        urls: urls(state, release),
        ..base.unwrap_or_default()
    }
}

/// Checks whether a job runs, or a task is starting or held and still has time, in the release that has its turn.
fn is_working(state: &State, release: &StackRelease, seen: &Observed) -> bool {
    let open = state.open_releases(release.stack.as_str());
    let Some(current) = open.first().filter(|_| !release.state.has_ended()) else {
        return false;
    };
    current.steps().iter().filter(|step| step.is_open()).any(|step| {
        let tasks = step_tasks::tasks(state, step.id);
        // A one-shot service works like a job.
        let runs_once =
            step_tasks::is_working(state, step) && tasks.iter().any(|it| it.is_running());
        runs_once && !tasks.iter().any(|it| it.has_failed() && it.status.at > step.since)
            || step_tasks::held(state, step).is_some()
            || replica::is_working(&tasks, step.since, seen.now)
    })
}

/// Shortens an identity of the audit log to the name that people know.
fn author(identity: &str) -> &str {
    match identity {
        "local/uid/0" => "root",
        // The holder of a session follows after a space, and may be any text.
        identity => identity
            .split_once("user/")
            .filter(|(before, _)| !before.contains(' '))
            .map_or(identity, |(_, name)| name),
    }
}

fn waits_for(state: &State, release: &StackRelease) -> Option<String> {
    let open = state.open_releases(release.stack.as_str());
    let first =
        open.first().filter(|it| release.state == ReleaseState::Waiting && it.id != release.id)?;
    let job = first.steps().iter().find(|step| step_tasks::is_working(state, step));
    // Nobody should be led to cut a migration short.
    let more = match job {
        Some(step) => format!(", in which {} is running", step.spec.name),
        None => format!("; \"weft stack cancel {} {}\" ends that one", first.stack, first.number),
    };
    Some(format!("waiting for release {} by {}{more}", first.number, first.source.author_name))
}

fn step(
    state: &State,
    release: &StackRelease,
    overview: &Overview<'_>,
    step: &ReleaseStep,
    seen: Option<&Observed>,
) -> wire::StepListing {
    let image = step.content().and_then(|spec| spec.task.image.as_ref()).map(|image| {
        match image.digest.as_ref().filter(|_| image.reference.digest().is_none()) {
            Some(digest) => format!("{}@{digest}", image.reference),
            None => image.reference.to_string(),
        }
    });
    let mut listing = wire::StepListing {
        service: step.spec.name.to_string(),
        state: step.state.to_string(),
        action: step.action.to_string(),
        error: step.error.clone(),
        failed_task_id: step.failed_task.map(|id| id.to_string()).unwrap_or_default(),
        image: image.unwrap_or_default(),
        ..wire::StepListing::default()
    };
    listing.warnings.extend(Some(step.unverified.clone()).filter(|it| !it.is_empty()));
    if step.has_acted() && is_newest(state, release) {
        listing.warnings.extend(crate::volume::data_warnings::file_conflicts(state, release, step));
    }
    let Some(seen) = seen else { return listing };
    if step.state == StepState::Applied || step.state == StepState::Ready && step.has_acted() {
        let (verdict, progress) = verdict::judge_in(overview, step, seen);
        if verdict == Verdict::Works && !step.has_acted() {
            listing
                .warnings
                .extend(progress.warnings.into_iter().filter(|_| !progress.excused.is_empty()));
            return listing;
        }
        let watch = if step.requests_fail {
            "; requests fail, waiting for that to pass"
        } else if verdict == Verdict::Monitored {
            "; monitoring"
        } else {
            ""
        };
        listing.progress = progress.line() + watch;
        listing.done = u32::try_from(progress.done.len()).unwrap_or(u32::MAX);
        listing.total = u32::try_from(progress.total).unwrap_or(u32::MAX);
        listing.warnings.extend(progress.warnings);
        let bypass = state
            .service(step.id)
            .and_then(|it| weft_core::volumes::bypasses(state, it).pop_first());
        listing.warnings.extend(bypass.map(|it| it.text));
        let has_new_tasks = step.before.as_ref().is_some_and(|old| old.task != step.spec.task);
        if release.state == ReleaseState::Canary
            && has_new_tasks
            && !progress.is_job
            && progress.outdated == 0
        {
            listing.warnings.push(format!(
                "{} has too few replicas for a canary: all of its tasks are new",
                step.spec.name
            ));
        }
        let may_be_one_shot = step.spec.task.restart.condition == RestartCondition::None
            && !step.spec.mode.is_job()
            && state.service(step.id).is_some_and(|service| !start::takes_requests(state, service));
        if verdict == Verdict::Works
            && may_be_one_shot
            && step_tasks::live_tasks(state, step.id) > 0
        {
            listing.warnings.push(format!(
                "{} is still running: if it is meant to complete, give it deploy.mode: replicated-job, \
                 so that releases wait for its exit code",
                step.spec.name
            ));
        }
    } else if step.state == StepState::Pending && step_tasks::is_working(state, step) {
        listing.progress = "waiting for its earlier run to finish".to_owned();
    } else if step.state == StepState::Pending
        && let Some(held) = step_tasks::held(state, step)
    {
        listing.progress = waiting_for_start(held);
    }
    listing
}

/// Returns the addresses of the routes that name hosts.
fn urls(state: &State, release: &StackRelease) -> Vec<String> {
    let routes = release.services.iter().filter_map(|step| state.service_routes(step.id));
    let ports = state.cluster().map(|it| (it.settings.http.port, it.settings.http.tls_port));
    let urls: BTreeSet<String> = routes
        .flat_map(|routes| &routes.read().routes)
        .filter_map(|route| route.url(ports?))
        .collect();
    urls.into_iter().collect()
}

/// Lists what a release changes; nothing before it has started.
pub fn changes(release: &StackRelease) -> Vec<wire::ServiceDifference> {
    let change = |step: &ReleaseStep| {
        let spec = match (step.content(), &step.before) {
            (Some(spec), Some(before)) if release.kind != ReleaseKind::Deploy => {
                Some(members::scaled_like(spec, before))
            }
            (spec, _) => spec.cloned(),
        };
        let changed = difference(step.before.as_ref(), spec.as_ref());
        let switched = matches!(step.action, StepAction::Stop | StepAction::Start).then(|| {
            wire::ServiceDifference {
                service: step.spec.name.to_string(),
                action: step.action.to_string(),
                keys: Vec::new(),
            }
        });
        changed.filter(|_| step.goal != StepGoal::Stop).or(switched)
    };
    release.services.iter().filter(|_| release.started).filter_map(change).collect()
}

/// Compares two sets of services.
pub fn differences(from: &[&ServiceSpec], to: &[&ServiceSpec]) -> Vec<wire::ServiceDifference> {
    let mut pairs: BTreeMap<&Name, [Option<&ServiceSpec>; 2]> = BTreeMap::new();
    for (side, specs) in [from, to].into_iter().enumerate() {
        for spec in specs {
            pairs.entry(&spec.name).or_default()[side] = Some(spec);
        }
    }
    pairs.into_values().filter_map(|[from, to]| difference(from, to)).collect()
}

fn difference(
    from: Option<&ServiceSpec>,
    to: Option<&ServiceSpec>,
) -> Option<wire::ServiceDifference> {
    let (action, keys) = match (from, to) {
        (Some(from), Some(to)) => {
            let to = Some(members::restarted_like(to, from)).filter(|to| to != from)?;
            (StepAction::Update, weft_deploy::changes_with_versions(from, &to))
        }
        (None, _) => (StepAction::Create, Vec::new()),
        (_, None) => (StepAction::Remove, Vec::new()),
    };
    Some(wire::ServiceDifference {
        service: from.or(to)?.name.to_string(),
        action: action.to_string(),
        keys,
    })
}

/// Checks that no later release has started tasks.
fn is_newest(state: &State, release: &StackRelease) -> bool {
    let all = state.releases_of(release.stack.as_str());
    all.iter().all(|other| other.number <= release.number || !other.started)
}
