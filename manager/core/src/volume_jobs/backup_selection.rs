//! Chooses the backup that a restore takes: the newest, or else it asks.

use crate::volume_jobs::error::refuse;
use crate::volume_jobs::start::target_of;
use crate::volume_jobs::{History, JobError, Planner, Settings, listing};
use weft_proto::object::{BackupRecord, BackupRepository, BackupTarget, JobVolume};
use weft_proto::time::Timestamp;

/// Returns the target that a user has `named`, or else the one with a volume's newest backup up to a time.
///
/// # Errors
/// None has a backup, or that is not known yet.
pub(super) fn target_with<'a>(
    history: &History<'a>,
    planner: Planner<'_>,
    (name, until): (&str, Option<Timestamp>),
    named: Option<&str>,
) -> Result<&'a BackupTarget, JobError> {
    let state = history.state;
    let targets: Vec<&BackupTarget> = match named {
        Some(_) => vec![target_of(state, name, named)?],
        None => state.backup_targets().map(|target| &**target).collect(),
    };
    // One that has vanished counts, so that an older one elsewhere is not taken for the newest.
    let times = |target: &BackupTarget| {
        let known = state.backup_repository(target.id, Some(name)).into_iter();
        known.flat_map(|it| it.backups.iter().chain(&it.missing)).map(|backup| backup.at)
    };
    let own = Settings::of(state, name).ok().and_then(|settings| settings.target);
    let is_own = |target: &BackupTarget| own.as_deref() == Some(target.name.as_str());
    let has_any = |target: &BackupTarget| times(target).next().is_some();
    let best = targets.iter().copied().filter(|it| has_any(it)).max_by_key(|target| {
        (times(target).filter(|at| until.is_none_or(|until| *at <= until)).max(), is_own(target))
    });
    // The job itself lists the target that it opens, but another may have a newer backup than is known.
    let is_best = |target: &BackupTarget| best.is_some_and(|best| best.id == target.id);
    let others = targets.iter().filter(|target| !is_best(target));
    for other in others.clone().filter(|it| is_own(it) || named.is_some() || best.is_none()) {
        if let Some(failed) = listing::failure(history, other, name) {
            refuse!(
                "cannot tell which backups of volume {name} are in {}; --from names another target: {}",
                other.name,
                failed.error
            );
        }
    }
    if others.into_iter().any(|other| listing::is_awaited(history, planner, other, name)) {
        return Err(JobError::Busy(format!("listing of the backups of volume {name}")));
    }
    best.ok_or_else(|| {
        JobError::NotFound(format!(
            "volume {name} has no backup: \"weft backup ls\" lists all that there are"
        ))
    })
}

/// Returns the instant of the backup that each volume gets, from its repository as it is now. Unless
/// they `may_differ`, it asks before it passes over an instant that all have.
///
/// # Errors
/// A volume has no backup that it can take without a question.
pub(super) fn choose(
    volumes: &[JobVolume],
    repositories: &[BackupRepository],
    may_differ: bool,
) -> Result<Vec<Timestamp>, JobError> {
    let each =
        volumes.iter().zip(repositories).map(|(volume, repository)| newest(volume, repository));
    let times = each.collect::<Result<Vec<_>, _>>()?;
    let (Some(first), Some(oldest)) = (repositories.first(), times.iter().min()) else {
        return Ok(times);
    };
    let is_shared =
        |at: &Timestamp| repositories.iter().all(|it| it.backups.iter().any(|it| it.at == *at));
    let common = first.backups.iter().map(|it| it.at).rfind(|at| at <= oldest && is_shared(at));
    if let Some(common) = common.filter(|at| !may_differ && times.iter().any(|own| own != at)) {
        let each = volumes
            .iter()
            .zip(&times)
            .map(|(it, at)| format!("{} from {}", it.origin, at.rfc3339()));
        refuse!(
            "the newest backups are from different instants ({}): add --newest to take them, or --at {} \
             for the last instant that all have",
            each.collect::<Vec<_>>().join(", "),
            common.rfc3339()
        );
    }
    Ok(times)
}

fn newest(volume: &JobVolume, repository: &BackupRepository) -> Result<Timestamp, JobError> {
    let name = &volume.origin;
    let in_time = |backup: &&BackupRecord| volume.at.is_none_or(|until| backup.at <= until);
    let found = repository.backups.iter().rfind(in_time);
    let command =
        |it: &BackupRecord| format!("`weft volume restore {name} --at {}`", it.at.rfc3339());
    let instead = |backup: Option<&BackupRecord>| match backup {
        Some(backup) => format!("{} takes the one before", command(backup)),
        None => "it has no earlier one".to_owned(),
    };
    let missing = repository.missing.iter().rfind(in_time);
    if let Some(missing) = missing.filter(|it| found.is_none_or(|found| found.at < it.at)) {
        let (at, instead) = (missing.at.rfc3339(), instead(found));
        refuse!(
            "the newest backup of volume {name}, from {at}, is missing from the target; {instead}"
        );
    }
    let Some(found) = found else {
        if repository.backups.is_empty() {
            refuse!("the target has no backup of volume {name}");
        }
        refuse!("volume {name} has no backup that old: \"weft backup ls {name}\" lists them");
    };
    if found.foreign && volume.at != Some(found.at) {
        let own = repository.backups.iter().filter(in_time).rfind(|backup| !backup.foreign);
        refuse!(
            "another cluster has made the newest backup of volume {name}; {}, and {} takes the other \
             cluster's",
            instead(own),
            command(found)
        );
    }
    if found.dump && volume.name == *name {
        refuse!(
            "this backup of volume {name} is a dump, which only its program can load: \
             \"weft volume restore {name} --as NAME\" restores it as the file \"dump\" of a new volume"
        );
    }
    Ok(found.at)
}
