//! Backs volumes up: their files as at one instant, or the output of a command.
//!
//! restic reads an overlay of the volume. Its upper layer has every name as at that instant, with copies
//! of the files that are being written, and references to the others. If one of those changes before
//! restic is done, the snapshot is void, and the file is copied for the next one.

use crate::volume_jobs::consistent_copy::{
    Copying, Fill, SETTLE_TIME, capture, is_trusted, live_pass, measure,
};
use crate::volume_jobs::dump::dump;
use crate::volume_jobs::job::Job;
use crate::volume_jobs::remove_dir;
use crate::volume_jobs::repository::{Open, PROCESS_TAG, open_all, store};
use crate::volume_jobs::verify::{Stored, accept};
use crate::volumes::{Located, Role, Spare};
use std::io::{BufReader, BufWriter, Write};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;
use std::{fs, io, thread};
use weft_proto::object::{CopyMode, DataId, JobEvent};
use weft_proto::time::Timestamp;
use weft_restic::ResticError;
use weft_runtime::TaskObservation;
use weft_snapshot::{Source, apply, check_room};

/// The directory with the layer, below the volume's work directory.
const DIRECTORY: &str = "backup";
/// A file in that, which exists while the layer has no copies.
const EMPTIED: &str = "emptied";
/// Files that tasks have written within this time are copied.
const QUIET_TIME: Duration = Duration::from_secs(10 * 60);
/// Number of attempts. The last one copies every file.
const ATTEMPTS: usize = 5;
/// Runs a command in the overlay, in a mount namespace of its own.
const IN_OVERLAY: [&str; 8] = [
    "unshare",
    "--mount",
    "--propagation",
    "slave",
    "sh",
    "-c",
    r#"mount -t overlay -o ro,nodev,metacopy=on,lowerdir=layer:volume weft view && cd view && exec "$@""#,
    "sh",
];

/// A volume whose backup fails does not keep the others from theirs.
pub(super) fn run(job: &Job) -> io::Result<()> {
    let order = job.order();
    let volumes = order.job.names().map(|name| job.locate(name)).collect::<io::Result<Vec<_>>>()?;
    // Before a task is paused or stopped, or a dump is taken, for nothing.
    if let Some(first) = volumes.first()
        && volumes.iter().all(|volume| volume.is_empty)
    {
        return Err(empty_error(first));
    }
    let (repositories, _) = open_all(job, order.target()?)?;
    let (files, dumps): (Vec<_>, Vec<_>) =
        volumes.into_iter().zip(&repositories).partition(|(_, it)| it.order.dump.is_none());
    let mut outcome = Ok(());
    let mut finish = |(volume, repository): &(Located, &Open<'_>), stored: io::Result<Stored>| {
        let data = DataId::known(volume.lineage);
        let accepted = stored.and_then(|stored| accept(job, repository, &stored, data));
        outcome = std::mem::replace(&mut outcome, Ok(())).and(accepted);
    };
    // Files first, because a dump may hang.
    if let Some(first) = files.first() {
        match with_layers(job, &files) {
            Ok(stored) => {
                files
                    .iter()
                    .zip(stored)
                    .for_each(|(one, it)| finish(one, unless_empty(&one.0, it)));
            }
            Err(error) => finish(first, Err(error)),
        }
    }
    for one @ (volume, repository) in &dumps {
        if let Some(order) = &repository.order.dump {
            finish(one, dump(job, volume, tags(volume), repository, order));
        }
    }
    outcome?;
    job.report(JobEvent::Done)
}

/// Keeps a backup of nothing from pushing a real one out. The managers hear only seconds later that a
/// task has filled or emptied its volume.
fn unless_empty(volume: &Located, stored: Stored) -> io::Result<Stored> {
    let has_only_root = stored.entries <= 1;
    if volume.is_empty || has_only_root {
        return Err(empty_error(volume));
    }
    Ok(stored)
}

fn empty_error(volume: &Located) -> io::Error {
    io::Error::other(format!("volume {} is empty, so it is not backed up", volume.name))
}

/// Stores the files of volumes, and gives the room of their copies back, however that ends.
fn with_layers(job: &Job, files: &[(Located, &Open<'_>)]) -> io::Result<Vec<Stored>> {
    let dirs = files.iter().map(|(volume, _)| Ok(job.work_dir(volume)?.join(DIRECTORY)));
    let dirs = dirs.collect::<io::Result<Vec<PathBuf>>>()?;
    dirs.iter().for_each(|dir| drop(fs::remove_file(dir.join(EMPTIED))));
    let stored = store_files(job, files, &dirs);
    let removed = dirs.iter().try_for_each(|dir| remove_unless_emptied(dir));
    stored.and_then(|stored| removed.map(|()| stored))
}

/// Removes the layer in a work directory, if a backup was interrupted while it had copies of files.
pub(super) fn drop_unfinished(spare: &Spare) -> io::Result<()> {
    if spare.role == Role::Work {
        remove_unless_emptied(&spare.dir.join(DIRECTORY))
    } else {
        Ok(())
    }
}

fn remove_unless_emptied(dir: &Path) -> io::Result<()> {
    if dir.join(EMPTIED).exists() { Ok(()) } else { remove_dir(dir) }
}

/// Keeps only the names and references of a layer. They take no room for content, and tell restic
/// next time which files it need not read.
fn empty(layer: &Copying, dir: &Path) -> io::Result<()> {
    fill_layer(dir, &mut |out| layer.source.empty_files(out))?;
    layer.finish(token(layer.referenced_before))?;
    fs::write(dir.join(EMPTIED), "")
}

fn tags(volume: &Located) -> &'static [&'static str] {
    if volume.of_process { &["--tag", PROCESS_TAG] } else { &[] }
}

fn store_files(
    job: &Job,
    files: &[(Located, &Open<'_>)],
    dirs: &[PathBuf],
) -> io::Result<Vec<Stored>> {
    let volumes: Vec<Located> = files.iter().map(|(volume, _)| volume.clone()).collect();
    let names: Vec<&str> = volumes.iter().map(|volume| volume.name.as_str()).collect();
    let sizes = measure(job, &volumes)?;
    let is_stop = job.order().job.mode == CopyMode::Stop;
    let deliver = &mut |index: usize, fill: Fill<'_>| fill_layer(&dirs[index], fill);
    // Where copies could take half of the free room, only files that change from now on are copied.
    let needed = sizes.iter().sum::<u64>().saturating_mul(2);
    let has_room = volumes.iter().all(|volume| {
        job.in_memory(&volume.name).is_none() && check_room(&volume.path, needed).is_ok()
    });
    if !has_room {
        // Files of a task that has just stopped would be copied too.
        job.sleep(SETTLE_TIME)?;
    }
    let quiet_since = if has_room { quiet_since(job, &names) } else { job.now() };
    let mut parents: Vec<_> = files.iter().map(|(_, repository)| repository.parent()).collect();
    for attempt in 1..=ATTEMPTS {
        // Tasks are stopped only once.
        let references = (!is_stop && attempt < ATTEMPTS).then_some(quiet_since);
        let layers =
            volumes.iter().zip(dirs).map(|(volume, dir)| layer(job, volume, dir, references));
        let mut layers = layers.collect::<io::Result<Vec<_>>>()?;
        let at = capture(job, &names, &mut layers, deliver)?;
        if is_stop {
            job.report(JobEvent::Captured)?;
        }
        job.step("storing");
        let mut stored = Vec::new();
        for (index, ((volume, repository), layer)) in files.iter().zip(&layers).enumerate() {
            let snapshot = repository.locking(|| {
                let call = repository.backup(
                    at,
                    parents[index].as_deref(),
                    &[tags(volume), &["data"]].concat(),
                );
                store(
                    job,
                    match layer.referenced_before {
                        Some(_) => call.within(dirs[index].clone(), &IN_OVERLAY),
                        None => call.within(dirs[index].join("layer"), &[]),
                    },
                )
            });
            let listing = layer.stats.listing;
            stored.push(snapshot.map(|snapshot| {
                parents[index] = Some(snapshot.clone());
                let (entries, bytes) = (listing.entries, listing.bytes);
                Stored { snapshot, at, entries, bytes, allocated: sizes[index].min(bytes) }
            }));
        }
        let has_references = layers.iter().any(|layer| layer.stats.references > 0);
        if has_references {
            job.step("checking that the stored files have not changed");
            live_pass(job, &mut layers, deliver)?;
        }
        layers.iter().try_for_each(|layer| layer.finish(token(layer.referenced_before)))?;
        let is_void = has_references && layers.iter().any(|it| it.stats.broken_references > 0);
        let is_retried = |it: &Result<_, _>| matches!(it, Ok(_) | Err(ResticError::Incomplete(_)));
        if !is_void || !stored.iter().all(is_retried) {
            layers.iter().zip(dirs).try_for_each(|(layer, dir)| empty(layer, dir))?;
            return stored.into_iter().collect::<Result<_, _>>().map_err(io::Error::other);
        }
    }
    Err(io::Error::other("its files keep changing"))
}

/// Returns the time before which a file was last written if it is not expected to change.
fn quiet_since(job: &Job, names: &[&str]) -> Timestamp {
    let starts = job.setting.data.writers(names).into_values().filter_map(|seen| {
        let TaskObservation::Running { started_at, .. } = seen else { return None };
        Some(Timestamp::from(started_at))
    });
    starts.min().unwrap_or(job.now()).max(job.now().before(QUIET_TIME))
}

/// Tells a layer with references from one without.
fn token(referenced_before: Option<Timestamp>) -> u64 {
    1 + u64::from(referenced_before.is_some())
}

/// Opens the layer of a volume. It is never synced, so it starts empty unless its last use ended well,
/// during this boot.
fn layer(
    job: &Job,
    volume: &Located,
    dir: &Path,
    references: Option<Timestamp>,
) -> io::Result<Copying> {
    for name in ["layer", "view"] {
        fs::create_dir_all(dir.join(name))?;
    }
    // The options of a mount cannot have every path.
    drop(fs::remove_file(dir.join("volume")));
    std::os::unix::fs::symlink(&volume.path, dir.join("volume"))?;
    let mut probe = Command::new(IN_OVERLAY[0]);
    probe.args(&IN_OVERLAY[1..]).arg("true").current_dir(dir).stderr(Stdio::null());
    let references = references.filter(|_| probe.status().is_ok_and(|status| status.success()));
    let mut source = Source::open(&volume.path, &dir.join("manifest"))?;
    let header = source.header();
    if header.token != token(references) || !is_trusted(job, &header)? {
        source = source.reset()?;
        remove_dir(&dir.join("layer/data"))?;
    }
    fs::create_dir_all(dir.join("layer/data"))?;
    let mut layer = Copying::begin(job, source, dir.join("spool"))?;
    layer.referenced_before = references;
    Ok(layer)
}

fn fill_layer(dir: &Path, fill: Fill<'_>) -> io::Result<()> {
    let (reader, writer) = io::pipe()?;
    thread::scope(|scope| {
        let applied = scope.spawn(|| apply(&mut BufReader::new(reader), &dir.join("layer/data")));
        let mut writer = BufWriter::new(writer);
        let filled = fill(&mut writer).and_then(|()| writer.flush());
        drop(writer);
        let applied = applied.join().unwrap_or_else(|_| Err(io::Error::other("internal error")));
        match filled {
            Err(error) if error.kind() != io::ErrorKind::BrokenPipe => Err(error),
            Ok(()) | Err(_) => applied,
        }
    })
}
