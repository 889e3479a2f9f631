//! Tracks what the node's volumes and bind mounts hold, and which tasks write to them.

use crate::volumes::inspect::{Found, Query};
use crate::volumes::ledger::{Ledger, LedgerFile};
use crate::volumes::record::Record;
use crate::volumes::reserve::Reserve;
use crate::volumes::single_writer::{Writer, conflict, is_predecessor};
use crate::volumes::survey::Survey;
use crate::volumes::{DataRequests, Role, Spare, VolumeReport};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::PathBuf;
use tracing::error;
use weft_desired::Desired;
use weft_proto::object::{
    Content, DataId, DataReport, FileConflicts, ForeignWriter, Replica, StoredFiles, Task,
};
use weft_proto::spec::{DataSource, is_anonymous_in_engine};
use weft_proto::time::Timestamp;
use weft_proto::{NodeId, TaskId};
use weft_runtime::TaskObservation;

/// Maximum number of reported volumes, and of reported bind mounts. The managers keep every node's
/// report in memory. Enough for a full node whose tasks have several each.
const MAX_REPORTED: usize = 4_000;

/// Maximum number of directories whose kind of files is reported. Each may have a long file name, and
/// managers ignore a report above 2 MiB. Tasks do not overlap on the others.
const MAX_INSPECTED: usize = 1_000;

/// Precision of reported times, in milliseconds. Each change of a report is a write to the
/// cluster's state.
const MINUTE_MS: i64 = 60_000;

/// A task that runs or is about to, or that has stopped since its sources were last inspected.
#[derive(Debug)]
struct User {
    replica: Replica,
    writes: BTreeSet<DataSource>,
    /// Number of its sources that were tracked when it was admitted.
    tracked: usize,
    /// When it stopped.
    stopped: Option<Timestamp>,
}

#[derive(Debug)]
pub(super) struct Inventory {
    /// The node's ID and host name, which names of volumes may contain.
    node: (NodeId, String),
    pub(super) survey: Survey,
    pub(super) ledger: Ledger,
    file: LedgerFile,
    /// `None` unless it is known to be complete.
    pub(super) reserve: Option<Reserve>,
    pub(super) found: BTreeMap<DataSource, Found>,
    pub(super) file_conflicts: FileConflicts,
    pub(super) stored_files: BTreeMap<DataSource, StoredFiles>,
    pub(super) foreign_writers: Vec<ForeignWriter>,
    /// The bytes that spares take on their disks, by their directories.
    pub(super) spare_sizes: BTreeMap<PathBuf, u64>,
    users: BTreeMap<TaskId, User>,
    pub(super) new_id: fn() -> u64,
}

impl Inventory {
    pub(super) fn open(
        node: (NodeId, String),
        dir: PathBuf,
        file: PathBuf,
        new_id: fn() -> u64,
    ) -> Self {
        let mut file = LedgerFile::at(file);
        let ledger = file.read().inspect_err(|why| error!("{why}")).unwrap_or_default();
        let (found, users) = (BTreeMap::new(), BTreeMap::new());
        Inventory {
            node,
            survey: Survey::new(dir),
            ledger,
            file,
            reserve: None,
            file_conflicts: FileConflicts::default(),
            stored_files: BTreeMap::new(),
            foreign_writers: Vec::new(),
            spare_sizes: BTreeMap::new(),
            found,
            users,
            new_id,
        }
    }

    /// Reads the ledger if that has failed so far. Without it, an emptied volume looks like a new
    /// one, so nothing is started, deleted or reported.
    pub(super) fn load(&mut self) -> Result<(), String> {
        if !self.file.is_read() {
            self.ledger = self.file.read()?;
        }
        Ok(())
    }

    /// Returns the sources that a task mounts or its image declares, and whether it can write to
    /// each.
    pub(super) fn sources(&self, task: &Task) -> BTreeMap<DataSource, bool> {
        let mut sources = BTreeMap::new();
        let mounts = task.data_mounts(Some((self.node.0, &self.node.1))).into_iter();
        // Others write to a read-only bind mount, and may empty it.
        for mount in mounts.filter(|mount| mount.writable || mount.volume.is_some()) {
            *sources.entry(mount.source).or_default() |= mount.writable;
        }
        if task.spec.image.is_some() {
            let prefix = task.volume_prefix();
            let remembered = self.ledger.records.keys().map(DataSource::as_str);
            let names = self.survey.names().map(String::as_str).chain(remembered);
            let declared =
                names.filter(|name| name.starts_with(&prefix) && task.keeps_image_volume(name));
            sources.extend(declared.map(|name| (DataSource::Volume(name.to_owned()), true)));
        }
        sources
    }

    /// Checks whether the node watches over a source. Bind mounts count only if the managers ask
    /// about them.
    pub(super) fn is_tracked(&self, source: &DataSource) -> bool {
        matches!(source, DataSource::Volume(_)) || self.ledger.requested.contains(source)
    }

    /// Returns what a source held when it was last inspected; `None` if that failed.
    pub(super) fn content(&self, source: &DataSource) -> Option<Content> {
        let found = Some(*self.found.get(source)?);
        Some(self.ledger.records.get(source).unwrap_or(&Record::default()).content(found))
    }

    /// Inspects a source, and updates what is remembered of it.
    pub(super) async fn refresh(&mut self, source: &DataSource, walk: bool) {
        let record = self.ledger.records.get(source);
        let query = Query {
            volume: false,
            walk: walk || record.is_some_and(Record::needs_fingerprint),
            mark: record.filter(|record| record.wants_id()).map(|_| DataId((self.new_id)())),
            former: record.and_then(Record::former_id),
        };
        let Some(found) = self.survey.inspect(source, record, query).await else {
            self.found.remove(source);
            return;
        };
        self.found.insert(source.clone(), found);
        // Files that were deleted after a task had stopped were not deleted by it.
        let ran_then = |user: &User| match (found, user.stopped) {
            (Found::Local(files), Some(stopped)) => files.touched <= stopped,
            _ => true,
        };
        let written =
            self.users.values().any(|user| user.writes.contains(source) && ran_then(user));
        if let Some(record) = self.ledger.records.get_mut(source) {
            // An engine creates such a volume again whenever it is mounted.
            let remote = found == Found::Shared && matches!(source, DataSource::Volume(_));
            if remote {
                self.ledger.records.remove(source);
            } else {
                record.update(found, written);
            }
        }
    }

    /// Inspects the sources of a task, as the kind of volume that it uses.
    pub(super) async fn refresh_for(&mut self, task: &Task, source: &DataSource) {
        if !self.is_tracked(source) {
            return;
        }
        self.remember(task, source);
        self.refresh(source, false).await;
        // With a record, files that the engine copies from the image would at once count as data.
        if self.ledger.records.get(source).is_some_and(Record::is_blank) && !self.is_written(source)
        {
            self.ledger.records.remove(source);
        }
    }

    fn remember(&mut self, task: &Task, source: &DataSource) -> &mut Record {
        let of_process = task.spec.image.is_none() && matches!(source, DataSource::Volume(_));
        let record = self.ledger.records.entry(source.clone()).or_default();
        record.set_kind(of_process);
        if let Some(device) = self.survey.device(source).filter(|_| !of_process) {
            record.device = Some(device.clone());
        }
        record
    }

    /// Notes that a volume without data has just been filled from the image of a task.
    pub(super) async fn populated(&mut self, task: &Task, source: &DataSource) {
        let record = self.remember(task, source).clone();
        let query = Query { walk: true, ..Query::default() };
        let found = self.survey.inspect(source, Some(&record), query).await;
        if let Some(found) = found.filter(|_| !self.is_written(source)) {
            self.remember(task, source).populated(found);
        }
    }

    /// Registers a task that runs or is about to.
    pub(super) async fn admit(&mut self, task: &Task) {
        let sources = self.sources(task);
        for (source, writable) in &sources {
            if !self.is_tracked(source) {
                continue;
            }
            let is_bind = matches!(source, DataSource::Bind(_));
            self.remember(task, source);
            if let Some(epoch) = task.data_epoch.filter(|_| *writable) {
                self.refresh(source, is_bind).await;
                let fingerprint = match self.found.get(source) {
                    Some(Found::Local(files)) if is_bind => files.fingerprint,
                    Some(Found::Special | Found::Shared) => continue,
                    Some(Found::Local(_) | Found::Absent | Found::Opaque) | None => None,
                };
                self.remember(task, source).claim(task.replica(), epoch, fingerprint);
            }
            self.refresh(source, false).await;
        }
        let user = User {
            replica: task.replica(),
            writes: self.writes(task),
            tracked: self.tracked(task),
            stopped: None,
        };
        self.users.insert(task.id, user);
    }

    fn tracked(&self, task: &Task) -> usize {
        self.sources(task).keys().filter(|source| self.is_tracked(source)).count()
    }

    pub(super) fn writes(&self, task: &Task) -> BTreeSet<DataSource> {
        let stores = |source: &DataSource| self.found.get(source) != Some(&Found::Special);
        let sources = self.sources(task).into_iter();
        sources.filter(|(source, writable)| *writable && stores(source)).map(|(s, _)| s).collect()
    }

    fn is_written(&self, source: &DataSource) -> bool {
        self.users.values().any(|user| user.writes.contains(source))
    }

    /// Checks whether a task was admitted to write to a source, and has not been seen to stop.
    pub(super) fn is_admitted(&self, source: &DataSource) -> bool {
        self.users.values().any(|user| user.stopped.is_none() && user.writes.contains(source))
    }

    /// Returns where the files of a source are, if they were last found on the node's own disks.
    pub(super) fn local_path(&self, source: &DataSource) -> Option<PathBuf> {
        let path = self.survey.path(source, self.ledger.records.get(source));
        path.filter(|_| matches!(self.found.get(source), Some(Found::Local(_))))
    }

    /// Checks whether a task may write to a source beside another task of its replica.
    pub(super) fn may_overlap(&self, task: &Task, other: &Task, source: &DataSource) -> bool {
        let node = (self.node.0, self.node.1.as_str());
        let files = self.stored_files.get(source);
        is_predecessor(other, task) && files.is_some_and(|it| task.may_overlap_on(source, it, node))
    }

    /// Returns a task that `task` has to wait for, and the source that both write to. It does not wait
    /// for its predecessor on the `shared` sources.
    pub(super) fn other_writer(
        &self,
        task: &Task,
        shared: &BTreeSet<DataSource>,
        desired: &Desired,
        seen: &BTreeMap<TaskId, TaskObservation>,
    ) -> Option<(String, DataSource)> {
        let own = self.writes(task);
        if own.is_empty() {
            return None;
        }
        let unshared = &own - shared;
        seen.iter().filter(|(id, _)| **id != task.id).find_map(|(id, seen)| {
            let user = self.users.get(id);
            if !runs(seen) && (user.is_none() || seen.exit().is_some()) {
                return None;
            }
            let other = desired.tasks.get(id);
            let sources = other.map(|other| self.writes(other));
            let sources = sources.as_ref().or(user.map(|user| &user.writes));
            let overlaps = other.is_some_and(|other| is_predecessor(other, task));
            let exclusive = if overlaps { &unshared } else { &own };
            let source = conflict(task, exclusive, Writer { task: other, sources })?;
            let name = other.map(Task::name).or(user.map(|user| user.replica.to_string()));
            Some((name.unwrap_or_else(|| format!("task {}", id.short())), source.clone()))
        })
    }

    /// Takes in the managers' requests.
    pub(super) fn request(&mut self, requests: &DataRequests) {
        self.ledger.number = self.ledger.number.max(requests.stored);
        self.ledger.requested.clone_from(&requests.sources);
        for (source, choice) in &requests.choices {
            let of_process = self.survey.is_only_of_processes(source);
            let record = self.ledger.records.entry(source.clone()).or_default();
            if record.is_blank() {
                record.set_kind(of_process);
            }
            record.choose(choice);
        }
    }

    /// Forgets a volume that was deleted on request.
    pub(super) fn forget(&mut self, name: &str) {
        let source = DataSource::Volume(name.to_owned());
        self.ledger.records.remove(&source);
        self.found.remove(&source);
        let spares = self.ledger.spares.values_mut().filter(|spare| spare.volume == name);
        spares.for_each(|spare| spare.role = Role::Trash);
    }

    /// Inspects sources: `all` of them, or those whose first write is awaited and those of tasks
    /// that have stopped.
    pub(super) async fn update(
        &mut self,
        desired: &Desired,
        seen: &BTreeMap<TaskId, TaskObservation>,
        all: bool,
    ) {
        // Tasks that an earlier daemon started, or whose sources were not all known.
        for task in desired.tasks.values().filter(|task| seen.get(&task.id).is_some_and(runs)) {
            let user = self.users.get(&task.id);
            if user.is_none_or(|user| all && user.tracked < self.tracked(task)) {
                self.admit(task).await;
            }
        }
        self.note_stops(seen);
        let stopped = self.users.values().filter(|user| user.stopped.is_some());
        let mut due: BTreeSet<DataSource> =
            stopped.flat_map(|user| &user.writes).chain(self.awaited()).cloned().collect();
        if all {
            due.extend(self.reported());
            self.found.retain(|source, _| due.contains(source));
        }
        due.retain(|source| self.is_tracked(source) || self.ledger.records.contains_key(source));
        for source in &due {
            self.refresh(source, self.is_candidate(source)).await;
        }
        // A task counts until its last writes have been seen.
        let found = &self.found;
        let seen_last = |source: &DataSource| found.contains_key(source) || !due.contains(source);
        self.users.retain(|_, user| user.stopped.is_none() || !user.writes.iter().all(seen_last));
        // Before the first assignments, a running task may not be known.
        let unknown = seen.iter().any(|(id, seen)| runs(seen) && !self.users.contains_key(id));
        let users = &self.users;
        self.ledger.records.retain(|source, record| {
            let writers = || users.values().filter(|user| user.writes.contains(source));
            if due.contains(source) && found.contains_key(source) && !unknown {
                record.release(|replica| writers().any(|user| user.replica == *replica));
            }
            !record.is_blank() || writers().next().is_some()
        });
    }

    /// Notes which tasks have stopped.
    pub(super) fn note_stops(&mut self, seen: &BTreeMap<TaskId, TaskObservation>) {
        for (id, user) in &mut self.users {
            user.stopped = match seen.get(id) {
                Some(seen) => seen.exit().map(|exit| exit.at.into()),
                None => Some(user.stopped.unwrap_or_default()),
            };
        }
    }

    /// Lists the sources whose report changes with the next write of a running task.
    pub(super) fn awaited(&self) -> impl Iterator<Item = &DataSource> {
        let awaits = |source: &&DataSource| {
            self.ledger.records.get(*source).is_some_and(Record::awaits_write)
        };
        self.users.values().flat_map(|user| &user.writes).filter(awaits)
    }

    /// Checks whether a user may have to compare this copy with others: a service mounts it, and no
    /// task has used it here.
    fn is_candidate(&self, source: &DataSource) -> bool {
        matches!(source, DataSource::Volume(_))
            && self.ledger.requested.contains(source)
            && !self.ledger.records.contains_key(source)
    }

    /// Lists the sources to report, those that tasks have used first.
    fn reported(&self) -> BTreeSet<DataSource> {
        let is_bind = |source: &&DataSource| matches!(source, DataSource::Bind(_));
        let binds = self.ledger.requested.iter().filter(is_bind).take(MAX_REPORTED).cloned();
        let volumes = self.reported_names().map(|name| DataSource::Volume(name.clone()));
        let records = self.ledger.records.keys().take(2 * MAX_REPORTED).cloned();
        records.chain(binds).chain(volumes.take(MAX_REPORTED)).collect()
    }

    /// Lists the node's volumes, without the engine's anonymous ones that no task has used.
    fn reported_names(&self) -> impl Iterator<Item = &String> {
        self.survey.names().filter(|name| {
            !is_anonymous_in_engine(name)
                || self.ledger.records.contains_key(&DataSource::Volume((*name).clone()))
        })
    }

    /// Checks whether only the engine's empty volume is left of data that has gone elsewhere.
    pub(super) fn is_vacant(&self, name: &str) -> bool {
        self.ledger.vacated.contains(name) && {
            let source = DataSource::Volume(name.to_owned());
            !self.ledger.records.contains_key(&source)
                && self.content(&source) == Some(Content::Empty)
        }
    }

    /// Raises the number of the next report, and returns it.
    pub(super) fn next_number(&mut self) -> u64 {
        self.ledger.number = self.ledger.number.max(1).saturating_add(1);
        self.ledger.number
    }

    /// Writes and syncs what is remembered.
    pub(super) async fn save(&mut self) -> io::Result<()> {
        self.file.save(&self.ledger).await
    }

    /// Fills in the node's report.
    pub(super) fn report(&self, report: &mut VolumeReport) {
        if !self.file.is_read() {
            return;
        }
        if self.survey.is_complete() {
            let names = self.reported_names().filter(|name| !self.is_vacant(name));
            report.names = Some(names.take(MAX_REPORTED).cloned().collect());
        }
        let copies = self.reported().into_iter().filter_map(|source| {
            if self.is_vacant(source.as_str()) {
                return None;
            }
            let found = self.found.get(&source).copied();
            let mut copy = match self.ledger.records.get(&source) {
                Some(record) => record.report(found, self.is_written(&source)),
                None => Record::default().report(Some(found?), false),
            };
            if let (true, Some(Found::Local(files))) = (self.is_candidate(&source), found) {
                let minute = |at: Timestamp| at.as_millis() - at.as_millis() % MINUTE_MS;
                copy.modified = files.modified.map(|at| Timestamp::from_millis(minute(at)));
            }
            Some((source, copy))
        });
        let copies: BTreeMap<_, _> = copies.collect();
        let spares: Vec<_> = self
            .ledger
            .spares
            .values()
            .filter_map(|spare| spare.report(self.spare_sizes.get(&spare.dir).copied()))
            .take(MAX_REPORTED)
            .collect();
        let removed: Vec<_> =
            self.ledger.spares.values().filter_map(Spare::report_removed).collect();
        // An empty report means that the node has not looked yet, so it only follows another one.
        if !copies.is_empty()
            || !spares.is_empty()
            || !removed.is_empty()
            || !self.foreign_writers.is_empty()
            || !report.data.is_empty()
            || self.ledger.number > 0
        {
            report.data = DataReport {
                number: self.ledger.number.max(1),
                copies,
                spares,
                removed,
                replaced_files: self.file_conflicts.replaced.clone(),
                skipped_files: self.file_conflicts.skipped.clone(),
                stored_files: self.stored_files.clone().into_iter().take(MAX_INSPECTED).collect(),
                foreign_writers: self.foreign_writers.clone(),
            };
        }
    }
}

fn runs(seen: &TaskObservation) -> bool {
    matches!(seen, TaskObservation::Starting | TaskObservation::Running { .. })
}
