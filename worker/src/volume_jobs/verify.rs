//! Reads backups back, lets them count, and removes those that are no longer kept.

use crate::volume_jobs::job::Job;
use crate::volume_jobs::repository::{BYTES_TAG, DUMP_TAG, Open, open_all};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::{fs, io};
use weft_proto::object::{BackupRecord, JobEvent};
use weft_proto::spec::Digester;
use weft_restic::{ResticError, Snapshot, VERIFIED};

/// A repository with no more packs than this is read in full every time.
const FEW_PACKS: usize = 16;
/// Number of days in which all older packs are read once.
const PARTS: i64 = 30;
const DAY_MS: i64 = 24 * 60 * 60 * 1_000;
/// File with a repository's [`Checked`].
const CHECKED: &str = "checked.json";

/// A snapshot that does not count yet, and what it should have.
pub(super) struct Stored {
    pub(super) snapshot: String,
    pub(super) entries: u64,
    pub(super) bytes: u64,
}

/// What this node has read of a repository.
#[derive(Default, Serialize, Deserialize)]
struct Checked {
    packs: BTreeSet<String>,
    /// The last day on which it read a part of the older ones.
    day: i64,
}

/// Reads all backups in the job's repositories.
pub(super) fn run(job: &Job) -> io::Result<()> {
    let order = job.order();
    for repository in open_all(job, order.target()?)? {
        job.step("reading all backups");
        drop(fs::remove_file(repository.dir.join(CHECKED)));
        read_back(job, &repository)?;
        job.backups.lock().push(records(&repository.snapshots));
    }
    job.report(JobEvent::Done)
}

/// Verifies a snapshot and tags it. Only then are older ones removed.
pub(super) fn accept(job: &Job, repository: &Open<'_>, stored: &Stored) -> io::Result<()> {
    job.step("reading the backup back");
    let restic = &repository.restic;
    compare_tree(repository, stored)?;
    read_back(job, repository)?;
    let tags = format!("{VERIFIED},{BYTES_TAG}{}", stored.bytes);
    let tagged =
        repository.locking(|| restic.call(&["tag", "--add", &tags, &stored.snapshot]).run());
    let mut snapshots = tagged.and_then(|()| restic.snapshots()).map_err(io::Error::other)?;
    let times = snapshots.iter().filter(|it| it.is_verified()).map(|it| it.at).collect();
    let kept = repository.order.keep.keep(&times);
    // Snapshots that people have made themselves are not Weft's to remove.
    let is_own = |it: &Snapshot| it.number::<i64>(Snapshot::TIME_TAG).is_some();
    let is_old = |it: &mut Snapshot| is_own(it) && !(it.is_verified() && kept.contains(&it.at));
    let old: Vec<String> = snapshots.extract_if(.., is_old).map(|it| it.id).collect();
    job.backups.lock().push(records(&snapshots));
    if old.is_empty() {
        return Ok(());
    }
    job.step("removing old backups");
    // The managers list the new one now, in case this node is lost meanwhile.
    job.report(JobEvent::Progress)?;
    let args: Vec<&str> =
        ["forget", "--prune"].into_iter().chain(old.iter().map(String::as_str)).collect();
    repository.locking(|| restic.call(&args).run()).map_err(|error| {
        io::Error::other(format!("the backup is stored, but old ones cannot be removed: {error}"))
    })
}

pub(super) fn records(snapshots: &[Snapshot]) -> Vec<BackupRecord> {
    let record = |it: &Snapshot| BackupRecord {
        snapshot: it.id.clone(),
        at: it.at,
        bytes: it.number(BYTES_TAG).unwrap_or(0),
        dump: it.has(DUMP_TAG),
    };
    snapshots.iter().filter(|it| it.is_verified()).map(record).collect()
}

#[derive(Deserialize)]
struct Node {
    #[serde(rename = "type")]
    _kind: String,
    #[serde(default)]
    size: u64,
}

/// Checks that the snapshot lacks no file. restic counts a file once for each of its names.
fn compare_tree(repository: &Open<'_>, stored: &Stored) -> io::Result<()> {
    let (mut entries, mut bytes) = (0, 0);
    let listed = repository.restic.read(&["ls", "--json", &stored.snapshot]).stream(|output| {
        weft_restic::lines(output, |line| {
            if let Ok(Node { size, .. }) = serde_json::from_slice(line) {
                (entries, bytes) = (entries + 1, bytes + size);
            }
        })
    });
    listed.map_err(damaged)?;
    if entries == stored.entries && bytes >= stored.bytes {
        return Ok(());
    }
    Err(io::Error::other(format!(
        "the backup has {entries} files with {bytes} bytes, instead of {} with {}",
        stored.entries, stored.bytes
    )))
}

/// Reads the packs that this node has not read before, and each day a part of the others.
fn read_back(job: &Job, repository: &Open<'_>) -> io::Result<()> {
    let (restic, path) = (&repository.restic, repository.dir.join(CHECKED));
    let known = fs::read(&path).ok().and_then(|bytes| serde_json::from_slice(&bytes).ok());
    let (known, day): (Checked, _) = (known.unwrap_or_default(), job.now().as_millis() / DAY_MS);
    let listed = restic.read(&["list", "packs"]).output().map_err(io::Error::other)?;
    let packs: BTreeSet<String> =
        String::from_utf8_lossy(&listed).lines().map(str::to_owned).collect();
    let new: Vec<&String> = packs.difference(&known.packs).collect();
    // After damage was found, no backup counts until everything could be read again.
    drop(fs::remove_file(&path));
    let part = format!("--read-data-subset={}/{PARTS}", day % PARTS + 1);
    let mut check = vec!["check"];
    if packs.len() <= FEW_PACKS || new.len() > packs.len() / 2 {
        check.push("--read-data");
    } else {
        new.into_iter().try_for_each(|pack| read_pack(repository, pack))?;
        check.extend((day != known.day).then_some(part.as_str()));
    }
    restic.read(&check).run().map_err(damaged)?;
    fs::write(path, serde_json::to_vec(&Checked { packs, day })?)
}

/// A pack is named after its hash.
fn read_pack(repository: &Open<'_>, pack: &str) -> io::Result<()> {
    let mut digester = Digester::default();
    let read = repository.restic.read(&["cat", "pack", pack]);
    read.stream(|output| io::copy(output, &mut digester).map(drop)).map_err(damaged)?;
    if digester.finish().hex() == pack {
        return Ok(());
    }
    Err(damaged(ResticError::Failed(format!("pack {pack} does not match its hash"))))
}

fn damaged(error: ResticError) -> io::Error {
    if !matches!(error, ResticError::Failed(_)) {
        return io::Error::other(error);
    }
    io::Error::other(format!(
        "the backups in the target are damaged or cannot be read; back up to another target now: {error}"
    ))
}
