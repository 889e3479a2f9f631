//! Reads backups back, and lets them count.

use crate::volume_jobs::forget::forget;
use crate::volume_jobs::job::Job;
use crate::volume_jobs::repository::{
    ALLOCATED_TAG, BYTES_TAG, DATA_TAG, HOSTNAMES_TAG, Open, WRITER_TAG, open_all,
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::{fs, io};
use weft_proto::object::{DataId, JobEvent};
use weft_proto::spec::Digester;
use weft_proto::time::Timestamp;
use weft_proto::wire;
use weft_restic::{ResticError, Snapshot, Subset, VERIFIED};

/// Up to this number of packs, `restic check` is taken to cost little more than any start of restic.
const FEW_PACKS: usize = 16;
/// Up to this size of a volume, reading all of its few packs costs less than a second start of restic.
const TINY_BYTES: u64 = 4 << 20;
/// Number of days in which all older packs are read once.
const PARTS: u8 = 30;
const DAY_MS: i64 = 24 * 60 * 60 * 1_000;
/// File with a repository's [`Checked`].
const CHECKED: &str = "checked.json";

/// A snapshot that does not count yet, and what it should have.
pub(super) struct Stored {
    pub(super) snapshot: String,
    pub(super) at: Timestamp,
    pub(super) entries: u64,
    pub(super) bytes: u64,
    /// Without the holes of sparse files.
    pub(super) allocated: u64,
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
    for repository in open_all(job, order.target()?)?.0 {
        job.step("reading all backups");
        drop(fs::remove_file(repository.dir.join(CHECKED)));
        read_back(job, &repository, false).map_err(damaged)?;
    }
    job.report(JobEvent::Done)
}

/// Verifies a snapshot of `data`, and tags it. Only then are older ones removed.
pub(super) fn accept(
    job: &Job,
    repository: &Open<'_>,
    stored: &Stored,
    data: Option<DataId>,
) -> io::Result<()> {
    job.step("reading the backup back");
    compare_tree(repository, stored)?;
    match read_back(job, repository, stored.bytes <= TINY_BYTES) {
        // Damage to older backups must not keep new ones from counting.
        Err(error @ ResticError::Failed(_)) => {
            repository.restic.read(&["dump", &stored.snapshot, "/"]).run().map_err(damaged)?;
            job.warn(format!("the new backup is intact, but {}", damaged(error)));
        }
        checked => checked.map_err(io::Error::other)?,
    }
    let snapshots = tag(job, repository, stored, data.or(repository.order.data))?;
    let report = wire::JobReport {
        stored: u32::try_from(repository.index).ok(),
        ..wire::JobReport::default()
    };
    let mut old = job.consult(report)?.expired;
    if !job.order().target()?.append_only {
        // Left by backups that have failed. Those that people have made themselves have no such tag.
        let is_own = |it: &&Snapshot| it.number::<i64>(Snapshot::TIME_TAG).is_some();
        old.extend(
            snapshots.iter().filter(is_own).filter(|it| !it.is_verified()).map(|it| it.id.clone()),
        );
    }
    if let Err(error) = forget(job, repository, &old) {
        job.warn(format!("the backup is stored, but {error}"));
    }
    Ok(())
}

/// Marks a snapshot as verified, and returns the listing that shows it so.
fn tag(
    job: &Job,
    repository: &Open<'_>,
    stored: &Stored,
    data: Option<DataId>,
) -> io::Result<Vec<Snapshot>> {
    let mut tags =
        format!("{VERIFIED},{BYTES_TAG}{},{ALLOCATED_TAG}{}", stored.bytes, stored.allocated);
    tags.extend(data.map(|data| format!(",{DATA_TAG}{}", data.0)));
    tags.extend(job.order().target()?.writer.map(|at| format!(",{WRITER_TAG}{}", at.as_millis())));
    tags.push_str(&format!(",{HOSTNAMES_TAG}{}", repository.order.hostnames.to_wire()));
    // restic stores the snapshot anew, and deletes the old one. It may exit with 0 if the first step
    // fails, and with an error if only the second does, as in an append-only target.
    let call = || repository.restic.call(&["tag", "--add", &tags, &stored.snapshot]).run();
    let tagged = repository.locking(call);
    let snapshots = repository.list(job)?;
    if snapshots.iter().any(|it| it.is_verified() && it.at == stored.at) {
        return Ok(snapshots);
    }
    let said = match tagged {
        Ok(()) => String::new(),
        // A node that died in a backup is likelier than a target that keeps locks.
        Err(locked @ ResticError::Locked(_)) => {
            return Err(io::Error::other(format!(
                "this backup does not count, because {locked}; if every backup fails so, let restic \
                 delete the files in the target's locks/"
            )));
        }
        Err(error) => format!(": {error}"),
    };
    Err(io::Error::other(format!(
        "the target has not stored the tag {VERIFIED}, so this backup does not count, and no older one \
         was removed; check that the target takes new files{said}"
    )))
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
        "the target has {entries} files with {bytes} bytes instead of {} with {}, so this backup does \
         not count, and no older one was removed; check that the target keeps new files",
        stored.entries, stored.bytes
    )))
}

/// The calls of restic that read packs.
struct Reading<'a> {
    /// Packs that are compared with their hashes.
    hashed: Vec<&'a str>,
    /// What `restic check` decrypts.
    checked: Vec<Subset>,
}

/// Chooses the packs that this node has not read before, and each day a part of the others.
fn plan<'a>(packs: &'a BTreeSet<String>, known: &Checked, day: i64, is_tiny: bool) -> Reading<'a> {
    let all = || packs.iter().map(String::as_str);
    let new: Vec<&str> = all().filter(|pack| !known.packs.contains(*pack)).collect();
    let has_few = packs.len() <= FEW_PACKS;
    if (has_few && is_tiny) || new.len() > packs.len() / 2 {
        return Reading { hashed: Vec::new(), checked: vec![Subset::ALL] };
    }
    let part = (day != known.day).then(|| Subset::in_turn(day, PARTS));
    if !has_few {
        // Each check would walk through all trees again.
        return Reading { hashed: new, checked: part.into_iter().collect() };
    }
    let (wanted, others): (Vec<&str>, Vec<&str>) =
        all().partition(|pack| new.contains(pack) || part.is_some_and(|part| part.has(pack)));
    Reading { hashed: Vec::new(), checked: Subset::covering(&wanted, &others) }
}

/// Checks the structure of a repository, and reads the packs that [`plan`] chooses.
fn read_back(job: &Job, repository: &Open<'_>, is_tiny: bool) -> Result<(), ResticError> {
    let (restic, path) = (&repository.restic, repository.dir.join(CHECKED));
    let known = fs::read(&path).ok().and_then(|bytes| serde_json::from_slice(&bytes).ok());
    let (known, day): (Checked, _) = (known.unwrap_or_default(), job.now().as_millis() / DAY_MS);
    let packs = restic.packs()?;
    // After damage was found, everything is read again until it is gone.
    drop(fs::remove_file(&path));
    let Reading { hashed, checked } = plan(&packs, &known, day, is_tiny);
    hashed.into_iter().try_for_each(|pack| read_pack(repository, pack))?;
    if checked.is_empty() {
        restic.read(&["check"]).run()?;
    }
    for subset in checked {
        restic.read(&["check", &subset.to_string()]).run()?;
    }
    // Without the file, as on a full disk, the next backup reads more.
    drop(fs::write(path, serde_json::to_vec(&Checked { packs, day }).map_err(io::Error::from)?));
    Ok(())
}

/// A pack is named after its hash.
fn read_pack(repository: &Open<'_>, pack: &str) -> Result<(), ResticError> {
    let mut digester = Digester::default();
    let read = repository.restic.read(&["cat", "pack", pack]);
    read.stream(|output| io::copy(output, &mut digester).map(drop))?;
    if digester.finish().hex() == pack {
        return Ok(());
    }
    Err(ResticError::Failed(format!("pack {pack} does not match its hash")))
}

fn damaged(error: ResticError) -> io::Error {
    if !matches!(error, ResticError::Failed(_)) {
        return io::Error::other(error);
    }
    io::Error::other(format!(
        "backups in the target are damaged or cannot be read; back up to another target now, and see \
         \"Damaged backups\" in the guide to backups: {error}"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    const OLD: [&str; 4] = ["00", "1f", "46", "ff"];
    const NEW: [&str; 2] = ["45", "c3"];

    /// Returns the packs that restic decrypts on a day, if the older ones were read on day 0.
    fn decrypted(day: i64, is_tiny: bool) -> Vec<String> {
        let known = Checked { packs: OLD.map(str::to_owned).into(), day: 0 };
        let packs: BTreeSet<String> = OLD.into_iter().chain(NEW).map(str::to_owned).collect();
        let checked = plan(&packs, &known, day, is_tiny).checked;
        packs.into_iter().filter(|pack| checked.iter().any(|it| it.has(pack))).collect()
    }

    #[test]
    fn only_the_added_packs_of_a_small_repository_are_read_unless_its_volume_is_tiny() {
        assert_eq!(decrypted(0, false), NEW);
        assert_eq!(decrypted(0, true).len(), OLD.len() + NEW.len());
    }

    #[test]
    fn the_older_packs_of_a_small_repository_are_read_within_a_month() {
        let read: BTreeSet<String> = (1..=30).flat_map(|day| decrypted(day, false)).collect();
        assert_eq!(read.len(), OLD.len() + NEW.len());
    }
}
