//! Tells the managers which directories a task and its replacement may share during an update, and
//! checks that again before the replacement starts.

use crate::volumes::NodeData;
use crate::volumes::inventory::Inventory;
use crate::volumes::single_writer::{is_predecessor, is_replica};
use crate::volumes::stored_files::{Locks, inspect};
use std::collections::{BTreeMap, BTreeSet};
use std::mem::discriminant;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep, timeout};
use weft_desired::Desired;
use weft_proto::object::{StoredFiles, Task};
use weft_proto::spec::DataSource;

/// Shortest and longest pause between two inspections of a directory. An outdated result costs at most
/// an overlap, since [`NodeData::confirm_overlap`] has the last word.
const INTERVAL_MIN: Duration = Duration::from_secs(5);
const INTERVAL_MAX: Duration = Duration::from_secs(60 * 60);
/// The pause is this many times as long as its last inspection, which limits those to 0.1% of a core.
const YIELD_FACTOR: u32 = 1_000;
/// The same without files. Then it is slow only on a busy machine, and the first upload is awaited.
const YIELD_FACTOR_WHEN_EMPTY: u32 = 10;
/// Time after which a replacement gives up the overlap. Enough for the largest directory on a cold SSD.
const START_TIMEOUT: Duration = Duration::from_secs(30);

/// A directory to inspect.
#[derive(Debug)]
struct Directory {
    source: DataSource,
    path: PathBuf,
    /// A task's label allows other files there, so only a database decides.
    thorough: bool,
    known: Option<StoredFiles>,
}

impl NodeData {
    /// Keeps the report up to date. Never returns.
    pub(super) async fn watch_stored_files(&self) {
        let mut pauses = BTreeMap::new();
        loop {
            sleep(INTERVAL_MIN).await;
            self.survey_stored_files(&mut pauses).await;
        }
    }

    /// Inspects what the node's tasks write to. `pauses` has the time until which a source is left alone.
    pub(super) async fn survey_stored_files(&self, pauses: &mut BTreeMap<DataSource, Instant>) {
        let desired = Arc::clone(&self.desired.borrow());
        let directories = {
            let inventory = self.inventory.lock().await;
            let wanted = desired.tasks.values().filter(|task| is_replica(task));
            let mut sources: BTreeSet<_> = wanted.flat_map(|task| inventory.writes(task)).collect();
            let now = Instant::now();
            pauses.retain(|source, until| *until > now && sources.contains(source));
            sources.retain(|source| !pauses.contains_key(source));
            self.directories(&inventory, &desired, &sources)
        };
        let paused: BTreeSet<DataSource> = pauses.keys().cloned().collect();
        let mut found: BTreeMap<DataSource, StoredFiles> = BTreeMap::new();
        for directory in directories {
            let (source, begun) = (directory.source.clone(), Instant::now());
            // Reading the locks holds up every program that takes one, and brief ones would keep
            // changing the report.
            let inspected = spawn_blocking(move || directory.inspect(&Locks::default())).await;
            let inspected = inspected.ok().flatten();
            let is_empty = matches!(inspected, Some((_, StoredFiles::Nothing)));
            let factor = if is_empty { YIELD_FACTOR_WHEN_EMPTY } else { YIELD_FACTOR };
            pauses.insert(source, begun + (begun.elapsed() * factor).min(INTERVAL_MAX));
            found.extend(inspected);
        }
        let mut inventory = self.inventory.lock().await;
        let kept = inventory.stored_files.iter().filter(|(source, _)| paused.contains(*source));
        found.extend(kept.map(|(source, files)| (source.clone(), files.clone())));
        if inventory.stored_files != found {
            inventory.stored_files = found;
            self.republish(&inventory);
        }
    }

    /// Inspects again what a task is about to share with its predecessor, since the last result may be
    /// minutes old. If that has changed, the report makes the managers stop the predecessor.
    /// Returns the sources that it may share.
    pub(super) async fn confirm_overlap(&self, task: &Task) -> BTreeSet<DataSource> {
        let desired = Arc::clone(&self.desired.borrow());
        let Some(old) = desired.tasks.values().find(|old| is_predecessor(old, task)) else {
            return BTreeSet::new();
        };
        let (mut sources, directories) = {
            let inventory = self.inventory.lock().await;
            let mut sources = inventory.writes(task);
            sources.retain(|source| inventory.may_overlap(task, old, source));
            let directories = self.directories(&inventory, &desired, &sources);
            (sources, directories)
        };
        if sources.is_empty() {
            return sources;
        }
        let found = timeout(START_TIMEOUT, inspect_all(directories)).await.unwrap_or_default();
        let mut inventory = self.inventory.lock().await;
        // Nothing is known of one that could not be inspected.
        inventory.stored_files.retain(|source, _| !sources.contains(source));
        inventory.stored_files.extend(found);
        self.republish(&inventory);
        // Decided now, since a survey that began earlier may still overwrite these results.
        sources.retain(|source| inventory.may_overlap(task, old, source));
        sources
    }

    fn directories(
        &self,
        inventory: &Inventory,
        desired: &Desired,
        sources: &BTreeSet<DataSource>,
    ) -> Vec<Directory> {
        let node = (self.node, self.hostname.as_str());
        let has_label =
            |task: &&Task| is_replica(task) && task.spec.overlap_targets().next().is_some();
        let labeled: Vec<&Task> = desired.tasks.values().filter(has_label).collect();
        let directory = |source: &DataSource| {
            Some(Directory {
                source: source.clone(),
                path: inventory.local_path(source)?,
                thorough: labeled.iter().any(|task| task.states_overlap(source, node)),
                known: inventory.stored_files.get(source).cloned(),
            })
        };
        sources.iter().filter_map(directory).collect()
    }
}

async fn inspect_all(directories: Vec<Directory>) -> BTreeMap<DataSource, StoredFiles> {
    let all = move || {
        let Ok(locks) = Locks::read() else { return BTreeMap::new() };
        directories.into_iter().filter_map(|directory| directory.inspect(&locks)).collect()
    };
    spawn_blocking(all).await.unwrap_or_default()
}

impl Directory {
    fn inspect(self, locks: &Locks) -> Option<(DataSource, StoredFiles)> {
        let found = inspect(&self.path, locks, self.thorough).ok()?;
        // Each change of the report is a write to the cluster's state, so one example stays while it can.
        let still_holds = |known: &StoredFiles| {
            discriminant(known) == discriminant(&found)
                && known.path().is_some_and(|it| self.path.join(it).symlink_metadata().is_ok())
        };
        let known = self.known.filter(still_holds);
        Some((self.source, known.unwrap_or(found)))
    }
}
