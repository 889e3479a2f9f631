//! Admits a release as a whole, and puts it into the queue of its stack.

use crate::error::ApiError;
use crate::error_kind::ErrorKind;
use crate::http_routes::{open_ports, proxy_labels};
use crate::image::registry_login;
use crate::release::error::ReleaseError;
use crate::release::history::History;
use crate::release::step::Writer;
use crate::release::step_order::take_steps;
use crate::release::verdict::{Observed, Verdict};
use crate::release::{conclusion, meanwhile, members, start, verdict};
use crate::secret_or_config::SecretOrConfigError;
use crate::service;
use crate::service::{file_refs, replica_volumes, warnings};
use crate::volume::{data_warnings, earlier_data};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use weft_core::secret_or_config::{set_versions, version_of};
use weft_core::store::State;
use weft_core::transaction::Decision;
use weft_proto::command::Change;
use weft_proto::convert::ConvertError;
use weft_proto::object::{
    Data, ReleaseKind, ReleaseSource, ReleaseState, ReleaseStep, Service, StackRelease,
    StepDependency, StepGoal,
};
use weft_proto::{ServiceId, wire};

/// Maximum number of open releases of a stack. Only those of different services queue up.
const MAX_OPEN: usize = 20;

/// Returns the waiting release that a request describes.
pub(super) fn read(
    state: &State,
    writer: Writer<'_>,
    history: &History,
    request: &wire::SubmitReleaseRequest,
    source: ReleaseSource,
) -> Result<StackRelease, ApiError> {
    let mut release = history.next(ReleaseKind::Deploy, source);
    if request.canary == Some(0) {
        return Err(ConvertError::at("canary", "is 0: expected at least one task").into());
    }
    release.canary = request.canary;
    release.prune = request.prune;
    release.force = request.force;
    // No service can have a name that cannot be read.
    release.unselected = request.unselected.iter().filter_map(|name| name.parse().ok()).collect();
    let mut earlier = BTreeSet::new();
    for sent in &request.services {
        let mut step = read_step(state, writer, history, sent)?;
        // So the steps cannot wait for each other.
        step.after.retain(|dependency| earlier.contains(&dependency.service));
        if !earlier.insert(step.spec.name.clone()) {
            return Err(
                ConvertError::at("services", format!("has {} twice", step.spec.name)).into()
            );
        }
        release.services.push(step);
    }
    if !request.knows_kept_labels {
        check_kept_labels(state, &release)?;
    }
    Ok(release)
}

fn check_kept_labels(state: &State, release: &StackRelease) -> Result<(), ApiError> {
    let cluster = crate::cluster::get(state)?;
    for step in &release.services {
        let sent = members::with_current_labels(state, &release.stack, step);
        let old = members::named(state, &release.stack, &sent.name).map(|old| &old.spec);
        let owner = sent.task.options.network_owner.as_ref();
        let routed = owner.and_then(|owner| release.step(&owner.service)).unwrap_or(step);
        weft_proto::window::check_deployed(&cluster, &sent, old, &routed.spec)?;
    }
    Ok(())
}

fn read_step(
    state: &State,
    writer: Writer<'_>,
    history: &History,
    sent: &wire::SubmittedService,
) -> Result<ReleaseStep, ApiError> {
    let stack = &history.stack;
    let cluster = crate::cluster::get(state)?;
    let spec = sent.spec.as_ref().ok_or(ApiError::Incomplete("service spec"))?;
    let old = spec.name.parse().ok().and_then(|name| members::named(state, stack, &name));
    if let Some((old, seen)) = old.zip(sent.seen_version) {
        meanwhile::check_seen(history, old, seen)?;
    }
    let held = old.map(|old| &*old.spec.task);
    let spec =
        service::read(state, writer.scope, spec, held).map_err(|it| refused(&spec.name, it))?;
    if !members::is_member(&spec, stack.as_str()) {
        return Err(
            ReleaseError::ForeignService { stack: stack.clone(), service: spec.name }.into()
        );
    }
    let id = old.map_or_else(|| ServiceId::from_entropy((writer.new_id)()), |old| old.id);
    let named = sent.spec.iter().flat_map(|spec| &spec.task).flat_map(|task| &task.files);
    // Until the upgrade is finalized, they get the versions that are in use now.
    let keeps_versions = named
        .zip(&spec.task.files)
        .filter(|(named, _)| named.version == 0 && state.is_finalized())
        .map(|(_, file)| file.secret_or_config)
        .collect();
    let monitor = sent.monitor_ms.map(Duration::from_millis);
    let mut step = ReleaseStep {
        after: sent
            .after
            .iter()
            .cloned()
            .map(StepDependency::try_from)
            .collect::<Result<_, _>>()?,
        awaited: sent.awaited,
        keeps_digest: sent.keeps_digest,
        keeps_replicas: sent.keeps_replicas,
        keeps_network_order: !sent.orders_networks && spec.task.networks.len() > 1,
        keeps_versions,
        rolls_back: !sent.stays_on_failure,
        monitor: monitor.unwrap_or(cluster.settings.release_monitor()),
        ..ReleaseStep::new(StepGoal::Deploy, id, spec)
    };
    if let Some(old) = old {
        meanwhile::catch_up(&mut step, &old.spec);
    } else if step.keeps_network_order {
        service::own_networks_first(state, &mut step.spec);
    }
    // Until the upgrade is finalized, it has the number of now, and fails if that changes.
    step.keeps_replicas &= state.is_finalized();
    step.keeps_network_order &= state.is_finalized();
    Ok(step)
}

fn refused(service: &str, error: ApiError) -> ApiError {
    let kind = match error.downcast_ref() {
        // A concurrent deployment has replaced it, so the client writes it again.
        Some(SecretOrConfigError::VersionGone { .. }) => ErrorKind::Aborted,
        _ => error.kind(),
    };
    ReleaseError::Refused {
        service: service.to_owned(),
        refusal: kind.with(error.message_for_stack_file()),
    }
    .into()
}

/// What a release would do if its turn came now.
pub(super) struct DryRun {
    /// With all steps taken.
    pub(super) taken: StackRelease,
    pub(super) after: State,
    pub(super) warnings: Vec<String>,
}

/// Takes all steps on a copy of the state, and gives `release` the specs as they were admitted.
pub(super) fn dry_run(
    state: &State,
    writer: Writer<'_>,
    release: &mut StackRelease,
) -> Result<DryRun, ApiError> {
    let mut taken = start::started(state, release);
    if !start::fits(state, &taken) {
        return Err(ReleaseError::TooLarge(taken.stack).into());
    }
    let mut after = state.scratch();
    let refusals = take_steps(Vec::from_iter(0..taken.services.len()), |&at| {
        let written = writer.take(&after, &taken, &taken.services[at])?;
        after = writer.apply(&after, &written.changes)?;
        taken.services.set(at, written.outcome);
        Ok(())
    });
    if let Some((at, error)) = refusals.into_iter().next() {
        return Err(refused(taken.services[at].spec.name.as_str(), error));
    }
    release.services.update_all(|step| {
        if let Some(admitted) = taken.step(&step.spec.name) {
            let requested = std::mem::replace(&mut step.spec, admitted.spec.clone());
            // Otherwise a label that it is to remove would count as omitted, and stay.
            members::add_kept_labels(&mut step.spec, &requested);
            // The version with the same data may no longer be in use when its turn comes.
            set_versions(&mut step.spec, |file| version_of(&requested.task, file.secret_or_config));
        }
    });
    let written = taken.services.iter().filter(|it| it.has_acted() && it.goal == StepGoal::Deploy);
    let written: Vec<&Service> = written.filter_map(|it| Some(&**after.service(it.id)?)).collect();
    // Only now, since a later step may keep the replicas of an earlier one together, or take over its
    // former volume.
    for service in written.iter().filter(|_| !release.goes_back()) {
        let refuse = |error| refused(service.spec.name.as_str(), error);
        replica_volumes::check(state, &after, service).map_err(refuse)?;
        proxy_labels::check(state, &after, writer.scope, service).map_err(refuse)?;
        if !release.force {
            earlier_data::check(state, &after, writer.scope, service).map_err(refuse)?;
            open_ports::check(state, &after, service).map_err(refuse)?;
        }
    }
    let mut warnings = warnings::release_warnings(state, &after, writer.scope, &written);
    warnings.extend(data_warnings::outdated_jobs(state, &after, &taken));
    Ok(DryRun { taken, after, warnings })
}

/// Stores the registry logins that came with the services of a release, in their order.
pub(super) fn store_logins(
    state: &State,
    writer: Writer<'_>,
    release: &StackRelease,
    dry_run: &DryRun,
    logins: &[Option<Data>],
) -> Result<Vec<Change>, ApiError> {
    let mut changes = Vec::new();
    for (step, login) in release.services.iter().zip(logins) {
        if let Some(service) = members::named(&dry_run.after, &release.stack, &step.spec.name) {
            let written = Decision { changes, outcome: Service { id: step.id, ..service.clone() } };
            changes = registry_login::with_login(
                state,
                writer.scope,
                written,
                None,
                login.as_ref(),
                writer.new_id,
            )?
            .changes;
        }
    }
    Ok(changes)
}

/// Refuses a release that would replace what a later command has deployed since `newest_seen`: the
/// pipeline of an older commit may take longer to build.
pub(super) fn check_not_overtaken(
    state: &State,
    history: &History,
    release: &StackRelease,
    newest_seen: u64,
) -> Result<(), ReleaseError> {
    let conflicts = |step: &ReleaseStep| {
        let own = release.step(&step.spec.name).filter(|_| step.goal == StepGoal::Deploy);
        own.is_some_and(|own| {
            let theirs = members::with_current_labels(state, &release.stack, step);
            !members::same_content(&own.spec, &theirs)
        })
    };
    let later = history.releases.iter().rfind(|it| {
        it.number > newest_seen
            && it.source.at > release.source.at
            && !matches!(it.state, ReleaseState::RolledBack | ReleaseState::Cancelled)
            && it.services.iter().any(conflicts)
    });
    later.map_or(Ok(()), |it| {
        Err(ReleaseError::Overtaken { number: it.number, author: it.source.author_name.clone() })
    })
}

/// Stores a release. The outcome is the number of the one to watch; 0 if there is nothing to do.
pub(super) fn enqueue(
    state: &State,
    history: &History,
    mut release: StackRelease,
    dry_run: &DryRun,
    seen: &Observed,
) -> Result<Decision<u64>, ReleaseError> {
    let open = state.open_releases(release.stack.as_str());
    let overview = verdict::Overview::of(state, &dry_run.taken);
    let is_done = |step: &ReleaseStep| {
        let works = || verdict::judge_in(&overview, step, seen).0 == Verdict::Works;
        step.goal == StepGoal::Leave || !step.has_acted() && works()
    };
    // After a failure, the history should show that the stack is well again.
    let is_settled = history.current().is_some_and(|current| {
        current.meta.version == 0
            || matches!(current.state, ReleaseState::Succeeded | ReleaseState::RolledBack)
    });
    if open.is_empty() && is_settled && dry_run.taken.services.iter().all(is_done) {
        return Ok(Decision { changes: Vec::new(), outcome: 0 });
    }
    if let Some(same) = open.last().filter(|last| is_repeated_by(state, last, &release)) {
        return Ok(Decision { changes: Vec::new(), outcome: same.number });
    }
    let mut changes = Vec::new();
    for waiting in open.iter().filter(|it| !it.started && covers(&release, it)) {
        let mut waiting = StackRelease {
            reason: conclusion::superseded_by(&release),
            ..StackRelease::clone(waiting)
        };
        conclusion::ended(&mut waiting, ReleaseState::Superseded);
        changes.push(Change::update(waiting));
    }
    if open.len() - changes.len() >= MAX_OPEN {
        return Err(ReleaseError::TooManyWaiting(release.stack));
    }
    let number = release.number;
    meanwhile::record(state, &mut release);
    changes.extend(guards(state, &release));
    changes.extend(history.record());
    changes.push(Change::create(release));
    Ok(Decision { changes, outcome: number })
}

/// Guards the transaction: the secrets and configs must still have the versions that a release names.
fn guards(state: &State, release: &StackRelease) -> Vec<Change> {
    let mut guards = BTreeMap::new();
    for (_, spec) in release.specs() {
        let ids = spec.task.files.iter().map(|file| file.secret_or_config);
        guards.extend(ids.zip(file_refs::guards(state, spec)));
    }
    guards.into_values().collect()
}

/// Checks whether nothing would remain of `older` after `newer`.
fn covers(newer: &StackRelease, older: &StackRelease) -> bool {
    newer.goes_back()
        || older.services.iter().all(|step| {
            let name = &step.spec.name;
            newer.step(name).is_some() || newer.prune && !newer.unselected.contains(name)
        })
}

/// Checks whether a command asks for what is already on its way, as a retried pipeline does.
fn is_repeated_by(state: &State, open: &StackRelease, new: &StackRelease) -> bool {
    let is_same = |step: &ReleaseStep| {
        open.step(&step.spec.name).is_some_and(|it| {
            let spec = members::with_current_labels(state, &open.stack, it);
            it.goal == step.goal
                && it.keeps_replicas == step.keeps_replicas
                && it.keeps_network_order == step.keeps_network_order
                && it.keeps_versions == step.keeps_versions
                && members::restarted_like(&step.spec, &spec) == spec
        })
    };
    (open.kind, open.restores, open.canary, open.prune, open.force)
        == (new.kind, new.restores, new.canary, new.prune, new.force)
        && open.closing.is_none()
        && open.services.iter().all(|step| step.error.is_empty())
        && new.services.iter().all(is_same)
}
