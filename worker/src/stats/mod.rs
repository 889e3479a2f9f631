//! Measures the use of CPU, memory and disk and the router's traffic, for `weft stats`.
//!
//! The node reads its counters once per [`STEP`], from files of the kernel and never from the
//! container engine. It keeps those of tasks for an hour in memory, and the sums of the machine and
//! of each service for a week on disk.

mod archive;
mod history;
mod port_probes;
mod reading;
mod report;
mod responses;
mod sample;
#[cfg(test)]
mod tests;
mod traffic;
mod volumes;

use archive::Archive;
use history::Histories;
use parking_lot::Mutex;
use prost::Message;
use reading::Reading;
use responses::{Period, ResponseMeter};
use sample::Sample;
use std::collections::{BTreeSet, VecDeque};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::UnixStream;
use tokio::sync::{mpsc, watch};
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;
use traffic::{Traffic, TrafficMeter};
use weft_desired::Desired;
use weft_probes::Prober;
use weft_proto::metrics::Registry;
use weft_proto::stats::{POINTS, RECENT_POINTS, Range, SETTLE, STEP, last_step_end};
use weft_proto::time::{Clock, Timestamp};
use weft_proto::wire;
use weft_runtime::Runtime;

/// Requests share a reading for this long, so that many viewers cost no more than one.
const REUSE: Duration = Duration::from_secs(2);
/// Shortest period over which the current use of CPU is measured: five periods of a CPU limit.
const WINDOW_MIN: Duration = Duration::from_millis(500);
/// Longest such period. A viewer that asks more often never waits for a second reading.
const WINDOW_MAX: Duration = Duration::from_secs(15);
/// Timeout for the router's counters. What it counts meanwhile is read the next time.
const ROUTER_TIMEOUT: Duration = Duration::from_millis(500);
/// Timeout for the stored samples. With the above, it fits into the time that a manager waits.
const ARCHIVE_TIMEOUT: Duration = Duration::from_millis(1800);
/// The same for the growth of volumes, since a manager waits only a second for a list of them.
const GROWTH_TIMEOUT: Duration = Duration::from_millis(600);
/// Maximum size of the router's samples of requests.
const MAX_SAMPLE_BYTES: usize = 3 << 20;
/// Maximum size of its response times: enough for tens of thousands of busy services.
const MAX_BATCH_BYTES: usize = 32 << 20;
/// Maximum number of problems with routes in a report.
const MAX_ROUTE_PROBLEMS: usize = 500;
/// A reading this long before the end of a step still ends it: timers do not follow the wall clock.
const EARLY: Duration = Duration::from_secs(1);

/// Two readings, the earlier one first.
type Window = (Arc<Reading>, Arc<Reading>);

/// What a [`Sampler`] measures.
#[derive(Debug)]
pub struct SamplerConfig {
    /// Runs the tasks.
    pub runtime: Arc<dyn Runtime>,
    /// Includes the router's metrics.
    pub metrics: Registry,
    /// The router's last report.
    pub router: watch::Receiver<wire::RouterReport>,
    /// The directory with the router's sockets.
    pub router_dir: Option<PathBuf>,
    /// The CPUs that the node offers, in billionths.
    pub nano_cpus: u64,
    /// Directories whose disks are measured, besides those of the runtime.
    pub data_dirs: Vec<PathBuf>,
    /// The latest sizes of volumes.
    pub volume_sizes: watch::Receiver<wire::NodeVolumeSizes>,
    /// Directory for the samples.
    pub dir: PathBuf,
    /// Provides the time.
    pub clock: Arc<dyn Clock>,
}

/// Takes readings and reports on them.
#[derive(Debug)]
pub struct Sampler {
    config: Arc<SamplerConfig>,
    /// Oldest first.
    history: Mutex<VecDeque<Arc<Reading>>>,
    /// The readings behind the last report.
    current: tokio::sync::Mutex<Option<Window>>,
    traffic: Mutex<TrafficMeter>,
    /// When the router was last asked. Held meanwhile, so that its counters arrive in order.
    router_asked: tokio::sync::Mutex<Option<Instant>>,
    responses: Mutex<ResponseMeter>,
    /// Held while the router is asked for those, since each request confirms the one before it.
    taking_responses: tokio::sync::Mutex<()>,
    archive: Arc<tokio::sync::Mutex<Archive>>,
    port_prober: Prober,
}

impl Sampler {
    /// Creates a sampler, and reads nothing yet.
    pub fn new(config: SamplerConfig) -> Self {
        Sampler {
            history: Mutex::default(),
            current: Default::default(),
            traffic: Mutex::new(TrafficMeter::new(config.clock.timestamp())),
            router_asked: Default::default(),
            responses: Mutex::new(ResponseMeter::new(config.clock.timestamp())),
            taking_responses: Default::default(),
            archive: Arc::new(tokio::sync::Mutex::new(Archive::new(config.dir.clone()))),
            port_prober: Prober::default(),
            config: Arc::new(config),
        }
    }

    /// Records the history until `end`.
    pub async fn run(
        self: Arc<Self>,
        desired: watch::Receiver<Arc<Desired>>,
        end: CancellationToken,
    ) {
        // Measuring goes on while the disk stalls.
        let (samples, queue) = mpsc::channel(POINTS);
        let both = futures::future::join(self.measure(desired, samples), self.store(queue));
        end.run_until_cancelled(both).await;
    }

    /// Reports what a manager asks for.
    pub async fn report(
        &self,
        request: wire::NodeStatsRequest,
        desired: &Desired,
    ) -> wire::NodeStats {
        if let Some(query) = &request.volumes {
            let sizes = self.volume_sizes(query, Timestamp::from_millis(request.now_ms)).await;
            return wire::NodeStats { volumes: Some(sizes), ..wire::NodeStats::default() };
        }
        if let Some(query) = &request.samples {
            let routed = self.ask_router("/samples", query.encode_to_vec(), MAX_SAMPLE_BYTES);
            let mut all: wire::RequestSamples =
                timeout(ROUTER_TIMEOUT, routed).await.ok().flatten().unwrap_or_default();
            all.samples.extend(port_probes::sample(&self.port_prober, query, desired));
            return wire::NodeStats { samples: Some(all), ..wire::NodeStats::default() };
        }
        if request.response_times {
            return self.report_responses(request, desired).await;
        }
        let end =
            history::end(self.config.clock.timestamp(), Timestamp::from_millis(request.now_ms));
        self.count_traffic(desired).await;
        let mut routes = self.traffic.lock().recent(desired);
        if request.route_traffic {
            let mut router = self.config.router.borrow().clone();
            router.problems.truncate(MAX_ROUTE_PROBLEMS);
            return wire::NodeStats { routes, router: Some(router), ..wire::NodeStats::default() };
        }
        routes.iter_mut().for_each(|route| route.history.clear());
        let range = Range::covering(request.range_seconds);
        let wanted: BTreeSet<String> = request.service_ids.into_iter().collect();
        let past =
            if request.history && range.step == STEP { self.past(range) } else { Vec::new() };
        let (before, now) = self.window().await;
        let mut stats = {
            let tasks = desired
                .tasks
                .values()
                .filter(|task| wanted.is_empty() || wanted.contains(task.service.as_str()));
            report::report(&past, (&*before, &*now), tasks.map(|task| task.id))
        };
        stats.routes = routes;
        if request.history {
            let disk = now.fullest_disk().map(|(dir, _)| dir.clone()).unwrap_or_default();
            let read =
                self.with_archive(move |it| Histories::of(it.read(range, end), &disk, &wanted));
            if let Ok(Some(histories)) = timeout(ARCHIVE_TIMEOUT, read).await {
                histories.add_to(&mut stats);
                stats.step_seconds = range.step.as_secs();
            }
            history::shrink(&mut stats, request.max_bytes);
        }
        stats
    }

    /// Reports the response times of a range. Its last step is the open one, so they are up to date.
    async fn report_responses(
        &self,
        request: wire::NodeStatsRequest,
        desired: &Desired,
    ) -> wire::NodeStats {
        let now =
            history::now(self.config.clock.timestamp(), Timestamp::from_millis(request.now_ms));
        let range = Range::covering(request.range_seconds);
        self.count_responses(desired).await;
        let mut period = Period::new(request.service_ids.into_iter().collect(), request.history);
        let read = self.with_archive(move |archive| {
            for (age, sample) in archive.read(range, now).enumerate() {
                period.add(age, &sample.responses);
            }
            period
        });
        let mut stats = wire::NodeStats {
            response_times: Some(wire::ResponseTimesReport::default()),
            ..wire::NodeStats::default()
        };
        if let Ok(Some(mut period)) = timeout(ARCHIVE_TIMEOUT, read).await {
            // After the stored steps, so that one which ends meanwhile is not counted twice.
            period.add(0, self.responses.lock().open_step());
            let report = period.into_report();
            stats.step_seconds = range.step.as_secs();
            stats.truncated = report.encoded_len() > history::size_limit(request.max_bytes);
            if !stats.truncated {
                stats.response_times = Some(report);
            }
        }
        stats
    }

    /// Reports sizes, with their past unless the disk is too slow for that.
    async fn volume_sizes(
        &self,
        query: &wire::VolumeSizeQuery,
        manager: Timestamp,
    ) -> wire::NodeVolumeSizes {
        let now = self.config.clock.timestamp();
        let range = (query.range_seconds > 0).then(|| Range::covering(query.range_seconds));
        let read = self.with_archive(move |archive| {
            let steps = |range: Range, end: Timestamp| -> Vec<volumes::Sizes> {
                archive.read(range, end).map(|sample| sample.volumes).collect()
            };
            let range = range.map(|range| steps(range, history::end(now, manager)));
            volumes::Past { day: steps(volumes::GROWTH, now), range: range.unwrap_or_default() }
        });
        let patience = if range.is_some() { ARCHIVE_TIMEOUT } else { GROWTH_TIMEOUT };
        let past = timeout(patience, read).await.ok().flatten().unwrap_or_default();
        let current = self.config.volume_sizes.borrow().clone();
        volumes::report(current, &past, query, manager.as_millis().saturating_sub(now.as_millis()))
    }

    async fn measure(
        &self,
        desired: watch::Receiver<Arc<Desired>>,
        samples: mpsc::Sender<(Timestamp, Sample)>,
    ) {
        let mut last: Option<Arc<Reading>> = None;
        loop {
            let (started, now) = (Instant::now(), self.config.clock.timestamp());
            let end = last_step_end(now.after(EARLY));
            let reading = self.read().await;
            self.record(Arc::clone(&reading));
            let state = Arc::clone(&desired.borrow());
            futures::future::join(self.count_traffic(&state), self.count_responses(&state)).await;
            if let Some(last) = last.replace(Arc::clone(&reading)) {
                let traffic = self.traffic.lock().end_step();
                let mut sample = Sample::between((&*last, &*reading), end, traffic, &state);
                sample.responses = self.responses.lock().end_step();
                sample.volumes = volumes::sample(&self.config.volume_sizes.borrow());
                // The queue is full only after the disk has stalled for an hour.
                let _ = samples.try_send((end, sample));
            }
            // It has secrets, which must not outlast their tasks.
            drop(state);
            sleep(end.after(STEP).since(now).saturating_sub(started.elapsed())).await;
        }
    }

    async fn store(&self, mut queue: mpsc::Receiver<(Timestamp, Sample)>) {
        let recent = Range { points: RECENT_POINTS, ..Range::HOUR };
        let end = last_step_end(self.config.clock.timestamp());
        let steps: Option<Vec<Traffic>> = self
            .with_archive(move |it| it.read(recent, end).map(Sample::into_traffic).collect())
            .await;
        self.traffic.lock().restore(steps.unwrap_or_default());
        while let Some((end, sample)) = queue.recv().await {
            self.with_archive(move |archive| archive.record(end, &sample)).await;
        }
    }

    /// A stalled disk blocks one thread, however many requests wait.
    async fn with_archive<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut Archive) -> T + Send + 'static,
    ) -> Option<T> {
        let mut archive = Arc::clone(&self.archive).lock_owned().await;
        spawn_blocking(move || work(&mut archive)).await.ok()
    }

    /// Returns the readings around the points of a range.
    fn past(&self, range: Range) -> Vec<Arc<Reading>> {
        let mut past: Vec<Arc<Reading>> = self.history.lock().iter().cloned().collect();
        past.retain(|reading| reading.at.elapsed() >= SETTLE);
        past.split_off(past.len().saturating_sub(range.points + 1))
    }

    fn record(&self, reading: Arc<Reading>) {
        let mut history = self.history.lock();
        // A point lies between two readings, so there is one more of those.
        if history.len() > POINTS {
            history.pop_front();
        }
        history.push_back(reading);
    }

    async fn window(&self) -> Window {
        let mut current = self.current.lock().await;
        let before = match current.clone() {
            Some(window) if window.1.at.elapsed() < REUSE => return window,
            Some((_, last)) if last.at.elapsed() < WINDOW_MAX => last,
            Some(_) | None => {
                let first = self.read().await;
                sleep(WINDOW_MIN).await;
                first
            }
        };
        let window = (before, self.read().await);
        *current = Some(window.clone());
        window
    }

    async fn count_traffic(&self, desired: &Desired) {
        let mut asked = self.router_asked.lock().await;
        // Those that waited for the lock share the response.
        if asked.is_none_or(|at| at.elapsed() >= ROUTER_TIMEOUT) {
            let page = self.router_page().await;
            self.traffic.lock().observe(&page, desired);
            *asked = Some(Instant::now());
        }
    }

    async fn count_responses(&self, desired: &Desired) {
        let take = async {
            let _taking = self.taking_responses.lock().await;
            let request = self.responses.lock().request().encode_to_vec();
            if let Some(batch) = self.ask_router("/response-times", request, MAX_BATCH_BYTES).await
            {
                self.responses.lock().observe(batch, desired);
            }
        };
        // The router sends a batch again that has not arrived.
        let _ = timeout(ROUTER_TIMEOUT, take).await;
    }

    /// Returns `None` if the router does not answer.
    async fn ask_router<T: Message + Default>(
        &self,
        path: &str,
        query: Vec<u8>,
        max_bytes: usize,
    ) -> Option<T> {
        let stream = UnixStream::connect(self.config.router_dir.as_ref()?.join("metrics.sock"))
            .await
            .ok()?;
        let request = http::Request::post(path).body(query).ok()?;
        let response = weft_http::exchange(stream, request, max_bytes)
            .await
            .ok()
            .filter(|it| it.status().is_success())?;
        T::decode(response.body().as_slice()).ok()
    }

    async fn router_page(&self) -> String {
        let page = match self.config.metrics.source("router") {
            Some(router) => timeout(ROUTER_TIMEOUT, router.page()).await.unwrap_or_default(),
            None => Default::default(),
        };
        page.into_text()
    }

    async fn read(&self) -> Arc<Reading> {
        let config = Arc::clone(&self.config);
        let read = spawn_blocking(move || {
            Reading::take(&*config.runtime, &config.data_dirs, config.nano_cpus)
        });
        // It fails only when the daemon stops.
        Arc::new(read.await.unwrap_or_else(|_| Reading::empty(Instant::now())))
    }
}
