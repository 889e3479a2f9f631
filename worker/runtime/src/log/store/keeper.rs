//! Takes over output from the runtime, and deletes what exceeds the limits.

use super::backlog::Backlog;
use super::entry::{Entry, Outcome, create_dir, read_json};
use super::rotations::Rotations;
use super::{LogStore, RETENTION_FILE, retention};
use crate::engine::DiskSpace;
use crate::log::LogRotation;
use crate::log::follow::blocking;
use crate::{Exit, ExitReason, LogQuery, Tail, TaskObservation};
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::time::{Duration, SystemTime};
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tracing::{debug, warn};
use weft_kernel::durable;
use weft_proto::TaskId;
use weft_proto::error_chain::error_chain;

/// Number of tasks whose output is taken over at a time.
const CONCURRENT_TASKS: usize = 4;
/// Time for one task, by which a hung engine can delay its removal. Docker sends 30 MB in seconds.
const TIMEOUT: Duration = Duration::from_secs(60);
/// Time after which an engine has written a line that it has given a timestamp.
const SETTLED_AFTER: Duration = Duration::from_millis(250);
/// Bytes of text that are copied at once.
const BATCH_BYTES: usize = 256 << 10;
/// Pause between looks at the runtime, so that a burst of changes is handled at once.
const OBSERVE_PAUSE: Duration = Duration::from_millis(100);
/// Shortest and longest time between checks of the limits.
const SWEEP_PAUSE: Duration = Duration::from_secs(2);
const SWEEP_INTERVAL: Duration = Duration::from_secs(60);

impl LogStore {
    /// Keeps the store current. Never returns.
    pub async fn run(self: Arc<Self>) {
        // Log collectors mount it. A failure is reported when there is output to keep.
        _ = create_dir(&self.dir);
        let sweeps = async {
            loop {
                _ = timeout(SWEEP_INTERVAL, self.grown.notified()).await;
                let store = Arc::clone(&self);
                if let Err(error) = blocking(move || store.sweep()).await {
                    warn!(%error, "cannot apply the limits of logs");
                }
                sleep(SWEEP_PAUSE).await;
            }
        };
        tokio::select! {
            () = self.watch_tasks() => {}
            () = sweeps => {}
        }
    }

    /// Takes over what a task has written. Call it before the task is removed from the runtime.
    pub async fn keep(&self, task: TaskId, exit: Option<&Exit>) {
        let Some(entry) = self.entry(task) else { return };
        let _writing = entry.writing.lock().await;
        let never_ran = exit.is_some_and(|exit| matches!(exit.reason, ExitReason::NotStarted(_)));
        if never_ran || entry.end().is_some() {
            return;
        }
        let exit = exit.map(|exit| (exit.at, Outcome::of(exit)));
        if let Err(error) = self.take_over(Arc::clone(&entry), exit).await {
            warn!(%task, error = error_chain(&error), "the output of a task is not kept");
        }
        entry.backlog.lock().take_if(|_| exit.is_some());
        self.grown.notify_one();
    }

    /// Continues the log of a task that has run before. Call it between its preparation and its start.
    pub async fn resume(&self, task: TaskId) {
        let Some(entry) = self.entry(task) else { return };
        let Some(end) = entry.end() else { return };
        let _writing = entry.writing.lock().await;
        let (target, dir) = (Arc::clone(&entry), self.runtime.log_dir(task));
        let resumed = blocking(move || {
            let next = target.begin()?;
            // A process writes to its newest file, whose number must follow those that are kept.
            if let Some(dir) = &dir {
                crate::log::writer::append(dir, next)?;
            }
            target.commit(next, dir.is_none().then_some(end.at), None, None)
        });
        if let Err(error) = resumed.await {
            warn!(%task, %error, "the further output of a task is not kept");
        }
    }

    async fn watch_tasks(&self) {
        let rotations = Rotations::new()
            .inspect_err(|error| warn!(%error, "no inotify: output is kept only when tasks exit"))
            .ok();
        let mut changes = self.runtime.changes();
        changes.mark_changed();
        let looks = futures::stream::unfold(changes, |mut changes| async move {
            tokio::select! {
                Ok(()) = changes.changed() => {}
                () = self.registered.notified() => {}
            }
            sleep(OBSERVE_PAUSE).await;
            Some((self.runtime.observe(), changes))
        });
        let mut looks = std::pin::pin!(looks);
        let mut known: BTreeMap<TaskId, TaskObservation> = BTreeMap::new();
        let (mut due, mut busy) = (Vec::new(), BTreeSet::new());
        let mut jobs = FuturesUnordered::new();
        loop {
            // Every arm is cancel-safe.
            tokio::select! {
                Some(mut seen) = looks.next() => {
                    seen.retain(|task, _| self.entry(*task).is_some_and(|it| it.end().is_none()));
                    let changed = seen.iter().filter(|(task, now)| known.get(*task) != Some(*now));
                    due.extend(changed.map(|(task, _)| (*task, Cause::Changed)));
                    known = seen;
                }
                Some(tasks) = async { rotations.as_ref()?.next().await } => {
                    // At once: the task may be busy with a copy for several more rotations.
                    for entry in tasks.iter().filter_map(|task| self.entry(*task)) {
                        entry.backlog.lock().iter_mut().for_each(Backlog::refresh);
                    }
                    due.retain(|(task, _)| !tasks.contains(task));
                    due.extend(tasks.into_iter().map(|task| (task, Cause::Rotated)));
                }
                Some(task) = jobs.next() => {
                    busy.remove(&task);
                }
            }
            due.retain(|(task, cause)| {
                let starts = busy.len() < CONCURRENT_TASKS && busy.insert(*task);
                if starts {
                    jobs.push(self.handle(
                        *task,
                        *cause,
                        known.get(task).cloned(),
                        rotations.as_ref(),
                    ));
                }
                !starts
            });
        }
    }

    async fn handle(
        &self,
        task: TaskId,
        cause: Cause,
        seen: Option<TaskObservation>,
        rotations: Option<&Rotations>,
    ) -> TaskId {
        match seen {
            Some(TaskObservation::Exited(exit)) => self.keep(task, Some(&exit)).await,
            Some(TaskObservation::Running { .. }) if cause == Cause::Rotated => {
                self.keep(task, None).await
            }
            Some(TaskObservation::Running { .. }) => {
                if let Some(rotations) = rotations
                    && let Ok(Some(rotation)) =
                        timeout(TIMEOUT, self.runtime.log_rotation(task)).await
                {
                    if let Err(error) = rotations.watch(task, &rotation.dir) {
                        debug!(%task, %error, "output is kept only when the task exits");
                    }
                    if self.open_backlog(task, rotation).is_some_and(|it| it.has_rotated()) {
                        self.keep(task, None).await;
                    }
                }
                // Links are cheap, and log collectors read them.
                if self.runtime.log_dir(task).is_some() {
                    self.keep(task, None).await;
                }
            }
            Some(TaskObservation::Prepared | TaskObservation::Starting) | None => {}
        }
        task
    }

    /// Starts to hold a container's files, unless that is done already. Returns those that are held.
    fn open_backlog(&self, task: TaskId, rotation: LogRotation) -> Option<Backlog> {
        let entry = self.entry(task)?;
        let mut backlog = entry.backlog.lock();
        if backlog.is_none() {
            *backlog = Backlog::open(rotation.json?);
        }
        backlog.clone()
    }

    async fn take_over(
        &self,
        entry: Arc<Entry>,
        exit: Option<(SystemTime, Outcome)>,
    ) -> io::Result<()> {
        let task = entry.owner().task;
        if let Some(dir) = self.runtime.log_dir(task) {
            return blocking(move || {
                entry.commit(entry.link(&dir, exit.is_some())?, None, None, exit)
            })
            .await;
        }
        let now = self.clock.now();
        let passed = exit.and_then(|(at, _)| now.duration_since(at).ok()).unwrap_or_default();
        sleep(SETTLED_AFTER.saturating_sub(passed)).await;
        let before = Some(now).max(entry.kept().copied_before).filter(|_| exit.is_none());
        let deadline = Instant::now() + TIMEOUT;
        // It may have exited before it was seen running.
        if entry.backlog.lock().is_none()
            && let Some(rotation) = timeout_at(deadline, self.runtime.log_rotation(task)).await?
        {
            self.open_backlog(task, rotation);
        }
        entry.backlog.lock().iter_mut().for_each(Backlog::refresh);
        let backlog = entry.backlog.lock().clone();
        match backlog {
            Some(backlog) => blocking(move || copy_files(&entry, &backlog, before, exit)).await,
            None => {
                let before =
                    timeout_at(deadline, self.before_unfinished_line(&entry, before)).await??;
                let next = timeout_at(deadline, self.copy_from_engine(Arc::clone(&entry), before))
                    .await??;
                blocking(move || entry.commit(next, before, None, exit)).await
            }
        }
    }

    /// Moves the end of a copy `before` a line that is still being written. Docker gives its further
    /// pieces the time of the first, so a later copy would not get them from the engine.
    async fn before_unfinished_line(
        &self,
        entry: &Entry,
        before: Option<SystemTime>,
    ) -> io::Result<Option<SystemTime>> {
        if before.is_none() {
            return Ok(None);
        }
        let query = LogQuery { tail: Tail::Last(1), ..LogQuery::default() };
        let mut lines =
            self.runtime.logs(entry.owner().task, query).await.map_err(io::Error::other)?;
        let last = lines.next().await.transpose().map_err(io::Error::other)?;
        Ok(match last.filter(|last| last.partial) {
            Some(last) => before.min(Some(last.time)).max(entry.kept().copied_before),
            None => before,
        })
    }

    /// Returns the number of the next file.
    async fn copy_from_engine(
        &self,
        entry: Arc<Entry>,
        before: Option<SystemTime>,
    ) -> io::Result<u64> {
        let (task, since) = (entry.owner().task, entry.kept().copied_before);
        let query = LogQuery { since, ..LogQuery::default() };
        let mut lines = self.runtime.logs(task, query).await.map_err(io::Error::other)?;
        let target = Arc::clone(&entry);
        let mut number = blocking(move || target.begin()).await?;
        let (mut batch, mut size) = (Vec::new(), 0);
        while let Some(line) = lines.next().await {
            let line = line.map_err(io::Error::other)?;
            if before.is_none_or(|before| line.time < before) {
                size += line.bytes.len() + size_of_val(&line);
                batch.push(line);
            }
            if size >= BATCH_BYTES {
                let (target, full) = (Arc::clone(&entry), std::mem::take(&mut batch));
                number = blocking(move || target.append(number, &full)).await?;
                size = 0;
            }
        }
        blocking(move || Ok(entry.append(number, &batch)? + 1)).await
    }

    /// Applies the limits. Continues after an error, and returns the first.
    pub(super) fn sweep(&self) -> io::Result<()> {
        let (limits, now) = (*self.retention.lock(), self.clock.now());
        let entries = self.all();
        let mut present = self.assigned.lock().clone();
        present.extend(self.runtime.observe().into_keys());
        for gone in entries.iter().filter(|entry| !present.contains(&entry.owner().task)) {
            gone.backlog.lock().take();
        }
        let logs = entries.iter().map(|entry| retention::Log {
            owner: entry.owner(),
            kept: entry.kept(),
            is_present: present.contains(&entry.owner().task),
        });
        let mut outcome = Ok(());
        for (task, cut) in retention::plan(logs.collect(), limits, DiskSpace::of(&self.dir), now) {
            let Some(entry) = self.entry(task) else { continue };
            // Waits for its turn: the copies of a noisy container may follow each other without a gap.
            let _writing = entry.writing.blocking_lock();
            outcome = outcome.and(match cut {
                retention::Cut::Oldest(bytes) => entry.shorten(bytes),
                retention::Cut::All => {
                    entry.delete().map(|()| _ = self.entries.lock().remove(&task))
                }
            });
        }
        let path = self.dir.join(RETENTION_FILE);
        if !limits.is_default() && Some(limits) != read_json(&path) {
            create_dir(&self.dir)?;
            durable::replace(&path, &serde_json::to_vec(&limits)?)?;
        }
        outcome
    }
}

fn copy_files(
    entry: &Entry,
    backlog: &Backlog,
    before: Option<SystemTime>,
    exit: Option<(SystemTime, Outcome)>,
) -> io::Result<()> {
    let (mut number, mut batch, mut size) = (entry.begin()?, Vec::new(), 0);
    let kept = entry.kept();
    let copied = backlog.read(kept.cursor, kept.copied_before, before, |line| {
        size += line.bytes.len() + size_of_val(&line);
        batch.push(line);
        if size >= BATCH_BYTES {
            (number, size) = (entry.append(number, &std::mem::take(&mut batch))?, 0);
        }
        Ok(())
    })?;
    copied.gaps.iter().for_each(|gap| entry.add_gap(*gap));
    entry.commit(entry.append(number, &batch)? + 1, before, Some(copied.cursor), exit)?;
    entry.backlog.lock().iter_mut().for_each(|it| it.release(&copied));
    Ok(())
}

/// Why a task needs attention.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Cause {
    Changed,
    Rotated,
}
