//! Measures the space that volumes, bind mounts and spare copies take, within a small share of the time.

mod disk_usage;
mod measurement;
mod report;
#[cfg(test)]
mod tests;

use crate::volumes::NodeData;
use crate::volumes::inspect::Found;
use crate::volumes::inventory::Inventory;
use measurement::{Measurement, measure};
use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::sync::{Arc, mpsc};
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::{JoinError, JoinHandle, spawn_blocking};
use tokio::time::{Instant, sleep_until, timeout};
use tokio_util::sync::CancellationToken;
use weft_proto::object::DataId;
use weft_proto::spec::DataSource;
use weft_proto::stats::STEP;
use weft_proto::time::{Clock, next_poll_at};
use weft_proto::wire;

/// Interval at which new directories, and those that are due, are looked for.
const POLL_INTERVAL: Duration = Duration::from_secs(5);
/// All pauses together are this many times as long as the walks, which limits those to 1% of the time.
const YIELD_FACTOR: f64 = 100.0;
/// Time after which the next walk begins beside one that is slow, or hangs.
const PATIENCE: Duration = Duration::from_secs(2);
/// Maximum number of walks at a time, without those on file systems that do not respond.
const MAX_WALKS: usize = 4;

/// Something that takes space.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Subject {
    Source(DataSource),
    Spare(PathBuf),
}

/// Where its files are. A size says nothing about other data under the same name.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Location {
    path: PathBuf,
    data: Option<DataId>,
}

/// What the node has, each with its location or the reason why it cannot be measured now.
type Subjects = BTreeMap<Subject, Result<Location, &'static str>>;
/// The result of a walk, and how long it worked.
type Walked = (io::Result<Measurement>, Duration);

/// What the walks of one subject have found.
#[derive(Debug)]
struct Known {
    location: Location,
    /// The last that succeeded.
    measurement: Option<Measurement>,
    /// Of the last walk, as the rest.
    error: Option<io::Error>,
    took: Duration,
    ended: Instant,
}

#[derive(Debug)]
struct Walk {
    location: Location,
    thread: JoinHandle<Walked>,
    /// Dropping it ends the walk.
    _stop: mpsc::Sender<()>,
}

#[derive(Debug, Default)]
pub(super) struct Meter {
    known: BTreeMap<Subject, Known>,
    /// Those that outlasted [`PATIENCE`]. Each holds a thread, so a subject gets only one.
    walks: BTreeMap<Subject, Walk>,
}

impl NodeData {
    /// Keeps `sizes` up to date until `shutdown`.
    pub async fn measure_sizes(
        self: Arc<Self>,
        clock: Arc<dyn Clock>,
        sizes: watch::Sender<wire::NodeVolumeSizes>,
        shutdown: CancellationToken,
    ) {
        let rounds = async {
            let mut meter = Meter::default();
            loop {
                sleep_until(next_poll_at(POLL_INTERVAL)).await;
                sizes.send_replace(self.measure_due(&mut meter, &clock).await);
            }
        };
        shutdown.run_until_cancelled(rounds).await;
    }

    /// Measures what is due, and returns all sizes. Those of spares also go into the node's next report.
    pub(super) async fn measure_due(
        &self,
        meter: &mut Meter,
        clock: &Arc<dyn Clock>,
    ) -> wire::NodeVolumeSizes {
        let subjects = subjects(&*self.inventory.lock().await);
        meter.round(&subjects, clock).await;
        self.inventory.lock().await.spare_sizes = meter.spare_sizes();
        report::report(&subjects, &meter.known)
    }
}

fn subjects(inventory: &Inventory) -> Subjects {
    let locate = |source: &DataSource| {
        let location = match inventory.found.get(source) {
            Some(Found::Absent | Found::Special | Found::Shared) => return None,
            Some(Found::Local(files)) if files.in_memory => Err("it is in memory"),
            Some(Found::Local(files)) => inventory
                .local_path(source)
                .map(|path| Location { path, data: files.id })
                .ok_or("the container engine does not respond"),
            Some(Found::Opaque) => Err("the daemon cannot see its files"),
            None => Err("its file system or the container engine does not respond"),
        };
        Some((Subject::Source(source.clone()), location))
    };
    let sources = inventory.found.keys().chain(inventory.ledger.records.keys());
    let sources = sources.filter(|source| !inventory.is_vacant(source.as_str()));
    let spares = inventory.ledger.spares.values().map(|spare| {
        (Subject::Spare(spare.dir.clone()), Ok(Location { path: spare.dir.clone(), data: None }))
    });
    sources.filter_map(locate).chain(spares).collect()
}

impl Meter {
    /// Measures what is new or due.
    async fn round(&mut self, subjects: &Subjects, clock: &Arc<dyn Clock>) {
        let finished: Vec<(Subject, Walk)> =
            self.walks.extract_if(.., |_, walk| walk.thread.is_finished()).collect();
        for (subject, Walk { location, thread, .. }) in finished {
            self.note(subject, location, thread.await);
        }
        let is_current = |subject: &Subject, location: &Location| {
            subjects
                .get(subject)
                .is_some_and(|now| now.as_ref().ok().is_none_or(|it| it == location))
        };
        self.known.retain(|subject, known| is_current(subject, &known.location));
        self.walks.retain(|subject, _| subjects.contains_key(subject));
        for (subject, location) in self.due(subjects) {
            let responds = |subject: &&Subject| subjects.get(*subject).is_some_and(Result::is_ok);
            if self.walks.keys().filter(responds).count() >= MAX_WALKS {
                return;
            }
            let (stop, stopped) = mpsc::channel();
            let (path, clock) = (location.path.clone(), Arc::clone(clock));
            let mut thread = spawn_blocking(move || measure(&path, &*clock, &stopped));
            match timeout(PATIENCE, &mut thread).await {
                Ok(walked) => self.note(subject, location, walked),
                Err(_) => {
                    self.walks.insert(subject, Walk { location, thread, _stop: stop });
                }
            }
        }
    }

    fn spare_sizes(&self) -> BTreeMap<PathBuf, u64> {
        self.known
            .iter()
            .filter_map(|(subject, known)| match subject {
                Subject::Spare(dir) => Some((dir.clone(), known.measurement.as_ref()?.bytes)),
                Subject::Source(_) => None,
            })
            .collect()
    }

    /// Lists what to measure now, first what has waited longest.
    fn due(&self, subjects: &Subjects) -> Vec<(Subject, Location)> {
        let weights = self.known.values().map(|known| weight(known.took)).sum::<f64>();
        let is_due = |known: &Known| known.ended.elapsed() >= pause(known.took, weights);
        let mut due: Vec<(Subject, Location)> = subjects
            .iter()
            .filter(|(subject, _)| !self.walks.contains_key(*subject))
            .filter(|(subject, _)| self.known.get(*subject).is_none_or(is_due))
            .filter_map(|(subject, location)| Some((subject.clone(), location.clone().ok()?)))
            .collect();
        due.sort_by_key(|(subject, _)| self.known.get(subject).map(|known| known.ended));
        due
    }

    fn note(&mut self, subject: Subject, location: Location, walked: Result<Walked, JoinError>) {
        // It fails only when the daemon stops.
        let Ok((result, took)) = walked else { return };
        let before = self.known.remove(&subject).filter(|known| known.location == location);
        let (measurement, error) = match result {
            Ok(measurement) => (Some(measurement), None),
            Err(error) => (before.and_then(|known| known.measurement), Some(error)),
        };
        let ended = Instant::now();
        self.known.insert(subject, Known { location, measurement, error, took, ended });
    }
}

/// Returns a walk's claim on the time for measuring. With the square root, a huge volume does not make
/// the small ones old, and a thousand small ones do not starve the huge one.
fn weight(took: Duration) -> f64 {
    took.as_secs_f64().sqrt()
}

/// Returns the pause after a walk, given the sum of the weights of all.
fn pause(took: Duration, weights: f64) -> Duration {
    Duration::from_secs_f64(YIELD_FACTOR * weight(took) * weights).max(STEP)
}
