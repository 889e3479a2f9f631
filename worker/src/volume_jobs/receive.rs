//! Receives volumes from another node into spares.
//!
//! A new copy is written directly. A standby must always show one instant, so its changes go to a
//! journal, and are applied once all of them are on disk.

use crate::volume_jobs::job::Job;
use crate::volume_jobs::peer_connection::{Link, Offer, Request};
use crate::volume_jobs::{peer_connection, remove_dir};
use crate::volumes::{Role, Spare, SpareId};
use std::fs::File;
use std::io::{BufReader, Write};
use std::path::PathBuf;
use std::{fs, io};
use weft_proto::object::JobKind;
use weft_proto::time::Timestamp;
use weft_snapshot::{Pass, Source, Spool, apply, check_room, copy_pass, survey, sync};

/// Serves the sender for as long as the job lasts: it may have to start over after the commit.
pub(super) fn run(job: &Job) -> io::Result<()> {
    let served = serve(job);
    let mut own = job.spares().into_values().filter(|spare| job.order().job.has(&spare.volume));
    served.and(own.try_for_each(|spare| drop_journal(&spare)))
}

fn serve(job: &Job) -> io::Result<()> {
    loop {
        match session(job) {
            Err(error) if peer_connection::is_broken(&error) => {
                job.sleep(peer_connection::RETRY_DELAY / 5)?
            }
            ended => return ended,
        }
    }
}

/// Gives the room of changes back that will never be applied to a spare.
pub(super) fn drop_journal(spare: &Spare) -> io::Result<()> {
    if spare.journal { Ok(()) } else { remove_dir(&journal(spare)) }
}

fn session(job: &Job) -> io::Result<()> {
    let mut link = Link::open(job)?;
    let (mut copies, mut passes): (Vec<(SpareId, Spare)>, u32) = (Vec::new(), 0);
    let unknown = || io::Error::other("the other node has sent a volume that is not the job's");
    loop {
        let mut answer = Vec::new();
        match link.receive()? {
            Request::Hello(offers) => {
                copies = prepare(job, &offers)?;
                answer = copies.iter().map(|(_, spare)| spare.token).collect();
            }
            Request::Describe(index) => {
                let (_, spare) = copies.get(index).ok_or_else(unknown)?;
                let manifest = spare.dir.join("manifest");
                remove_dir(&manifest)?;
                let own = Source::open(&spare.data(), &manifest)?;
                own.pass(&Pass::default(), &mut io::sink(), &mut |_| job.advance(0))?;
                own.export(&mut link)?;
                drop(own);
                remove_dir(&manifest)?;
            }
            Request::Pass(index) => {
                let (id, spare) = copies.get_mut(index).ok_or_else(unknown)?;
                passes += 1;
                if spare.role == Role::Standby {
                    let mut file = Spool::create(&journal(spare).join(format!("{passes:010}")))?;
                    copy_pass(&mut link, &mut file)?;
                    file.flush()?;
                } else {
                    if std::mem::take(&mut spare.token) != 0 {
                        job.update_spare(*id, |spare| spare.token = 0)?;
                    }
                    apply(&mut link, &spare.data())?;
                }
                sync(&spare.dir)?;
            }
            Request::Commit { token, at, digests } => commit(job, &copies, (token, at), &digests)?,
        }
        link.send(&answer)?;
    }
}

fn journal(spare: &Spare) -> PathBuf {
    spare.dir.join("journal")
}

/// Finds or creates the spare for each volume, and checks that they fit on the disk.
fn prepare(job: &Job, offers: &[Offer]) -> io::Result<Vec<(SpareId, Spare)>> {
    let (mut copies, mut needed) = (Vec::new(), 0);
    for (name, offer) in job.order().job.names().zip(offers) {
        let mut own: Vec<_> =
            job.spares().into_iter().filter(|(_, it)| it.volume == name).collect();
        let fits = |it: &Spare| (it.lineage, it.of_process) == (offer.lineage, offer.of_process);
        for (id, _) in own.iter().filter(|(_, it)| it.role == Role::Standby && !fits(it)) {
            // The volume has other data by now, and this may be all that is left of the former.
            if !job.order().job.dry_run {
                job.update_spare(*id, |spare| spare.role = Role::Diverged)?;
            }
        }
        own.retain(|(_, it)| matches!(it.role, Role::Standby | Role::Incoming) && fits(it));
        let (id, spare) = match own.into_iter().max_by_key(|(_, it)| it.role == Role::Standby) {
            Some(found) => found,
            None => {
                let (id, spare) =
                    job.change(job.setting.data.new_spare(name, Role::Incoming, offer.of_process))?;
                job.update_spare(id, |spare| spare.lineage = offer.lineage)?;
                (id, spare)
            }
        };
        settle(job, id, &spare)?;
        fs::create_dir_all(spare.data())?;
        fs::create_dir_all(journal(&spare))?;
        let present =
            if spare.token == 0 { survey(&spare.data(), 0)?.allocated } else { spare.bytes };
        needed += offer.bytes.saturating_sub(present);
        check_room(&spare.dir, needed)?;
        copies.push((id, spare));
    }
    Ok(copies)
}

/// Applies the journal of a spare if it is committed, and discards it otherwise.
pub(super) fn settle(job: &Job, id: SpareId, spare: &Spare) -> io::Result<()> {
    let dir = journal(spare);
    if spare.journal {
        let passes = fs::read_dir(&dir)?.map(|entry| Ok(entry?.path()));
        let mut passes = passes.collect::<io::Result<Vec<_>>>()?;
        passes.sort();
        // Only the pass that a crash interrupts may be applied twice.
        for pass in passes {
            apply(&mut BufReader::with_capacity(256 << 10, File::open(&pass)?), &spare.data())?;
            sync(&spare.dir)?;
            fs::remove_file(&pass)?;
            File::open(&dir)?.sync_all()?;
        }
        job.update_spare(id, |spare| spare.journal = false)?;
    }
    remove_dir(&dir)
}

fn commit(
    job: &Job,
    copies: &[(SpareId, Spare)],
    (token, at): (u64, Timestamp),
    digests: &[u64],
) -> io::Result<()> {
    let data = &job.setting.data;
    let each = |update: &dyn Fn(usize, &mut Spare)| {
        job.change(data.update_spares(|all| {
            for (index, (id, _)) in copies.iter().enumerate() {
                all.entry(*id).and_modify(|spare| update(index, spare));
            }
        }))
    };
    let standbys: Vec<_> = copies.iter().filter(|(_, spare)| spare.role == Role::Standby).collect();
    if !standbys.is_empty() {
        // In one step, so that the volumes of a task show the same instant after a crash too.
        each(&|_, spare| {
            if spare.role == Role::Standby {
                (spare.journal, spare.token, spare.at) = (true, token, at);
            }
        })?;
    }
    for (id, spare) in standbys {
        settle(job, *id, &Spare { journal: true, ..spare.clone() })?;
    }
    let mut sizes = Vec::new();
    for (index, (id, spare)) in copies.iter().enumerate() {
        let found = survey(&spare.data(), 0)?;
        if digests.get(index) != Some(&found.listing.digest) {
            job.update_spare(*id, |spare| (spare.role, spare.token) = (Role::Incoming, 0))?;
            return Err(io::Error::other(format!(
                "the copy of volume {} differs from the original: its file system may not keep names, \
                 owners or modes as they are",
                spare.volume
            )));
        }
        sizes.push(found.allocated);
    }
    let is_standby = job.order().job.kind == JobKind::Standby;
    each(&|index, spare| {
        (spare.token, spare.at, spare.bytes) = (token, at, sizes.get(index).copied().unwrap_or(0));
        if is_standby {
            spare.role = Role::Standby;
        }
    })
}
