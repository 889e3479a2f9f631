//! Puts new copies in the place of volumes, and puts away what a finished job has left.

use crate::volume_jobs::job::Job;
use crate::volume_jobs::memory_dirs::is_full;
use crate::volume_jobs::{receive, send};
use crate::volumes::{Role, Spare, remove_id};
use std::io;
use tracing::error;
use weft_proto::object::{DataChoice, JobEvent, JobKind, JobPhase, JobVolume, VolumeJob};
use weft_snapshot::{Pass, Source, survey};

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
                spare.origin() == volume.origin
                    && Some(spare.at) == volume.at
                    && spare.is_complete()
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
        if order.job.kind == JobKind::Recover {
            // Backups and other copies of its data may have later writes, and must outlast it.
            remove_id(&spare.data())?;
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
    let unmeasured =
        |spare: &Spare| spare.volume == name && spare.is_complete() && spare.bytes == 0;
    for (id, spare) in job.spares().into_iter().filter(|(_, spare)| unmeasured(spare)) {
        let bytes = survey(&spare.data(), 0).map_or(0, |found| found.allocated);
        job.update_spare(id, |spare| spare.bytes = bytes)?;
    }
    Ok(())
}

/// Deletes the spare copies that a user or the managers have given up.
pub(super) fn discard(job: &Job) -> io::Result<()> {
    let order = job.order();
    job.change(job.setting.data.update_spares(|all| {
        for spare in all.values_mut().filter(|spare| spare.is_complete()) {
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

/// Reads the old copy of a moved volume in full. The managers delete it only if the new one got all of it.
fn compare(
    job: &Job,
    moved: &VolumeJob,
    name: &str,
    now: weft_proto::time::Timestamp,
) -> io::Result<()> {
    let spares: Vec<_> = job.spares().into_iter().filter(|(_, it)| it.volume == name).collect();
    let old = spares.iter().find(|(_, it)| it.role == Role::Diverged && it.at == now);
    let work = spares.iter().find(|(_, it)| it.role == Role::Work);
    let dir = job.in_memory(name).or_else(|| work.map(|(_, work)| work.dir.clone()));
    let (Some((id, old)), Some(dir)) = (old, dir) else { return Ok(()) };
    let source = match Source::open(&old.data(), &dir.join(send::MANIFEST)) {
        // Waiting for room would keep the user from discarding the copy that takes it.
        Err(_) if is_full(&dir) => return Ok(()),
        opened => opened?,
    };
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
                spare.role = Role::Retired;
            } else if spare.role == Role::Work {
                spare.role = Role::Trash;
            }
        }
    }))
}
