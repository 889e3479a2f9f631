//! Puts new copies in the place of volumes, and puts away what a finished job has left.

use crate::volume_jobs::job::Job;
use crate::volume_jobs::{receive, send};
use crate::volumes::{Role, Spare};
use std::io;
use std::time::Duration;
use tracing::error;
use weft_proto::object::{DataChoice, JobEvent, JobKind, JobPhase, JobVolume, VolumeJob};
use weft_snapshot::{Pass, Source, survey};

/// How long the old copy of a volume that has moved is kept.
const KEEP_RETIRED: Duration = Duration::from_secs(24 * 60 * 60);

fn is_complete(spare: &Spare) -> bool {
    matches!(spare.role, Role::Standby | Role::Retired | Role::Diverged)
}

/// Installs the job's copies. The managers see from the node's report that this is done.
pub(super) fn install(job: &Job) -> io::Result<()> {
    let (order, data) = (job.order(), &job.setting.data);
    let mut missing = Vec::new();
    for volume in &order.job.volumes {
        if job.wait(data.choice(&volume.name))? == order.job.choice {
            continue;
        }
        let is_wanted = |spare: &Spare| match order.job.kind == JobKind::Recover {
            true => {
                spare.volume == volume.origin && Some(spare.at) == volume.at && is_complete(spare)
            }
            false => {
                spare.volume == volume.name
                    && spare.token == order.job.token
                    && spare.role != Role::Trash
            }
        };
        let Some((id, spare)) = job.spares().into_iter().find(|(_, spare)| is_wanted(spare)) else {
            return Err(io::Error::other(format!("its copy of volume {} is gone", volume.origin)));
        };
        receive::settle(job, id, &spare)?;
        if !spare.data().is_dir() {
            return Err(io::Error::other(format!("{} was deleted", spare.data().display())));
        }
        missing.push((volume, id));
    }
    for (volume, id) in missing {
        let choice = DataChoice { id: order.job.choice, replicas: volume.replicas.clone() };
        job.when_unused(|| data.install(&volume.name, id, choice.clone(), job.now()))?;
    }
    order.job.names().try_for_each(|name| measure(job, name))
}

/// Records the size of the data that was put aside.
fn measure(job: &Job, name: &str) -> io::Result<()> {
    let unmeasured = |spare: &Spare| spare.volume == name && is_complete(spare) && spare.bytes == 0;
    for (id, spare) in job.spares().into_iter().filter(|(_, spare)| unmeasured(spare)) {
        let bytes = survey(&spare.data(), 0).map_or(0, |found| found.allocated);
        job.update_spare(id, |spare| spare.bytes = bytes)?;
    }
    Ok(())
}

/// Deletes spare copies on a user's request, or a standby that is not needed any more.
pub(super) fn discard(job: &Job) -> io::Result<()> {
    let order = job.order();
    job.change(job.setting.data.update_spares(|all| {
        for spare in all.values_mut().filter(|spare| is_complete(spare)) {
            let is_meant = |volume: &JobVolume| {
                volume.name == spare.volume && volume.at.is_none_or(|at| at == spare.at)
            };
            if order.job.volumes.iter().any(is_meant) {
                spare.role = Role::Trash;
            }
        }
    }))?;
    job.report(JobEvent::Done)
}

/// Retires the copies that a job has left outdated on this node.
pub(super) fn clean_up(job: &Job) -> io::Result<()> {
    let (order, data) = (job.order(), &job.setting.data);
    let (ended, now) = (&order.job, job.now());
    for name in ended.names() {
        let choice = job.wait(data.choice(name))?;
        let role = match ended.phase == JobPhase::Done {
            // A user has chosen this copy since.
            true if choice > ended.choice => continue,
            true => Some(Role::Diverged),
            // If it was installed, no task has written to it.
            false => (choice != 0 && choice == ended.choice).then_some(Role::Diverged),
        };
        job.when_unused(|| data.retire(name, role, now))?;
        measure(job, name)?;
        if (ended.kind, ended.phase) == (JobKind::Move, JobPhase::Done) {
            compare(job, ended, name, now)?;
        }
    }
    job.report(JobEvent::Cleaned)
}

/// Reads the old copy of a moved volume in full. It may expire only if the new one got all of it.
fn compare(
    job: &Job,
    moved: &VolumeJob,
    name: &str,
    now: weft_proto::time::Timestamp,
) -> io::Result<()> {
    let spares: Vec<_> = job.spares().into_iter().filter(|(_, it)| it.volume == name).collect();
    let old = spares.iter().find(|(_, it)| it.role == Role::Diverged && it.at == now);
    let work = spares.iter().find(|(_, it)| it.role == Role::Work);
    let (Some((id, old)), Some((work_id, work))) = (old, work) else { return Ok(()) };
    let source = Source::open(&old.data(), &work.dir.join(send::MANIFEST))?;
    if source.header().token != moved.token {
        return Ok(());
    }
    let pass = Pass { distrust: true, ..Pass::default() };
    let changes = source.pass(&pass, &mut io::sink(), &mut |_| job.advance(0))?.changes;
    drop(source);
    if changes > 0 {
        error!(
            volume = name,
            "the volume was changed during its move by something other than its tasks; its old copy is kept as diverged"
        );
    }
    job.change(job.setting.data.update_spares(|all| {
        for (other, spare) in all.iter_mut().filter(|(_, spare)| spare.volume == name) {
            if other == id && changes == 0 {
                (spare.role, spare.expires) = (Role::Retired, Some(now.after(KEEP_RETIRED)));
            } else if other == work_id || spare.role == Role::Retired {
                spare.role = Role::Trash;
            }
        }
    }))
}
