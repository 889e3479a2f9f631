//! Sends volumes to another node, for a move or a standby.

use crate::volume_jobs::consistent_copy::{Copying, capture, measure};
use crate::volume_jobs::job::{Job, new_token};
use crate::volume_jobs::peer_connection;
use crate::volume_jobs::peer_connection::{Link, Offer, Request};
use crate::volumes::Located;
use std::io;
use weft_proto::object::{CopyMode, JobEvent, JobKind};
use weft_snapshot::Source;

/// Directory of the manifest of a volume's copy on another node, below its work directory.
pub(super) const MANIFEST: &str = "copy";

pub(super) fn run(job: &Job) -> io::Result<()> {
    let order = job.order();
    let volumes = order.job.names().map(|name| job.locate(name)).collect::<io::Result<Vec<_>>>()?;
    // The data has left since the job was planned, and the standby may be its last copy.
    if order.job.kind == JobKind::Standby && volumes.iter().all(|volume| volume.is_empty) {
        return Err(io::Error::other("there is nothing to copy, so the last standby is kept"));
    }
    let sizes = measure(job, &volumes)?;
    if order.job.kind == JobKind::Move {
        job.report(JobEvent::Progress)?;
    }
    let token = loop {
        match session(job, &volumes, &sizes) {
            Err(error) if peer_connection::is_broken(&error) => {
                job.step(format!("connecting to the other node: {error}"));
                job.sleep(peer_connection::RETRY_DELAY)?;
            }
            ended => break ended?,
        }
    };
    if order.job.mode == CopyMode::Stop && !order.job.dry_run {
        job.report_with(JobEvent::Captured, token, String::new())?;
    }
    if order.job.kind == JobKind::Standby || order.job.dry_run {
        job.report(JobEvent::Done)?;
    }
    Ok(())
}

/// Returns the token of the complete copies.
fn session(job: &Job, volumes: &[Located], sizes: &[u64]) -> io::Result<u64> {
    let mut link = Link::open(job)?;
    let offer = |(volume, bytes): (&Located, &u64)| Offer {
        of_process: volume.of_process,
        lineage: volume.lineage,
        bytes: *bytes,
    };
    link.send(&Request::Hello(volumes.iter().zip(sizes).map(offer).collect()))?;
    let tokens = link.answer()?;
    if job.order().job.dry_run {
        return Ok(0);
    }
    let mut copies = Vec::new();
    for (index, volume) in volumes.iter().enumerate() {
        let work = job.work_dir(volume)?;
        let mut source = Source::open(&volume.path, &work.join(MANIFEST))?;
        let known = source.header().token;
        if known == 0 || tokens.get(index) != Some(&known) {
            job.step("comparing with what the other node has");
            source = source.reset()?;
            link.send(&Request::Describe(index))?;
            source.import(&mut link)?;
            link.answer()?;
        }
        copies.push(Copying::begin(job, source, work.join("spool"))?);
    }
    let names: Vec<&str> = volumes.iter().map(|volume| volume.name.as_str()).collect();
    let at = capture(job, &names, &mut copies, &mut |index, fill| {
        link.send(&Request::Pass(index))?;
        fill(&mut link)?;
        link.answer().map(drop)
    })?;
    let (token, digests) = (new_token(), copies.iter().map(|it| it.stats.listing.digest).collect());
    link.send(&Request::Commit { token, at, digests })?;
    link.answer()?;
    copies.iter().try_for_each(|copy| copy.finish(token))?;
    Ok(token)
}
