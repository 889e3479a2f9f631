//! Plans the jobs that read a volume: moves, backups and updates of standbys.

use crate::store::State;
use crate::volume_jobs::error::{JobError, refuse};
use crate::volume_jobs::group::{Names, hostname};
use crate::volume_jobs::volume_labels::{Settings, no_target};
use crate::volume_jobs::{group, orders};
use crate::volumes::{current_copies, mounts_volume, pinning_volumes};
use std::time::Duration;
use weft_proto::object::{
    BackupLocation, BackupTarget, CopyMode, JobKind, JobVolume, Node, SpareRole, TargetAccess,
    VolumeJob,
};
use weft_proto::spec::{Mode, stack_of};
use weft_proto::time::Timestamp;
use weft_proto::{NodeId, VolumeJobId};

/// How long tasks stay stopped before a job gives up, unless a user allows more.
pub(super) const MAX_DOWNTIME: Duration = Duration::from_secs(5 * 60);

/// What every new job needs.
#[derive(Clone, Copy, Debug)]
pub struct Planner<'a> {
    /// The state.
    pub state: &'a State,
    /// ID of the job.
    pub id: VolumeJobId,
    /// The current time.
    pub now: Timestamp,
}

impl Planner<'_> {
    pub(super) fn job(self, kind: JobKind, names: &Names) -> VolumeJob {
        let volumes = names.iter().map(|name| JobVolume::named(name)).collect();
        VolumeJob {
            stack: group::stack(self.state, names),
            ..VolumeJob::new(self.id, kind, volumes, self.now)
        }
    }

    /// Checks that nothing else works on the job's volumes, and chooses where its nodes meet.
    pub(super) fn finish(self, mut job: VolumeJob) -> Result<VolumeJob, JobError> {
        let state = self.state;
        let conflicts = |other: &VolumeJob| {
            let shares = job.names().any(|name| other.has(name))
                || job.kind == JobKind::ClusterBackup
                    && (other.kind, other.target) == (job.kind, job.target);
            let cleans = job.to.is_some_and(|node| other.cleanup.contains(&node));
            let lists = job.is_listing() || other.is_listing();
            shares && !lists && (other.is_active() && !(other.required && job.required) || cleans)
        };
        if let Some(other) = state.open_jobs().find(|other| conflicts(other)) {
            return Err(JobError::Busy(other.describe()));
        }
        let target = job.target.and_then(|id| state.backup_target(id));
        if let Some(BackupLocation::Node(node)) = target.map(|target| &target.location) {
            group::check_node(state, *node)?;
        }
        job.via = orders::meeting_place(state, &job);
        Ok(job)
    }

    /// Sets how the job gets a consistent copy: by the most careful way that a volume asks for.
    fn with_mode(self, job: VolumeJob) -> Result<VolumeJob, JobError> {
        let all: Result<Vec<_>, _> =
            job.names().map(|name| Settings::of(self.state, name)).collect();
        let mut all = all?;
        all.retain(|settings| job.kind != JobKind::Backup || settings.dump.is_none());
        let asked = |mode| all.iter().any(|settings| settings.mode == mode);
        let (mode, limit) = if asked(CopyMode::Stop) {
            (CopyMode::Stop, Some(MAX_DOWNTIME))
        } else if asked(CopyMode::Pause) {
            (CopyMode::Pause, all.iter().map(|settings| settings.max_pause).max())
        } else {
            (CopyMode::Live, None)
        };
        Ok(VolumeJob { mode, limit, ..job })
    }
}

/// Plans the move of a volume, with those that its tasks use too. Without `to`, it chooses the node.
///
/// # Errors
/// The data or its tasks cannot move there.
pub fn relocate(
    planner: Planner<'_>,
    name: &str,
    from: Option<NodeId>,
    to: Option<NodeId>,
) -> Result<VolumeJob, JobError> {
    let state = planner.state;
    let copies = current_copies(state, name);
    if copies.len() > 1 && from.is_none() {
        refuse!("several nodes have data in volume {name}: choose one with --from NODE");
    }
    let copy = match from {
        Some(node) => copies.into_iter().find(|copy| copy.node == node),
        None => group::only_copy(state, name)?,
    };
    let from = group::readable(state, name, copy)?;
    let names = movable(state, name, from)?;
    let has_data = |node: &Node| {
        let is_here =
            |name: &&String| current_copies(state, name).iter().any(|copy| copy.node == node.id);
        names.iter().find(is_here)
    };
    let is_free = |node: &Node| has_data(node).is_none();
    let chosen = to
        .or_else(|| {
            group::choose_node(state, &names, |node| is_free(node) && has_standby(node, name))
        })
        .or_else(|| group::choose_node(state, &names, is_free));
    let Some(to) = chosen.and_then(|id| state.node(id)) else {
        refuse!(
            "no other node can run the services of volume {name}: check \"weft node ls\" and their constraints"
        );
    };
    let host = &to.description.hostname;
    if to.id == from {
        refuse!("volume {name} is on node {host} already");
    }
    group::check_node(state, to.id)?;
    if let Some(other) = has_data(to) {
        refuse!("node {host} has its own data in volume {other}, which another replica uses");
    }
    if let Some(why) = group::misfit(to, &group::users(state, &names)) {
        refuse!("volume {name} cannot move: {why}");
    }
    let job = planner.job(JobKind::Move, &names);
    planner.finish(VolumeJob {
        from: Some(from),
        to: Some(to.id),
        limit: Some(MAX_DOWNTIME),
        ..job
    })
}

/// Returns the volumes that leave a node together with `name`.
pub(super) fn movable(state: &State, name: &str, from: NodeId) -> Result<Names, JobError> {
    let names = group::on_node(state, name, from);
    names.iter().try_for_each(|name| check_plain(state, name))?;
    for task in group::live_tasks(state, names.iter().map(String::as_str)) {
        let Some(service) = state.service(task.service).filter(|_| task.node == Some(from)) else {
            continue;
        };
        let own = &service.spec.name;
        let unplaced = weft_proto::object::Task { node: None, ..(**task).clone() };
        if service.spec.mode == Mode::Global
            || !names.iter().any(|name| mounts_volume(state, &unplaced, name))
        {
            refuse!(
                "service {own} has a volume {name} of its own on each node, so that cannot move"
            );
        }
        if let Some(path) = pinning_volumes(state, task).iter().find(|it| it.starts_with('/')) {
            refuse!(
                "service {own} also keeps data in the bind mount {path}, which Weft does not copy: \
                 use a volume for it, or list its target in the container label weft.data.ignore"
            );
        }
    }
    Ok(names)
}

/// Rejects a volume whose directory Weft cannot replace.
pub(super) fn check_plain(state: &State, name: &str) -> Result<(), JobError> {
    let volume = state.volume_named(name);
    if volume.is_some_and(|volume| !volume.is_kept_by_node() || !volume.spec.options.is_empty()) {
        refuse!(
            "volume {name} has a driver or options, so its files are not Weft's to replace: back it \
             up, and restore that with --as NAME"
        );
    }
    Ok(())
}

pub(super) fn has_standby(node: &Node, name: &str) -> bool {
    let mut spares = node.description.data.spares.iter();
    spares.any(|spare| spare.volume == name && spare.role == SpareRole::Standby)
}

/// Returns the target that a user has named, else the volume's own or the default, else the only one.
pub(super) fn target_of<'a>(
    state: &'a State,
    name: &str,
    given: Option<&str>,
) -> Result<&'a BackupTarget, JobError> {
    let own = Settings::of(state, name)?.target;
    let mut all = state.backup_targets();
    match (given.or(own.as_deref()), all.next(), all.next()) {
        (Some(name), ..) => Ok(state.backup_target_named(name).ok_or_else(|| no_target(name))?),
        (None, Some(only), None) => Ok(only),
        (None, None, _) => {
            refuse!("there is no backup target: an admin adds one with \"weft backup target add\"")
        }
        (None, Some(_), Some(_)) => {
            refuse!("volume {name} has no label weft.backup.to: name a target")
        }
    }
}

/// Plans a backup of a volume, and of those with the same target that its tasks use too. If it was
/// empty but in use at the last report, its node decides whether there is anything to back up.
///
/// # Errors
/// It has no target, or no data that can be read now.
pub fn backup(
    planner: Planner<'_>,
    name: &str,
    target: Option<&str>,
) -> Result<VolumeJob, JobError> {
    backup_with(planner, name, target, |_| true)
}

/// As [`backup`], with only those of the other volumes that `join`. It waits for a report of data,
/// since the backup of a volume that stays empty would fail every time.
pub(super) fn scheduled_backup(
    planner: Planner<'_>,
    name: &str,
    join: impl Fn(&str) -> bool,
) -> Result<VolumeJob, JobError> {
    group::readable(planner.state, name, group::only_copy(planner.state, name)?)?;
    backup_with(planner, name, None, join)
}

fn backup_with(
    planner: Planner<'_>,
    name: &str,
    target: Option<&str>,
    join: impl Fn(&str) -> bool,
) -> Result<VolumeJob, JobError> {
    let state = planner.state;
    let target = target_of(state, name, target)?;
    check_writable(target)?;
    let from = group::readable_or_in_use(state, name)?;
    let mut names = group::on_node(state, name, from);
    names.retain(|other| {
        let own = Settings::of(state, other).ok().and_then(|settings| settings.target);
        let copy =
            group::only_copy(state, other).and_then(|copy| group::readable(state, other, copy));
        other == name
            || own.is_some_and(|own| own == target.name.as_str()) && copy == Ok(from) && join(other)
    });
    names.iter().try_for_each(|name| check_owner(state, target, name))?;
    names.iter().try_for_each(|name| super::dump::permitted_tasks(state, name).map(drop))?;
    let job = planner.with_mode(planner.job(JobKind::Backup, &names))?;
    planner.finish(VolumeJob { from: Some(from), target: Some(target.id), ..job })
}

/// Rejects a change to a target that may be another cluster's.
pub(super) fn check_writable(target: &BackupTarget) -> Result<(), JobError> {
    let name = &target.name;
    match target.access {
        TargetAccess::Writable => Ok(()),
        TargetAccess::ReadOnly => refuse!(
            "backup target {name} is read-only: if no other cluster writes to it, run \"weft backup \
             target update {name} --resume\""
        ),
        TargetAccess::Unconfirmed => refuse!(
            "backup target {name} is paused, because another cluster may write to it: this one was \
             recovered, or has found another's backups there. If this is the real cluster and the other \
             is gone, run \"weft backup target update {name} --resume\""
        ),
    }
}

/// Keeps a volume out of the repository of an earlier one with its name in another stack, whose users
/// could read the new backups, and whose backups these would prune.
fn check_owner(state: &State, target: &BackupTarget, name: &str) -> Result<(), JobError> {
    let stack = state.volume_named(name).and_then(|volume| stack_of(&volume.spec.labels));
    if state.backup_repository(target.id, Some(name)).is_some_and(|it| it.stack.as_deref() != stack)
    {
        refuse!(
            "{} has the backups of an earlier volume {name} that was not in the same stack: use \
             another target, or another name for the volume",
            target.name
        );
    }
    Ok(())
}

/// Plans a backup of the cluster's state.
///
/// # Errors
/// No manager can make it now.
pub fn cluster_backup(planner: Planner<'_>, target: &BackupTarget) -> Result<VolumeJob, JobError> {
    check_writable(target)?;
    let manager = group::manager_for(planner.state, target)?;
    let job = planner.job(JobKind::ClusterBackup, &Names::new());
    planner.finish(VolumeJob { from: Some(manager), target: Some(target.id), ..job })
}

/// Plans the update of a volume's standby, with the volumes that its tasks use too.
pub(super) fn standby(planner: Planner<'_>, name: &str) -> Result<VolumeJob, JobError> {
    let state = planner.state;
    let from = group::readable(state, name, group::only_copy(state, name)?)?;
    let names = movable(state, name, from)?;
    let mut named = None;
    for name in &names {
        group::only_copy(state, name)?;
        named = named.or(Settings::of(state, name)?.standby_node);
    }
    let is_other = |node: &Node| node.id != from;
    let to = match &named {
        Some(host) => {
            let mut nodes = state.nodes().filter(|node| is_other(node));
            nodes.find(|node| node.description.hostname == *host).map(|node| node.id)
        }
        None => group::choose_node(state, &names, |node| is_other(node) && has_standby(node, name))
            .or_else(|| group::choose_node(state, &names, is_other)),
    };
    let Some(to) = to else {
        let own = hostname(state, from);
        match named {
            Some(host) => {
                refuse!("it is on node {own}, and weft.standby.node={host} names no other node")
            }
            None => refuse!(
                "no node besides {own} can run its services: add one, or name one in weft.standby.node"
            ),
        }
    };
    group::check_node(state, to)?;
    let job = planner.with_mode(planner.job(JobKind::Standby, &names))?;
    planner.finish(VolumeJob { from: Some(from), to: Some(to), ..job })
}
