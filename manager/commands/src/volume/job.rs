//! Turns users' requests into volume jobs, and shows them what they may see of those. Pure.

use crate::error::ApiError;
use crate::volume::{data_warnings, removed};
use crate::{lookup, node};
use std::sync::Arc;
use std::time::Duration;
use weft_core::caller::Scope;
use weft_core::store::State;
use weft_core::transaction::Decision;
use weft_core::volume_jobs::{History, JobError, Planner, Replacement, Settings};
use weft_core::{admission, volume_jobs, volumes};
use weft_proto::command::Change;
use weft_proto::object::{JobKind, JobPhase, SpareCopy, VolumeJob};
use weft_proto::reason::RESTIC_OUTPUT;
use weft_proto::spec::{STACK_LABEL, VolumeSpec, is_volume_name};
use weft_proto::time::Timestamp;
use weft_proto::{NodeId, wire};

/// Checks whether the caller may see something of a stack, or of none.
pub(crate) fn sees(scope: &Scope, stack: Option<&String>) -> bool {
    scope.only().is_none_or(|own| stack.is_some_and(|stack| stack == own.as_str()))
}

/// Cuts from an error what only admins may read.
pub(crate) fn redacted(scope: &Scope, error: &str) -> String {
    match error.split_once(RESTIC_OUTPUT).filter(|_| !scope.is_admin()) {
        Some((start, _)) => format!("{start}restic failed; an admin can see why"),
        None => error.to_owned(),
    }
}

/// Plans the job that a user asks for. `this` is the manager's node.
pub fn start(
    planner: Planner<'_>,
    scope: &Scope,
    this: NodeId,
    request: &wire::StartVolumeJobRequest,
) -> Result<Decision<VolumeJob>, ApiError> {
    let state = planner.state;
    if let Some(job) = state.volume_job(planner.id) {
        return Ok(Decision { changes: Vec::new(), outcome: VolumeJob::clone(job) });
    }
    let Decision { mut changes, outcome: mut job } = if removed::is_meant(state, scope, request) {
        removed::restore(planner, scope, this, request)?
    } else {
        Decision { changes: Vec::new(), outcome: plan(planner, scope, this, request)? }
    };
    if let Some(stack) = scope.only() {
        let is_foreign =
            |name| state.volume_named(name).is_some_and(|it| !scope.has(&it.spec.labels));
        if job.names().any(is_foreign) {
            let text = "its tasks also use a volume outside of your stack: ask an operator";
            return Err(JobError::Refused(text.to_owned()).into());
        }
        job.stack = Some(stack.to_string());
    }
    for volume in &job.volumes {
        admission::check_volume_access(state, scope, &volume.origin)?;
    }
    let is_new = |name: &&str| job.kind.switches() && state.volume_named(name).is_none();
    for name in job.names().filter(is_new) {
        let labels =
            job.stack.iter().map(|stack| (STACK_LABEL.to_owned(), stack.clone())).collect();
        let spec = VolumeSpec { name: name.to_owned(), labels, ..VolumeSpec::default() };
        admission::check_volume(state, scope, &spec)?;
    }
    job.dry_run |= request.dry_run;
    if request.dry_run && job.kind == JobKind::Restore {
        volume_jobs::choose_known_backups(state, &mut job)?;
    }
    if request.max_downtime_ms != 0 && job.kind == JobKind::Move {
        job.limit = Some(Duration::from_millis(request.max_downtime_ms));
    }
    // A restore by hand takes the place of one that tasks wait for, but of no other volume's.
    let names: Vec<&str> = job.names().collect();
    for other in state.open_jobs().filter(|other| other.is_active() && other.required) {
        if other.names().any(|name| job.has(name)) {
            changes.extend(volume_jobs::release(state, other, &names, planner.now)?);
        }
    }
    changes.push(Change::create(job.clone()));
    // Only the nodes can tell what a move would take.
    if request.dry_run && job.kind != JobKind::Move {
        changes.clear();
    }
    Ok(Decision { changes, outcome: job })
}

fn plan(
    planner: Planner<'_>,
    scope: &Scope,
    this: NodeId,
    request: &wire::StartVolumeJobRequest,
) -> Result<VolumeJob, ApiError> {
    let state = planner.state;
    let given = |text: &str| Some(text.to_owned()).filter(|text| !text.is_empty());
    let find = |text| given(text).map(|text| node::find(state, &text, this).map(|node| node.id));
    let (node, from) = (find(&request.node).transpose()?, find(&request.from_node).transpose()?);
    let target = given(&request.target);
    let new_name = new_name(request)?;
    let names = request.volumes.iter().map(|name| resolve(state, scope, name));
    let names = names.collect::<Result<Vec<_>, _>>()?;
    let wanted = Replacement {
        names: &names,
        at: (request.at_ms != 0).then(|| Timestamp::from_millis(request.at_ms)),
        new_name,
        node,
        force: request.force,
        newest: request.newest,
    };
    let target = target.as_deref();
    let job = match (request.action.as_str(), names.as_slice(), node) {
        ("move", [name], _) => volume_jobs::relocate(planner, name, from, node),
        ("promote", [name], _) => volume_jobs::promote(planner, name, request.force),
        ("restore", ..) => volume_jobs::restore(planner, wanted, target)
            .map_err(|error| removed::with_way_back(state, scope, &names, error)),
        ("restore-into", ..) => {
            let into = replaced_volumes(state, scope, request)?;
            volume_jobs::restore_into(planner, wanted, &into, target)
        }
        ("recover", _, Some(_)) => volume_jobs::recover(planner, wanted, None),
        ("backup", [name], _) => volume_jobs::backup(planner, name, target),
        ("verify", [name], _) => volume_jobs::verify(planner, name, target),
        ("discard", [name], Some(node)) => volume_jobs::discard(planner, name, node, None),
        ("cluster-backup", [], _) if scope.is_admin() => {
            let target = super::backup_target::find(state, &request.target)?;
            volume_jobs::cluster_backup(planner, target)
        }
        ("list-target", [], _) if scope.is_admin() => {
            volume_jobs::list(planner, super::backup_target::find(state, &request.target)?, None)
        }
        ("remove-backup", [name], _) if scope.is_admin() => {
            volume_jobs::remove_backup(planner, name, &request.snapshot)
        }
        ("list-target" | "remove-backup", ..) if !scope.is_admin() => Err(JobError::Refused(
            "only admins manage backup targets and delete backups".to_owned(),
        )),
        ("cluster-backup", ..) => {
            Err(JobError::Refused("only admins back the cluster up".to_owned()))
        }
        (other, ..) => Err(JobError::Invalid(format!("invalid request for the action {other:?}"))),
    }?;
    let repositories = job
        .volumes
        .iter()
        .filter_map(|volume| state.backup_repository(job.target?, Some(&volume.origin)));
    // An earlier volume of this name may have been another stack's.
    if repositories.into_iter().any(|repository| !sees(scope, repository.stack.as_ref())) {
        let text = "the backups under this name are not your stack's: ask an operator";
        return Err(JobError::Refused(text.to_owned()).into());
    }
    if request.action == "restore" && wanted.is_unspecific() {
        removed::check_none_newer(state, scope, &job)?;
    }
    Ok(job)
}

/// Returns the existing volumes that get the data of others, if the caller may write to them.
fn replaced_volumes(
    state: &State,
    scope: &Scope,
    request: &wire::StartVolumeJobRequest,
) -> Result<Vec<String>, ApiError> {
    let mut names = Vec::new();
    for target in &request.into_volumes {
        let name = lookup::volume(state, scope, target)?.spec.name.clone();
        admission::check_volume_access(state, scope, &name)?;
        names.push(name);
    }
    Ok(names)
}

/// Returns the name of the new volume that a restore is to create, if any.
pub(super) fn new_name(request: &wire::StartVolumeJobRequest) -> Result<Option<&str>, JobError> {
    match request.new_name.as_str() {
        "" => Ok(None),
        name if is_volume_name(name) => Ok(Some(name)),
        name => Err(JobError::Invalid(format!(
            "invalid volume name {name:?}: expected 2 to 255 letters, digits, '_', '.' and '-', \
             the first a letter or digit"
        ))),
    }
}

/// Returns the name of a volume that the caller may see, or of a removed one that has backups.
pub(crate) fn resolve(state: &State, scope: &Scope, target: &str) -> Result<String, ApiError> {
    let mut repositories = state.backup_repositories();
    let has_backups = state.volume_named(target).is_none()
        && repositories
            .any(|it| it.volume.as_deref() == Some(target) && sees(scope, it.stack.as_ref()));
    if has_backups {
        return Ok(target.to_owned());
    }
    Ok(lookup::volume(state, scope, target)?.spec.name.clone())
}

/// Finds the job with an ID, or the active one of a volume.
pub fn find<'a>(
    state: &'a State,
    scope: &Scope,
    target: &str,
) -> Result<&'a Arc<VolumeJob>, ApiError> {
    let by_id = target.parse().ok().and_then(|id| state.volume_job(id));
    let found = by_id.or_else(|| state.active_job(target));
    let missing =
        || format!("{target} has no job that is running: \"weft volume jobs\" lists them");
    let found = found.filter(|job| sees(scope, job.stack.as_ref()));
    Ok(found.ok_or_else(|| JobError::NotFound(missing()))?)
}

/// Cancels a job, or takes the volume `target` out of a restore that tasks wait for. Returns warnings.
pub fn cancel(
    state: &State,
    job: &VolumeJob,
    target: &str,
    now: Timestamp,
) -> Result<Decision<Vec<String>>, ApiError> {
    if !job.is_active() || !job.required {
        let changes = job.is_active().then(|| volume_jobs::cancel(state, job, now)).transpose()?;
        return Ok(Decision { changes: changes.unwrap_or_default(), outcome: Vec::new() });
    }
    let names = if job.has(target) { vec![target] } else { job.names().collect() };
    let mut changes = volume_jobs::release(state, job, &names, now)?;
    changes.extend(volumes::end_wait(state, &names, |_| true));
    let warning =
        |name: &&str| format!("volume {name} is not restored: its tasks start without its data");
    Ok(Decision { changes, outcome: names.iter().map(warning).collect() })
}

fn hostname(state: &State, node: Option<NodeId>) -> String {
    node.and_then(|id| state.node(id)).map(|it| it.description.hostname.clone()).unwrap_or_default()
}

/// Describes a job for a caller.
pub fn listing(state: &State, scope: &Scope, job: &VolumeJob, now: Timestamp) -> wire::JobListing {
    let restart = volume_jobs::restart(state, job, now);
    let mut shown = VolumeJob { error: redacted(scope, &job.error), ..job.clone() };
    // Clients are without the service until its tasks are ready.
    shown.progress.downtime += restart.took;
    wire::JobListing {
        job: Some((&shown).into()),
        from_hostname: hostname(state, job.from),
        to_hostname: hostname(state, job.to),
        starting: restart.starting,
        task_error: restart.error.unwrap_or_default(),
        warnings: [
            volume_jobs::warnings(state, job),
            restart.waiting,
            data_warnings::jobs_before_restore(state, scope, job),
            data_warnings::incomplete_restore(state, scope, job),
            weft_core::volumes::hostnames::restore_warnings(state, job, |it| {
                scope.has(&it.spec.labels)
            }),
        ]
        .concat(),
    }
}

/// Lists the active jobs, and the last finished one of each kind and volume, oldest first. Listings of
/// targets are routine, and show only if they fail.
pub fn list(state: &State, scope: &Scope, now: Timestamp) -> Vec<wire::JobListing> {
    let history = History::of(state);
    let mut jobs: Vec<_> = state
        .volume_jobs()
        .filter(|job| sees(scope, job.stack.as_ref()))
        .filter(|job| !job.is_listing() || job.phase == JobPhase::Failed)
        .filter(|job| job.is_active() || history.is_newest(job))
        .collect();
    jobs.sort_by_key(|job| job.meta.created_at);
    jobs.into_iter().map(|job| listing(state, scope, job, now)).collect()
}

/// Adds their backups, spare copies and jobs to the listings of volumes.
pub fn add_protection(
    state: &State,
    scope: &Scope,
    listings: &mut [wire::VolumeListing],
    now: Timestamp,
) {
    let history = History::of(state);
    for listed in listings {
        let Some(volume) = state.volume_named(&listed.source) else { continue };
        let protection = history.volume(volume, now);
        let target = protection.backup.and_then(|(_, id)| state.backup_target(id));
        let spares =
            history.spares(&listed.source).iter().map(|(node, spare)| wire::SpareListing {
                spare: Some((&SpareCopy { role: history.role(spare), ..(*spare).clone() }).into()),
                hostname: hostname(state, Some(*node)),
            });
        let problems = protection.backup_problem.iter().chain(&protection.standby_problem);
        let job = state.active_job(&listed.source).filter(|job| sees(scope, job.stack.as_ref()));
        let no_backup = listed.protection.as_ref().is_some_and(|it| it.no_backup)
            && protection.backup.is_none();
        let protection = wire::VolumeProtection {
            backup_at_ms: protection.backup.map_or(0, |(at, _)| at.as_millis()),
            backup_target: target.map(|target| target.name.to_string()).unwrap_or_default(),
            spares: spares.collect(),
            job: job.map(|job| listing(state, scope, job, now)),
            problems: problems.map(|problem| redacted(scope, problem)).collect(),
            no_backup,
            manual: no_backup
                && Settings::read(&volume.spec.labels).is_ok_and(|it| it.schedule.is_none()),
        };
        listed.protection = Some(protection).filter(|it| *it != wire::VolumeProtection::default());
    }
}
