//! Opens the restic repositories of a job, and adds snapshots to them.

use crate::volume_jobs::job::{Job, RepositoryOrder, Target};
use crate::volume_jobs::rest_server;
use crate::volume_jobs::rest_server::Forwarder;
use chrono::DateTime;
use serde::Deserialize;
use std::fs::DirBuilder;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fs, io};
use weft_proto::migrate::Hostnames;
use weft_proto::object::{BackupLocation, BackupRecord, DataId, JobKind, repository_path};
use weft_proto::time::Timestamp;
use weft_proto::wire;
use weft_restic::{Call, Repository, ResticError, Snapshot};

/// Tags of snapshots: the output of a command; a volume of tasks without an image; the size, with and
/// without holes; the ID of the data; and the cluster that has made it.
pub(super) const DUMP_TAG: &str = "weft-dump";
pub(super) const PROCESS_TAG: &str = "weft-process";
pub(super) const BYTES_TAG: &str = "weft-bytes=";
pub(super) const ALLOCATED_TAG: &str = "weft-allocated=";
pub(super) const DATA_TAG: &str = "weft-data=";
pub(super) const WRITER_TAG: &str = "weft-writer=";
/// Beginning of the tag with the [`Hostnames`] that the data was written under. Every backup gets one,
/// since its absence means task names.
pub(super) const HOSTNAMES_TAG: &str = "weft-defaults=";

/// Maximum number of backups that are reported of a repository. Only an append-only one gets more.
const MAX_REPORTED: usize = 5_000;

/// In MiB. A new pack may be read back by a call of its own, but restic has several in its work
/// directory at a time.
const PACK_SIZE: &str = "64";
const PACK_SIZE_IN_MEMORY: &str = "16";

/// restic ends with the daemon, and yields to tasks.
const WRAPPER: [&str; 6] = ["setpriv", "--pdeathsig", "KILL", "nice", "-n", "5"];

/// An open repository.
pub(super) struct Open<'a> {
    pub(super) restic: Repository,
    pub(super) order: &'a RepositoryOrder,
    /// Its place among those of the job.
    pub(super) index: usize,
    /// As they were when it was opened, oldest first.
    pub(super) snapshots: Vec<Snapshot>,
    /// Has what this node remembers about it.
    pub(super) dir: PathBuf,
    pack_size: &'static str,
    /// Since when this cluster is the one that writes to it.
    writer: Option<Timestamp>,
    _forwarder: Option<Forwarder>,
}

/// Opens all of the job's repositories, and creates those that it may. Returns what the managers say to
/// their backups, before anything is added or removed.
pub(super) fn open_all<'a>(
    job: &Job,
    target: &'a Target,
) -> io::Result<(Vec<Open<'a>>, wire::JobReportResponse)> {
    job.step("opening the target");
    let repositories =
        target.repositories.iter().enumerate().map(|(at, it)| open(job, target, at, it));
    let repositories = repositories.collect::<io::Result<Vec<_>>>()?;
    *job.backups.lock() = repositories.iter().map(|it| records(&it.snapshots)).collect();
    let response = job.consult(wire::JobReport { opened: true, ..wire::JobReport::default() })?;
    Ok((repositories, response))
}

fn records(snapshots: &[Snapshot]) -> Vec<BackupRecord> {
    let record = |it: &Snapshot| BackupRecord {
        snapshot: it.id.clone(),
        at: it.at,
        bytes: it.number(BYTES_TAG).unwrap_or(0),
        dump: it.has(DUMP_TAG),
        hostnames: Hostnames::from_wire(it.number(HOSTNAMES_TAG).unwrap_or(0)),
        data: it.number(DATA_TAG).and_then(DataId::known),
        writer: it.number(WRITER_TAG).map(Timestamp::from_millis),
        ..BackupRecord::default()
    };
    let verified = || snapshots.iter().filter(|it| it.is_verified());
    verified().skip(verified().count().saturating_sub(MAX_REPORTED)).map(record).collect()
}

fn open<'a>(
    job: &Job,
    target: &Target,
    index: usize,
    order: &'a RepositoryOrder,
) -> io::Result<Open<'a>> {
    let (setting, mut forwarder) = (&job.setting, None);
    let location = match &target.location {
        BackupLocation::Node(node) if *node == setting.me => {
            rest_server::root(job, target).join(&order.path).to_string_lossy().into_owned()
        }
        BackupLocation::Node(_) => {
            let addr = forwarder.insert(Forwarder::start(job)?).addr;
            format!("rest:http://{addr}/{}/{}/", target.access_token.expose(), order.path)
        }
        BackupLocation::Directory(dir) => {
            let is_first = order.create && job.order().job.kind == JobKind::ClusterBackup;
            check_mounted(Path::new(dir), is_first)?;
            target.location.repository(&order.path).unwrap_or_default()
        }
        BackupLocation::Remote(_) => target.location.repository(&order.path).unwrap_or_default(),
    };
    let id = job.order().job.target.map(|id| id.to_string()).unwrap_or_default();
    let dir = setting.state_dir.join("restic").join(id).join(&order.path);
    // A listing may run beside another job, whose files these are.
    let (work_dir, pack_size) = if job.order().job.is_listing() {
        (None, PACK_SIZE)
    } else if let Some(dir) = job.instead_of(&setting.state_dir, &format!(".restic-{index}"))? {
        (Some(dir), PACK_SIZE_IN_MEMORY)
    } else {
        (Some(prepare(&dir)?), PACK_SIZE)
    };
    let cancel = job.cancel.clone();
    let restic = Repository {
        wrapper: WRAPPER.map(Into::into).into(),
        work_dir,
        is_cancelled: Arc::new(move || cancel.is_cancelled()),
        ..Repository::new(location, order.password.clone(), target.credentials.clone())
    };
    let snapshots = match restic.snapshots() {
        // It refuses to replace one that was only out of reach.
        Err(ResticError::NoRepository(said)) if order.create => match restic.init() {
            Ok(()) => Ok(Vec::new()),
            Err(ResticError::Failed(again)) => {
                Err(ResticError::NoRepository(format!("{said}; nor can it create them: {again}")))
            }
            Err(other) => Err(other),
        },
        Err(ResticError::NoRepository(_)) if order.optional => Ok(Vec::new()),
        listed => listed,
    };
    Ok(Open {
        restic,
        order,
        index,
        snapshots: snapshots.map_err(io::Error::other)?,
        dir,
        pack_size,
        writer: target.writer,
        _forwarder: forwarder,
    })
}

/// Creates restic's work directory, without what a restic that was killed has left.
fn prepare(dir: &Path) -> io::Result<PathBuf> {
    DirBuilder::new().recursive(true).mode(0o700).create(dir)?;
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        if entry.file_name().as_encoded_bytes().starts_with(b"restic-temp") {
            fs::remove_file(entry.path())?;
        }
    }
    Ok(dir.to_owned())
}

/// Keeps backups from going to the node's own disk, below a mount point with nothing mounted on it.
fn check_mounted(dir: &Path, is_first: bool) -> io::Result<()> {
    let expected =
        if is_first { dir.to_owned() } else { dir.join(repository_path(None)).join("config") };
    if expected.exists() {
        return Ok(());
    }
    Err(io::Error::other(format!(
        "the directory of the target {}: a dir:// target must be mounted on every node, while \
         node://NODE uses the disk of one{}",
        if is_first { "does not exist here" } else { "does not have the cluster's backups here" },
        if is_first {
            ""
        } else {
            "; if they are gone for good, remove the target and add it again"
        }
    )))
}

#[derive(Deserialize)]
struct Message {
    bytes_done: Option<u64>,
    snapshot_id: Option<String>,
}

impl Open<'_> {
    /// Prepares a call that adds a snapshot of the instant `at`.
    pub(super) fn backup(&self, at: Timestamp, parent: Option<&str>, more: &[&str]) -> Call<'_> {
        let time = DateTime::from_timestamp_millis(at.as_millis()).unwrap_or_default();
        let time = time.format("%Y-%m-%d %H:%M:%S").to_string();
        let tag = format!("{}{}", Snapshot::TIME_TAG, at.as_millis());
        let mut args = vec!["backup", "--json", "--pack-size", self.pack_size, "--host", "weft"];
        args.extend(["--time", &time, "--tag", &tag]);
        args.extend(parent.map_or(vec!["--force"], |parent| vec!["--parent", parent]));
        self.restic.call(&[&args, more].concat())
    }

    /// Lists the snapshots again, also for the job's next report.
    pub(super) fn list(&self, job: &Job) -> io::Result<Vec<Snapshot>> {
        let snapshots = self.restic.snapshots_again().map_err(io::Error::other)?;
        if let Some(backups) = job.backups.lock().get_mut(self.index) {
            *backups = records(&snapshots);
        }
        Ok(snapshots)
    }

    /// Returns the snapshot from which restic learns which files it has read before.
    pub(super) fn parent(&self) -> Option<String> {
        let mut snapshots = self.snapshots.iter();
        snapshots.rfind(|it| it.is_verified() && !it.has(DUMP_TAG)).map(|it| it.id.clone())
    }

    /// Runs a call that takes a lock. If a restic that is dead has left one, it removes that first.
    pub(super) fn locking<T>(
        &self,
        mut call: impl FnMut() -> Result<T, ResticError>,
    ) -> Result<T, ResticError> {
        match call() {
            Err(ResticError::Locked(_)) => {
                // By itself, restic knows a dead one only on this machine, or after 30 minutes.
                let all = self.has_only_former_locks().unwrap_or(false).then_some("--remove-all");
                let args: Vec<&str> = ["unlock"].into_iter().chain(all).collect();
                self.restic.call(&args).run().and_then(|()| call())
            }
            done => done,
        }
    }

    /// Checks whether all locks are from before a user said that the former cluster is gone.
    fn has_only_former_locks(&self) -> io::Result<bool> {
        #[derive(Deserialize)]
        struct Lock {
            time: String,
        }
        let read = |args: &[&str]| self.restic.read(args).output().map_err(io::Error::other);
        for id in String::from_utf8_lossy(&read(&["list", "locks"])?).lines() {
            let Lock { time } = serde_json::from_slice(&read(&["cat", "lock", id])?)?;
            let at = DateTime::parse_from_rfc3339(&time).map_err(io::Error::other)?;
            if self.writer.is_none_or(|since| at.timestamp_millis() >= since.as_millis()) {
                return Ok(false);
            }
        }
        Ok(true)
    }
}

/// Runs a call from [`Open::backup`], and returns the ID of its snapshot.
pub(super) fn store(job: &Job, call: Call<'_>) -> Result<String, ResticError> {
    let mut snapshot = None;
    call.stream(|output| {
        weft_restic::lines(output, |line| {
            if let Ok(Message { bytes_done, snapshot_id }) = serde_json::from_slice(line) {
                job.progress(|it| {
                    it.done_bytes = bytes_done.unwrap_or(it.done_bytes).min(it.total_bytes)
                });
                snapshot = snapshot_id.or(snapshot.take());
            }
        })
    })?;
    snapshot.ok_or_else(|| ResticError::Failed("it has saved no snapshot".to_owned()))
}
