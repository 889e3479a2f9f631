//! Plans the jobs that start from a backup or a spare copy.

use crate::store::State;
use crate::volume_jobs::error::refuse;
use crate::volume_jobs::group::{Names, hostname};
use crate::volume_jobs::start::{check_plain, check_writable, has_standby};
use crate::volume_jobs::{History, JobError, Planner, backup_selection, group, relocate};
use crate::volumes::{awaited, silent_home, spare_copies, way_to_spare};
use weft_proto::NodeId;
use weft_proto::object::{
    BackupRepository, JobKind, JobPhase, JobVolume, SpareCopy, SpareRole, VolumeJob,
};
use weft_proto::spec::DataSource;
use weft_proto::time::Timestamp;

/// What a user wants to bring back, and where.
#[derive(Clone, Copy, Debug, Default)]
pub struct Replacement<'a> {
    /// The volumes whose backups or spare copies are used.
    pub names: &'a [String],
    /// The newest one up to this time is used.
    pub at: Option<Timestamp>,
    /// A new volume gets the data, instead of the only one in `names`.
    pub new_name: Option<&'a str>,
    /// The node that gets it.
    pub node: Option<NodeId>,
    /// A node with the current data that is down counts as switched off.
    pub force: bool,
    /// Each volume gets its newest backup, even if those are from different instants, or another copy
    /// is newer.
    pub newest: bool,
}

impl Replacement<'_> {
    /// Checks whether it replaces data without saying by which, and so must not pass newer data over.
    pub fn is_unspecific(&self) -> bool {
        self.at.is_none() && self.new_name.is_none() && !self.newest
    }

    fn volume(&self, origin: &str, at: Option<Timestamp>) -> JobVolume {
        let name = self.new_name.unwrap_or(origin);
        JobVolume { origin: origin.to_owned(), at, ..JobVolume::named(name) }
    }

    fn is_in_time(&self, at: Timestamp) -> bool {
        self.at.is_none_or(|until| at <= until)
    }
}

/// Plans a restore from backups. Which ones it takes is decided when its node has listed the target.
///
/// # Errors
/// There is no such backup, or the volume cannot be replaced now.
pub fn restore(
    planner: Planner<'_>,
    wanted: Replacement<'_>,
    target: Option<&str>,
) -> Result<VolumeJob, JobError> {
    let (state, history) = (planner.state, History::of(planner.state));
    let mut repositories = newest_repositories(&history, planner, wanted, target)?;
    if wanted.is_unspecific() {
        repositories.iter().try_for_each(|it| check_no_newer_spare(&history, it))?;
    }
    let volumes = wanted.names.iter().map(|name| wanted.volume(name, wanted.at)).collect();
    let mut job = replacing(planner, JobKind::Restore, volumes, wanted)?;
    job.target = repositories.first().map(|repository| repository.target);
    job.newest = wanted.newest;
    check_together(state, &job)?;
    if wanted.new_name.is_none() && job.stack.is_none() {
        job.stack = repositories.pop().and_then(|repository| repository.stack);
    }
    planner.finish(job)
}

/// Plans to replace the data of existing volumes with the backups of others, which stay as they are.
/// `into` has one volume for each of the wanted names.
///
/// # Errors
/// There is no such backup, it is a dump, or a volume cannot be replaced now.
pub fn restore_into(
    planner: Planner<'_>,
    wanted: Replacement<'_>,
    into: &[String],
    target: Option<&str>,
) -> Result<VolumeJob, JobError> {
    let state = planner.state;
    if into.len() != wanted.names.len() || wanted.new_name.is_some() {
        return Err(JobError::Invalid("name only one volume with --into".to_owned()));
    }
    if let Some(name) = into.iter().find(|name| wanted.names.contains(name)) {
        refuse!("volume {name} cannot both give its data and be replaced: name another one");
    }
    let repositories = newest_repositories(&History::of(state), planner, wanted, target)?;
    let volume = |(origin, name): (&String, &String)| JobVolume {
        origin: origin.clone(),
        at: wanted.at,
        ..JobVolume::named(name)
    };
    let volumes = wanted.names.iter().zip(into).map(volume).collect();
    let mut job = replacing(planner, JobKind::Restore, volumes, wanted)?;
    job.target = repositories.first().map(|repository| repository.target);
    job.newest = wanted.newest;
    // Already now, or the node might find a newer one that is a dump.
    choose_known_backups(state, &mut job)?;
    for (volume, repository) in job.volumes.iter().zip(&repositories) {
        if repository.backups.iter().any(|backup| backup.dump && Some(backup.at) == volume.at) {
            let (origin, name) = (&volume.origin, &volume.name);
            refuse!(
                "this backup of volume {origin} is a dump, which cannot take the place of the files \
                 of {name}: \"weft volume restore {origin} --as NAME\" restores it as the file \
                 \"dump\" of a new volume, for its program to load"
            );
        }
    }
    check_together(state, &job)?;
    planner.finish(job)
}

/// Returns the repository with the newest wanted backup of each volume.
fn newest_repositories(
    history: &History<'_>,
    planner: Planner<'_>,
    wanted: Replacement<'_>,
    target: Option<&str>,
) -> Result<Vec<BackupRepository>, JobError> {
    let mut repositories: Vec<BackupRepository> = Vec::new();
    for name in wanted.names {
        let found = backup_selection::target_with(history, planner, (name, wanted.at), target)?;
        if repositories.first().is_some_and(|other| other.target != found.id) {
            refuse!(
                "the volumes have their newest backups in different targets: restore them one by \
                 one, or name a target with --from"
            );
        }
        repositories.extend(history.repository((name, Some(found.id))).cloned());
    }
    Ok(repositories)
}

/// Gives the volumes of a restore the times of the backups that it takes, if its target has what the
/// cluster knows of. For a dry run, in which no node lists the target.
///
/// # Errors
/// The restore would fail with the same question.
pub fn choose_known_backups(state: &State, job: &mut VolumeJob) -> Result<(), JobError> {
    let repositories: Vec<BackupRepository> = job
        .volumes
        .iter()
        .filter_map(|volume| state.backup_repository(job.target?, Some(&volume.origin)))
        .map(|repository| BackupRepository::clone(repository))
        .collect();
    let times = backup_selection::choose(&job.volumes, &repositories, job.newest)?;
    for (volume, at) in job.volumes.iter_mut().zip(times) {
        volume.at = Some(at);
    }
    Ok(())
}

/// Asks before a backup replaces data that is out of reach, of which a spare copy may have more. While the
/// data is there, whoever restores it wants to go back.
fn check_no_newer_spare(
    history: &History<'_>,
    repository: &BackupRepository,
) -> Result<(), JobError> {
    let (Some(name), Some(backup)) = (&repository.volume, repository.backups.last()) else {
        return Ok(());
    };
    let state = history.state;
    let current = group::only_copy(state, name)?;
    if current.is_some_and(|copy| !group::is_down(state, copy.node) && !copy.content.is_lost()) {
        return Ok(());
    }
    let newer = spare_copies(state, name).into_iter().filter(|(_, spare)| spare.at > backup.at);
    let best = newer.max_by_key(|(node, spare)| {
        (history.role(spare) != SpareRole::Diverged, !group::is_down(state, node.id), spare.at)
    });
    if let Some((node, spare)) = best {
        refuse!(
            "node {} has a copy of volume {name} that is newer than its newest backup, from {}: {}; \
             --newest takes the backup",
            node.description.hostname,
            backup.at.rfc3339(),
            way_to_spare(state, node, spare)
        );
    }
    Ok(())
}

/// Rejects a restore that would take a volume to another node than the others of its tasks, if those
/// could come along.
fn check_together(state: &State, job: &VolumeJob) -> Result<(), JobError> {
    let (Some(from), Some(target)) = (job.from.filter(|_| job.from != job.to), job.target) else {
        return Ok(());
    };
    let all: Names = job.names().flat_map(|name| group::on_node(state, name, from)).collect();
    let has_backup = |name: &str| {
        state
            .backup_repository(target, Some(name))
            .is_some_and(|it| it.backups.iter().any(|it| !it.dump))
    };
    if let Some(other) = all.iter().find(|name| !job.has(name) && has_backup(name)) {
        refuse!(
            "the same tasks use volume {other}, which would stay on node {}: name it too",
            hostname(state, from)
        );
    }
    Ok(())
}

/// Plans to replace volumes with the spare copies on a node: those with a role, or the newest ones.
///
/// # Errors
/// The node has no such copy, or the volume cannot be replaced now.
pub fn recover(
    planner: Planner<'_>,
    wanted: Replacement<'_>,
    role: Option<SpareRole>,
) -> Result<VolumeJob, JobError> {
    let node = wanted.node.and_then(|id| planner.state.node(id));
    let newest = |name: &String| {
        let spares = node.into_iter().flat_map(|node| &node.description.data.spares);
        let fits = |spare: &&SpareCopy| {
            spare.volume == *name
                && role.is_none_or(|role| role == spare.role)
                && wanted.is_in_time(spare.at)
        };
        let at = spares.filter(fits).map(|spare| spare.at).max().ok_or_else(|| {
            JobError::NotFound(format!(
                "that node has no such copy of volume {name}: \"weft volume inspect --pretty \
                 {name}\" lists its spare copies"
            ))
        })?;
        Ok(wanted.volume(name, Some(at)))
    };
    let volumes = wanted.names.iter().map(newest).collect::<Result<_, JobError>>()?;
    recover_copies(planner, volumes, wanted)
}

/// Plans to make volumes of the copies on a node that have these origins and times.
///
/// # Errors
/// A volume cannot be replaced now.
pub fn recover_copies(
    planner: Planner<'_>,
    volumes: Vec<JobVolume>,
    wanted: Replacement<'_>,
) -> Result<VolumeJob, JobError> {
    let job = replacing(planner, JobKind::Recover, volumes, wanted)?;
    planner.finish(VolumeJob { phase: JobPhase::Preparing, ..job })
}

/// Plans the change to a volume's standby: a move while its node is up.
///
/// # Errors
/// It has no standby, or its node is down and the user has not said that it is off.
pub fn promote(planner: Planner<'_>, name: &str, force: bool) -> Result<VolumeJob, JobError> {
    let state = planner.state;
    let with_standby = state.nodes().filter_map(|node| {
        let spares = node.description.data.spares.iter();
        let mut own = spares.filter(|spare| spare.role == SpareRole::Standby);
        Some((own.find(|spare| spare.volume == name)?.at, node))
    });
    let newest = with_standby.max_by_key(|(at, node)| (!group::is_down(state, node.id), *at));
    let Some((_, node)) = newest else {
        refuse!("volume {name} has no standby: the label weft.standby sets one up");
    };
    let is_lost = !awaited(state, &DataSource::Volume(name.to_owned())).is_empty();
    if group::readable(state, name, group::only_copy(state, name)?).is_ok() && !is_lost {
        return relocate(planner, name, None, Some(node.id));
    }
    let spares = node.description.data.spares.iter().map(|spare| spare.volume.clone());
    let candidates = spares.filter(|name| has_standby(node, name)).collect();
    let names = Vec::from_iter(group::closure(state, Names::from([name.to_owned()]), &candidates));
    let wanted =
        Replacement { names: &names, node: Some(node.id), force, ..Replacement::default() };
    recover(planner, wanted, Some(SpareRole::Standby))
}

/// Chooses the nodes of a job that replaces volumes.
fn replacing(
    planner: Planner<'_>,
    kind: JobKind,
    volumes: Vec<JobVolume>,
    wanted: Replacement<'_>,
) -> Result<VolumeJob, JobError> {
    let state = planner.state;
    let names: Names = volumes.iter().map(|volume| volume.name.clone()).collect();
    if names.len() != volumes.len() || names.is_empty() {
        return Err(JobError::Invalid("name each volume once, and only one with --as".to_owned()));
    }
    let mut from = None;
    for name in &names {
        check_plain(state, name)?;
        let copy = group::only_copy(state, name)?.map(|copy| copy.node);
        if wanted.new_name.is_some() && (copy.is_some() || state.volume_named(name).is_some()) {
            refuse!(
                "volume {name} exists already: choose another name, or replace its data with --into"
            );
        }
        if copy.is_some() && from.is_some() && copy != from {
            refuse!("the volumes are on different nodes: restore them one by one");
        }
        from = from.or(copy);
    }
    let mut running = group::live_tasks(state, names.iter().map(String::as_str));
    let home = from.or_else(|| running.find_map(|task| task.node));
    if let Some(down) = names.iter().find_map(|name| silent_home(state, name))
        && !wanted.force
    {
        refuse!(
            "node {} has the current data and is down, but its tasks may still be writing: once \
             the machine is switched off, repeat this with --force",
            down.description.hostname
        );
    }
    let home =
        home.filter(|node| !group::is_down(state, *node)).or_else(|| siblings(state, &names));
    let chosen = wanted.node.or(home).or_else(|| group::choose_node(state, &names, |_| true));
    let Some(to) = chosen.and_then(|id| state.node(id)) else {
        refuse!(
            "no node can run the services of the volume: check \"weft node ls\" and their constraints"
        );
    };
    group::check_node(state, to.id)?;
    let misfit = group::misfit(to, &group::users(state, &names));
    if let Some(why) = misfit.filter(|_| Some(to.id) != home) {
        refuse!("{why}");
    }
    Ok(VolumeJob {
        volumes,
        from,
        to: Some(to.id),
        force: wanted.force,
        required: names.iter().any(|name| state.active_job(name).is_some_and(|job| job.required)),
        ..planner.job(kind, &names)
    })
}

/// Returns the node that has or gets the other volumes of the same tasks.
pub(super) fn siblings(state: &State, names: &Names) -> Option<NodeId> {
    let all = state.volumes().map(|volume| volume.spec.name.clone()).collect();
    group::closure(state, names.clone(), &all).difference(names).find_map(|name| {
        let arriving = state.active_job(name).filter(|job| job.kind.switches());
        let copy = || Some(group::only_copy(state, name).ok()??.node);
        arriving.and_then(|job| job.to).or_else(copy).filter(|node| !group::is_down(state, *node))
    })
}

/// Plans to read all backups of a volume.
///
/// # Errors
/// It has none.
pub fn verify(
    planner: Planner<'_>,
    name: &str,
    target: Option<&str>,
) -> Result<VolumeJob, JobError> {
    let state = planner.state;
    let history = History::of(state);
    let target = backup_selection::target_with(&history, planner, (name, None), target)?;
    let copy = group::only_copy(state, name).and_then(|copy| group::readable(state, name, copy));
    let Some(node) = copy.ok().or_else(|| group::choose_node(state, &Names::new(), |_| true))
    else {
        refuse!("no node is ready");
    };
    planner.finish(VolumeJob {
        to: Some(node),
        target: Some(target.id),
        stack: history.repository((name, Some(target.id))).and_then(|it| it.stack.clone()),
        ..planner.job(JobKind::Verify, &Names::from([name.to_owned()]))
    })
}

/// Plans to delete the backup of a volume whose snapshot ID starts with `id`.
///
/// # Errors
/// There is not exactly one, or its target may not be changed.
pub fn remove_backup(planner: Planner<'_>, name: &str, id: &str) -> Result<VolumeJob, JobError> {
    let state = planner.state;
    let own = state.backup_repositories().filter(|it| it.volume.as_deref() == Some(name));
    let backups = own.flat_map(|it| it.backups.iter().map(move |backup| (it, backup)));
    let found: Vec<_> =
        backups.filter(|(_, it)| !id.is_empty() && it.snapshot.starts_with(id)).collect();
    let ([(repository, backup)], Some(target)) =
        (found.as_slice(), found.first().and_then(|(it, _)| state.backup_target(it.target)))
    else {
        let problem = if found.is_empty() { "no backup" } else { "several backups" };
        return Err(JobError::NotFound(format!(
            "volume {name} has {problem} whose snapshot ID starts with {id:?}: \"weft backup ls {name}\" lists them"
        )));
    };
    check_writable(target)?;
    if target.append_only {
        refuse!(
            "backup target {} is append-only: delete the snapshot with restic, from a machine that may",
            target.name
        );
    }
    planner.finish(VolumeJob {
        volumes: vec![JobVolume { at: Some(backup.at), ..JobVolume::named(name) }],
        to: Some(group::manager_for(state, target)?),
        target: Some(target.id),
        stack: repository.stack.clone(),
        ..planner.job(JobKind::Discard, &Names::new())
    })
}

/// Plans to delete the spare copies of a volume on a node: all, or the one of a time.
///
/// # Errors
/// The node has none.
pub fn discard(
    planner: Planner<'_>,
    name: &str,
    node: NodeId,
    at: Option<Timestamp>,
) -> Result<VolumeJob, JobError> {
    let state = planner.state;
    group::check_node(state, node)?;
    let mut spares = state.node(node).into_iter().flat_map(|node| &node.description.data.spares);
    if !spares.any(|spare| spare.volume == name) {
        let text = format!("node {} has no spare copy of volume {name}", hostname(state, node));
        return Err(JobError::NotFound(text));
    }
    let job = planner.job(JobKind::Discard, &Names::from([name.to_owned()]));
    let volumes = vec![JobVolume { at, ..JobVolume::named(name) }];
    planner.finish(VolumeJob { to: Some(node), volumes, ..job })
}
