//! Brings copies of volumes to one instant: by passes while the tasks run, and a last one while they
//! cannot write.

use crate::volume_jobs::job::Job;
use crate::volumes::Located;
use std::fs::File;
use std::io::Write;
use std::path::PathBuf;
use std::time::{Duration, Instant};
use std::{fs, io};
use weft_proto::object::{CopyMode, JobEvent, JobPhase};
use weft_proto::time::Timestamp;
use weft_runtime::TaskObservation;
use weft_runtime::cgroup::Frozen;
use weft_snapshot::{Header, Pass, PassStats, Source, Spool, mapped_inodes, survey};

/// Maximum number of passes before the last one.
const MAX_PASSES: usize = 5;
/// A pass that is this short is followed by the last one.
const SHORT_PASS: Duration = Duration::from_millis(200);
/// How old a change must be before the file's times are trusted to show the next one. Some file
/// systems count in seconds.
pub(super) const SETTLE_TIME: Duration = Duration::from_secs(2);
/// Interval at which every file is read, whatever its times say.
const TRUST_TIME: Duration = Duration::from_secs(7 * 24 * 60 * 60);
/// Shortest interval between passes while the tasks are being prepared on their new node.
const CATCH_UP_INTERVAL: Duration = Duration::from_secs(3);
/// Attempts at a pause during which no task starts or stops, and the delay between them.
const PAUSE_ATTEMPTS: usize = 20;
const PAUSE_RETRY_DELAY: Duration = Duration::from_millis(500);
/// Files that changed this recently are expected to change again.
const RECENT: Duration = Duration::from_secs(60);
/// Bytes per second at which the last pass is expected to compare files that are in the page cache.
const COMPARE_RATE: u64 = 500 << 20;

/// Writes one pass.
pub(super) type Fill<'a> = &'a mut dyn FnMut(&mut dyn Write) -> io::Result<()>;
/// Takes a pass to the copy of the volume with an index.
pub(super) type Deliver<'a> = &'a mut dyn FnMut(usize, Fill<'_>) -> io::Result<()>;

/// A volume that is being copied.
pub(super) struct Copying {
    pub(super) source: Source,
    spool: PathBuf,
    /// As it is to be stored once the copy is complete.
    header: Header,
    distrust: bool,
    pub(super) referenced_before: Option<Timestamp>,
    /// Of the last pass.
    pub(super) stats: PassStats,
}

impl Copying {
    /// Marks the manifest as being in use. After a crash, it then describes nothing.
    pub(super) fn begin(job: &Job, source: Source, spool: PathBuf) -> io::Result<Self> {
        let mut header = source.header();
        let distrust = !is_trusted(job, &header)?;
        if distrust {
            (header.boot, header.read_at) = (boot_id()?, job.now().as_millis());
        }
        source.set_header(&Header::default())?;
        Ok(Copying {
            source,
            spool,
            header,
            distrust,
            referenced_before: None,
            stats: PassStats::default(),
        })
    }

    /// Records that the manifest describes the copy with this token.
    pub(super) fn finish(&self, token: u64) -> io::Result<()> {
        self.source.set_header(&Header { token, ..self.header.clone() })
    }

    fn pass(
        &mut self,
        pass: &Pass,
        out: &mut dyn Write,
        progress: &mut dyn FnMut(u64) -> io::Result<()>,
    ) -> io::Result<()> {
        let referenced_before = self.referenced_before.map(nanos);
        let pass = Pass { distrust: self.distrust, referenced_before, ..pass.clone() };
        self.stats = self.source.pass(&pass, out, progress)?;
        self.distrust = false;
        Ok(())
    }
}

/// Checks whether the times in a manifest still tell which files have changed. After a power failure,
/// a file's times and its content may be from different moments.
pub(super) fn is_trusted(job: &Job, header: &Header) -> io::Result<bool> {
    let (read_at, now) = (Timestamp::from_millis(header.read_at), job.now());
    Ok(header.boot == boot_id()? && read_at <= now && now.since(read_at) < TRUST_TIME)
}

fn boot_id() -> io::Result<String> {
    fs::read_to_string("/proc/sys/kernel/random/boot_id")
}

fn nanos(at: Timestamp) -> i64 {
    at.as_millis().saturating_mul(1_000_000)
}

/// Reports the size of volumes, and how long their last pass may take. Returns what each needs on disk.
pub(super) fn measure(job: &Job, volumes: &[Located]) -> io::Result<Vec<u64>> {
    job.step("measuring");
    let (begun, since) = (Instant::now(), nanos(job.now().before(RECENT)));
    let surveys = volumes.iter().map(|volume| survey(&volume.path, since).map_err(of(volume)));
    let surveys = surveys.collect::<io::Result<Vec<_>>>()?;
    let recent: u64 = surveys.iter().map(|it| it.recent).sum();
    job.progress(|progress| {
        progress.total_bytes = surveys.iter().map(|it| it.allocated).sum();
        progress.files = surveys.iter().map(|it| it.listing.entries).sum();
        // Both sides list all files, and the source looks each up in its manifest.
        let comparing = Duration::from_millis(recent.div_ceil(COMPARE_RATE / 1_000).max(1));
        progress.downtime = begun.elapsed() * 3 + comparing;
    });
    Ok(surveys.iter().map(|it| it.allocated).collect())
}

/// Adds the name of a volume to an error.
fn of(volume: &Located) -> impl Fn(io::Error) -> io::Error {
    move |error| io::Error::new(error.kind(), format!("volume {}: {error}", volume.name))
}

/// Makes one pass over all volumes while their tasks run. Returns how long it took.
pub(super) fn live_pass(
    job: &Job,
    copies: &mut [Copying],
    deliver: Deliver<'_>,
) -> io::Result<Duration> {
    let (begun, settled_before) = (Instant::now(), Some(nanos(job.now().before(SETTLE_TIME))));
    let pass = Pass { settled_before, mapped: mapped_inodes()?, ..Pass::default() };
    direct_pass(job, copies, &pass, deliver).map(|()| begun.elapsed())
}

fn direct_pass(
    job: &Job,
    copies: &mut [Copying],
    pass: &Pass,
    deliver: Deliver<'_>,
) -> io::Result<()> {
    for (index, copy) in copies.iter_mut().enumerate() {
        deliver(index, &mut |out| copy.pass(pass, out, &mut |bytes| job.advance(bytes)))?;
    }
    Ok(())
}

/// Copies the volumes `names` in the job's mode, and returns the instant that the copies show.
pub(super) fn capture(
    job: &Job,
    names: &[&str],
    copies: &mut [Copying],
    deliver: Deliver<'_>,
) -> io::Result<Timestamp> {
    let (mut at, mut last) = (job.now(), Duration::MAX);
    for number in 1..=MAX_PASSES {
        if job.order().job.phase > JobPhase::Preparing {
            break;
        }
        job.step(if number == 1 {
            "copying".to_owned()
        } else {
            format!("copying changes, pass {number}")
        });
        at = job.now();
        let took = live_pass(job, copies, deliver)?;
        let is_shorter = took + took / 4 < last;
        last = took;
        if took < SHORT_PASS || !is_shorter {
            break;
        }
    }
    match job.order().job.mode {
        CopyMode::Live => {
            job.progress(|progress| progress.downtime = Duration::ZERO);
            Ok(at)
        }
        CopyMode::Stop => by_stop(job, names, copies, last, deliver),
        CopyMode::Pause => {
            job.step("pausing the tasks");
            for _ in 0..PAUSE_ATTEMPTS {
                if let Some(at) = by_pause(job, names, copies, deliver)? {
                    return Ok(at);
                }
                job.sleep(PAUSE_RETRY_DELAY)?;
            }
            Err(io::Error::other("its tasks keep starting or stopping: check \"weft service ps\""))
        }
    }
}

fn by_stop(
    job: &Job,
    names: &[&str],
    copies: &mut [Copying],
    mut pass_time: Duration,
    deliver: Deliver<'_>,
) -> io::Result<Timestamp> {
    if job.order().job.phase == JobPhase::Finishing {
        return Err(io::Error::other("it was interrupted after its tasks had started again"));
    }
    job.step("waiting until the tasks can be stopped");
    job.report(JobEvent::Ready)?;
    let mut orders = job.orders.clone();
    while job.order().job.phase < JobPhase::Stopping {
        let patience = CATCH_UP_INTERVAL.max(pass_time.saturating_mul(2));
        let stopping =
            async { orders.wait_for(|it| it.job.phase >= JobPhase::Stopping).await.is_ok() };
        if job.wait(async { tokio::time::timeout(patience, stopping).await })?.is_err() {
            pass_time = live_pass(job, copies, deliver)?;
        }
    }
    job.step("waiting for the tasks to stop");
    let (id, stopping) = (job.order().job.id, Instant::now());
    job.when_unused(|| job.setting.data.seal(id, names))?;
    job.step("copying the last changes");
    let at = job.now();
    direct_pass(job, copies, &Pass::default(), deliver)?;
    job.progress(|progress| progress.downtime = stopping.elapsed());
    Ok(at)
}

/// Makes a pass while the tasks are frozen. Its changes go to a spool, so that the pause never waits for
/// the network. Returns `None` if a task has started or stopped meanwhile.
fn by_pause(
    job: &Job,
    names: &[&str],
    copies: &mut [Copying],
    deliver: Deliver<'_>,
) -> io::Result<Option<Timestamp>> {
    let setting = &job.setting;
    let alone = setting.pausing.lock();
    let writers = setting.data.writers(names);
    let group = |(task, seen): (&weft_proto::TaskId, &TaskObservation)| {
        let TaskObservation::Running { pid, .. } = seen else { return None };
        let container = setting.runtime.container(*task).map(|it| it.id.as_str().to_owned());
        Some((*pid, container.unwrap_or_else(|| task.to_string())))
    };
    let Some(groups) = writers.iter().map(group).collect::<Option<Vec<_>>>() else {
        return Ok(None);
    };
    let limit = job.order().job.limit.filter(|_| !groups.is_empty());
    let spools = copies.iter().map(|copy| Spool::create(&copy.spool));
    let mut spools = spools.collect::<io::Result<Vec<_>>>()?;
    let tasks: Vec<_> = writers.keys().copied().collect();
    let begun = Instant::now();
    let is_late = || limit.is_some_and(|limit| begun.elapsed() >= limit);
    let too_long = || {
        io::Error::other(format!(
            "the changed files cannot be compared within a pause of {:?}, so no copy was made. Allow \
             more with the label weft.copy.max-pause, or set weft.backup.dump or weft.copy=stop",
            limit.unwrap_or_default()
        ))
    };
    let paused = setting.data.while_paused(&tasks, || {
        let frozen = match limit.map(|limit| Frozen::freeze(&groups, limit)).transpose() {
            Ok(frozen) => frozen,
            Err(_) if is_late() => return Err(too_long()),
            // The task has exited.
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(io::Error::other(format!("cannot pause its tasks: {error}"))),
        };
        let at = job.now();
        let mut progress = |bytes| if is_late() { Err(too_long()) } else { job.advance(bytes) };
        for (copy, spool) in copies.iter_mut().zip(&mut spools) {
            copy.pass(&Pass::default(), spool, &mut progress)?;
        }
        let is_still =
            frozen.as_ref().is_none_or(Frozen::is_frozen) && setting.data.writers(names) == writers;
        if is_late() { Err(too_long()) } else { Ok(Some(is_still.then_some(at))) }
    });
    job.progress(|it| it.downtime = limit.map_or(Duration::ZERO, |_| begun.elapsed()));
    drop(alone);
    let sent = paused.and_then(|paused| {
        // The manifests have the changes, even if they are not of one instant.
        for (index, (copy, mut spool)) in
            copies.iter().zip(spools).enumerate().filter(|_| paused.is_some())
        {
            spool.flush()?;
            deliver(index, &mut |out| io::copy(&mut File::open(&copy.spool)?, out).map(drop))?;
        }
        Ok(paused.flatten())
    });
    copies.iter().try_for_each(|copy| fs::remove_file(&copy.spool)).and(sent)
}
