//! Adds, lists and removes backup targets, and lists their backups. Pure.

use crate::api::error::ApiError;
use crate::api::volume_job::{redacted, resolve, sees};
use crate::api::{feature_gate, lookup};
use crate::propose::retry::Decision;
use crate::request_context::Scope;
use crate::store::State;
use crate::volume_jobs::{self, History, JobError, Planner, Settings};
use weft_proto::command::Change;
use weft_proto::convert::{ConvertError, read_credentials};
use weft_proto::object::{BackupLocation, BackupRepository, BackupTarget, Meta};
use weft_proto::time::Timestamp;
use weft_proto::{BackupTargetId, SecretText, wire};

pub(super) fn find<'a>(state: &'a State, name: &str) -> Result<&'a BackupTarget, ApiError> {
    let missing =
        || format!("there is no backup target {name:?}: \"weft backup target ls\" lists them");
    Ok(state.backup_target_named(name).ok_or_else(|| JobError::NotFound(missing()))?)
}

/// Adds a target with the job that tries it. Returns its recovery key.
pub(super) fn add(
    planner: Planner<'_>,
    (id, recovery_key): (BackupTargetId, &SecretText),
    request: &wire::AddBackupTargetRequest,
) -> Result<Decision<SecretText>, ApiError> {
    let state = planner.state;
    feature_gate::check_volume_jobs(state)?;
    if let Some(added) = state.backup_target(id) {
        return Ok(Decision { changes: Vec::new(), outcome: added.recovery_key.clone() });
    }
    let location = match request.location.strip_prefix("node://") {
        Some(node) => BackupLocation::Node(lookup::node(state, node.trim_end_matches('/'))?.id),
        None => BackupLocation::of_user(&request.location, &request.endpoint)
            .map_err(|why| ConvertError::at("location", why))?,
    };
    let target = BackupTarget {
        meta: Meta::default(),
        id,
        name: request.name.parse().map_err(|why| ConvertError::at("name", format!("{why}")))?,
        location,
        credentials: read_credentials(request.credentials.clone())?,
        recovery_key: recovery_key.clone(),
        paused: false,
    };
    if state.backup_target_named(target.name.as_str()).is_some() {
        let text = format!("backup target {} exists already", target.name);
        return Err(JobError::Refused(text).into());
    }
    let job = volume_jobs::cluster_backup(planner, &target)?;
    let changes = vec![Change::create(target), Change::create(job)];
    Ok(Decision { changes, outcome: recovery_key.clone() })
}

pub(super) fn update(
    state: &State,
    request: &wire::UpdateBackupTargetRequest,
) -> Result<Decision<()>, ApiError> {
    let mut target = find(state, &request.target)?.clone();
    target.paused = request.paused.unwrap_or(target.paused);
    if !request.credentials.is_empty() {
        target.credentials = read_credentials(request.credentials.clone())?;
    }
    Ok(Decision { changes: vec![Change::update(target)], outcome: () })
}

/// Removes a target with its lists of backups.
pub(super) fn remove(state: &State, name: &str, force: bool) -> Result<Decision<()>, ApiError> {
    let target = find(state, name)?;
    let users: Vec<&str> = state
        .volumes()
        .filter(|volume| {
            Settings::read(&volume.spec.labels).is_ok_and(|it| it.target.as_deref() == Some(name))
        })
        .map(|volume| volume.spec.name.as_str())
        .collect();
    if !users.is_empty() && !force {
        let users = users.join(", ");
        let text = format!(
            "these volumes are backed up to {name}: {users}; change their label weft.backup.to, or use --force"
        );
        return Err(JobError::Refused(text).into());
    }
    let repositories = state.backup_repositories().filter(|one| one.target == target.id);
    let removed = repositories.map(|one| Change::remove(BackupRepository::clone(one)));
    Ok(Decision { changes: removed.chain([Change::remove(target.clone())]).collect(), outcome: () })
}

/// Lists the targets by name. A location may contain a password, so only admins see it.
pub(super) fn list(state: &State, scope: &Scope, now: Timestamp) -> Vec<wire::BackupTargetListing> {
    let history = History::of(state);
    let listing = |target: &BackupTarget| {
        let protection = history.target(target, now);
        let location = match &target.location {
            _ if !scope.is_admin() => String::new(),
            BackupLocation::Node(id) => match state.node(*id) {
                Some(node) => format!("node://{}", node.description.hostname),
                None => target.location.to_string(),
            },
            BackupLocation::Directory(_) | BackupLocation::Remote(_) => target.location.to_string(),
        };
        wire::BackupTargetListing {
            name: target.name.to_string(),
            location,
            paused: target.paused,
            cluster_backup_at_ms: protection.backup.map_or(0, |(at, _)| at.as_millis()),
            problems: protection.backup_problem.iter().map(|it| redacted(scope, it)).collect(),
        }
    };
    let mut targets: Vec<_> = state.backup_targets().map(|target| listing(target)).collect();
    targets.sort_by(|a, b| a.name.cmp(&b.name));
    targets
}

/// Lists the backups of a volume, or with an empty name all, by volume and time.
pub(super) fn backups(
    state: &State,
    scope: &Scope,
    volume: &str,
) -> Result<Vec<wire::BackupListing>, ApiError> {
    let wanted = (!volume.is_empty()).then(|| resolve(state, scope, volume)).transpose()?;
    let mut found = Vec::new();
    for repository in state.backup_repositories().filter(|it| sees(scope, it.stack.as_ref())) {
        let target = state.backup_target(repository.target);
        if let Some(target) = target.filter(|_| wanted.is_none() || repository.volume == wanted) {
            found.extend(repository.backups.iter().map(|backup| wire::BackupListing {
                backup: Some(backup.into()),
                volume: repository.volume.clone().unwrap_or_default(),
                target: target.name.to_string(),
            }));
        }
    }
    found.sort_by_key(|one| (one.volume.clone(), one.backup.as_ref().map(|it| it.at_ms)));
    Ok(found)
}
