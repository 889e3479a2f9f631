//! Counts requests and connections, and writes the counts in Prometheus' text format.

use crate::accept::Shared;
use crate::completed_request::Exchange;
use crate::response_counts::{LastBatch, ResponseCounts};
use crate::samples;
use crate::state::RoutedService;
use crate::task_traffic::TaskTraffic;
use std::collections::{BTreeMap, HashSet};
use std::fmt::{Display, Write};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use weft_probes::{Sample, Samples};
use weft_proto::TaskId;
use weft_proto::stats::CLIENT_GONE;
use weft_proto::time::Timestamp;
use weft_proto::wire::{HttpTraffic, RequestSample, ResponseBatch};
use weft_routes::{Action, Scheme};

/// Upper bounds of the duration histogram's buckets, in milliseconds.
const BOUNDS_MS: [u64; 12] = [1, 5, 10, 25, 50, 100, 250, 500, 1000, 2500, 5000, 10_000];
const BUCKETS: usize = BOUNDS_MS.len() + 1;

/// A client that leaves sooner has moved on, rather than given up.
const ABANDONED_AFTER: Duration = Duration::from_secs(2);

/// Counts the requests of one thread, by service. Clones share the counts.
#[derive(Clone, Debug, Default)]
pub(crate) struct RequestCounts(Arc<Mutex<BTreeMap<String, ServiceCounts>>>);

#[derive(Debug, Default)]
struct ServiceCounts {
    /// Counts by status class, from 1xx to 5xx.
    statuses: [u64; 5],
    durations: [u64; BUCKETS],
    time: Duration,
    sent: u64,
    failed: u64,
    abandoned: u64,
    tasks: BTreeMap<TaskId, TaskTraffic>,
    samples: Samples,
    responses: ResponseCounts,
}

impl RequestCounts {
    pub(crate) fn add(&self, exchange: &Exchange<'_>) {
        let service = exchange.service.unwrap_or_default();
        let mut services = self.lock();
        let counts = match services.get_mut(service) {
            Some(counts) => counts,
            None => services.entry(service.to_owned()).or_default(),
        };
        counts.add(exchange);
    }

    /// Drops the counters of removed services.
    pub(crate) fn retain(&self, services: &HashSet<&str>) {
        let stays = |name: &str| name.is_empty() || services.contains(name);
        self.lock().retain(|name, _| stays(name));
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, ServiceCounts>> {
        // A panic cannot leave the counters inconsistent.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl ServiceCounts {
    fn add(&mut self, exchange: &Exchange<'_>) {
        let class = usize::from(exchange.status / 100).wrapping_sub(1);
        if let Some(count) = self.statuses.get_mut(class) {
            *count += 1;
        }
        let bucket =
            BOUNDS_MS.partition_point(|bound| Duration::from_millis(*bound) < exchange.duration);
        if let Some(count) = self.durations.get_mut(bucket) {
            *count += 1;
        }
        self.time += exchange.duration;
        self.sent += exchange.sent;
        // The router responds on behalf of a task that is unreachable or resets the connection.
        self.failed += u64::from(exchange.status >= 500 && !exchange.error.is_empty());
        let has_moved_on = exchange.status == CLIENT_GONE && exchange.duration < ABANDONED_AFTER;
        self.abandoned += u64::from(exchange.status == CLIENT_GONE && !has_moved_on);
        if !has_moved_on && exchange.service.is_some() {
            self.responses.add(exchange);
        }
        let now = Instant::now();
        if !has_moved_on && self.samples.has_room(now) {
            let Exchange { duration, status, task_id: task, .. } = *exchange;
            let endpoint = samples::endpoint(exchange.method, exchange.target);
            self.samples.push(Sample { ended: now, duration, endpoint, task, status });
        }
        if let Some(task) = exchange.task_id {
            self.tasks
                .entry(task)
                .or_insert_with(|| TaskTraffic::new(now))
                .add(exchange.status, now);
        }
    }

    fn merge(&mut self, other: &Self) {
        let pairs = self.statuses.iter_mut().zip(other.statuses);
        let durations = self.durations.iter_mut().zip(other.durations);
        for (count, more) in pairs.chain(durations) {
            *count += more;
        }
        self.time += other.time;
        self.sent += other.sent;
        self.failed += other.failed;
        self.abandoned += other.abandoned;
    }
}

/// Counts connections by listening port.
#[derive(Debug, Default)]
pub(crate) struct ConnectionCounts {
    http: PortCounts,
    https: PortCounts,
    passed: AtomicU64,
}

#[derive(Debug, Default)]
struct PortCounts {
    open: AtomicU64,
    ever: AtomicU64,
    failed: AtomicU64,
}

impl ConnectionCounts {
    /// Counts a connection as open until the returned guard is dropped.
    pub(crate) fn open(&self, scheme: Scheme) -> impl Drop {
        let port = self.port(scheme);
        port.ever.fetch_add(1, Ordering::Relaxed);
        port.open.fetch_add(1, Ordering::Relaxed);
        Open(&port.open)
    }

    /// Counts a connection that failed before its first request.
    pub(crate) fn fail(&self, scheme: Scheme) {
        self.port(scheme).failed.fetch_add(1, Ordering::Relaxed);
    }

    /// Counts bytes that tasks sent over TLS passthrough connections.
    pub(crate) fn sent(&self, bytes: u64) {
        self.passed.fetch_add(bytes, Ordering::Relaxed);
    }

    fn port(&self, scheme: Scheme) -> &PortCounts {
        match scheme {
            Scheme::Http => &self.http,
            Scheme::Https => &self.https,
        }
    }
}

struct Open<'a>(&'a AtomicU64);

impl Drop for Open<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

/// The sources of the router's metrics.
#[derive(Clone, Debug)]
pub(crate) struct Metrics {
    pub(crate) shared: Arc<Shared>,
    pub(crate) requests: Vec<RequestCounts>,
    pub(crate) lost_lines: Arc<AtomicU64>,
    pub(crate) started: Timestamp,
    pub(crate) last_batch: Arc<Mutex<LastBatch>>,
}

impl Metrics {
    /// Returns the samples that the threads have of a service.
    pub(crate) fn samples(&self, service: &str) -> Vec<RequestSample> {
        self.requests
            .iter()
            .filter_map(|thread| Some(thread.lock().get(service)?.samples.report(service, false)))
            .flatten()
            .collect()
    }

    /// Takes the response times from the threads, each of which waits only while they are moved.
    pub(crate) fn response_batch(&self, confirmed: u64) -> ResponseBatch {
        let mut taken = Vec::new();
        for thread in &self.requests {
            for (name, counts) in thread.lock().iter_mut() {
                taken.extend(counts.responses.take().map(|times| (name.clone(), times)));
            }
        }
        let mut last = self.last_batch.lock().unwrap_or_else(PoisonError::into_inner);
        let (number, services) = last.next(confirmed, taken);
        ResponseBatch { number, router_started_ms: self.started.as_millis(), services }
    }

    /// Renders all metrics.
    pub(crate) fn page(&self) -> String {
        let mut page = Page::default();
        self.requests(&mut page);
        self.connections(&mut page);
        self.tasks(&mut page);
        self.task_traffic(&mut page);
        page.begin(
            "weft_http_certificate_expiry_timestamp_seconds",
            "gauge",
            "Expiry time of a host's certificate, in seconds since the Unix epoch.",
        );
        for (host, expires) in self.shared.certificates.load().expiry() {
            page.sample("", &[("host", host)], expires);
        }
        page.begin(
            "weft_http_access_log_lost_lines_total",
            "counter",
            "Access log lines dropped because the disk was too slow.",
        );
        page.sample("", &[], self.lost_lines.load(Ordering::Relaxed));
        page.begin(
            "weft_http_start_timestamp_seconds",
            "gauge",
            "Time at which the router started to count, in seconds since the Unix epoch.",
        );
        page.sample("", &[], self.started.since(Timestamp::default()).as_secs_f64());
        page.text
    }

    fn requests(&self, page: &mut Page) {
        let mut services: BTreeMap<String, ServiceCounts> = BTreeMap::new();
        for thread in &self.requests {
            for (name, counts) in thread.lock().iter() {
                services.entry(name.clone()).or_default().merge(counts);
            }
        }
        page.begin(
            "weft_http_requests_total",
            "counter",
            "Completed requests by status class. Those without a service matched no route.",
        );
        for (name, counts) in &services {
            for (status, count) in ["1xx", "2xx", "3xx", "4xx", "5xx"].iter().zip(counts.statuses) {
                if count > 0 {
                    page.sample("", &[("service", name), ("status", status)], count);
                }
            }
        }
        page.begin(
            "weft_http_request_duration_seconds",
            "histogram",
            "Time from the first byte of a request to the last byte of its response.",
        );
        for (name, counts) in &services {
            let mut sum = 0;
            let bounds = BOUNDS_MS.map(|bound| Duration::from_millis(bound).as_secs_f64());
            let bounds = bounds.iter().map(ToString::to_string);
            for (bound, count) in bounds.chain(["+Inf".to_owned()]).zip(counts.durations) {
                sum += count;
                page.sample("_bucket", &[("service", name), ("le", &bound)], sum);
            }
            page.sample("_sum", &[("service", name)], counts.time.as_secs_f64());
            page.sample("_count", &[("service", name)], sum);
        }
        page.begin("weft_http_response_bytes_total", "counter", "Bytes sent in response bodies.");
        for (name, counts) in &services {
            page.sample("", &[("service", name)], counts.sent);
        }
        page.begin(
            "weft_http_task_errors_total",
            "counter",
            "Requests that failed because no task was reachable or a task closed the connection.",
        );
        for (name, counts) in services.iter().filter(|(name, _)| !name.is_empty()) {
            page.sample("", &[("service", name)], counts.failed);
        }
        page.begin(
            "weft_http_abandoned_requests_total",
            "counter",
            "Requests whose client gave up after waiting two seconds or more.",
        );
        for (name, counts) in services.iter().filter(|(name, _)| !name.is_empty()) {
            page.sample("", &[("service", name)], counts.abandoned);
        }
    }

    fn task_traffic(&self, page: &mut Page) {
        let now = Instant::now();
        let mut tasks: BTreeMap<(String, TaskId), HttpTraffic> = BTreeMap::new();
        for thread in &self.requests {
            for (name, counts) in thread.lock().iter_mut() {
                counts.tasks.retain(|_, traffic| !traffic.has_expired(now));
                for (task, traffic) in &counts.tasks {
                    let sum = tasks.entry((name.clone(), *task)).or_default();
                    *sum = sum.plus(traffic.latest());
                }
            }
        }
        page.begin("weft_http_task_latest_requests", "gauge", "The latest requests to a task.");
        for ((name, task), sum) in &tasks {
            for (status, count) in [("5xx", sum.errors), ("other", sum.requests - sum.errors)] {
                if count > 0 {
                    let labels =
                        [("service", &**name), ("task_id", task.as_str()), ("status", status)];
                    page.sample("", &labels, count);
                }
            }
        }
    }

    fn tasks(&self, page: &mut Page) {
        let state = self.shared.state.load();
        let entries = state.table.entries();
        let with_tasks = entries.filter(|entry| match entry.route.action {
            Action::Forward(_) | Action::Passthrough(_) => true,
            Action::Redirect(_) | Action::Deny(_) | Action::Refuse(_) => false,
        });
        let service = |service: &RoutedService| (service.name.clone(), service.backends.len());
        let services = with_tasks.map(|entry| service(&entry.service));
        page.begin(
            "weft_http_ready_tasks",
            "gauge",
            "Tasks that can receive requests for a service's routes.",
        );
        for (name, count) in services.collect::<BTreeMap<_, _>>() {
            page.sample("", &[("service", &name)], count);
        }
    }

    fn connections(&self, page: &mut Page) {
        let connections = &self.shared.connections;
        let ports = [("http", &connections.http), ("https", &connections.https)];
        let mut family = |name, kind, help, count: fn(&PortCounts) -> &AtomicU64| {
            page.begin(name, kind, help);
            for (scheme, port) in ports {
                page.sample("", &[("scheme", scheme)], count(port).load(Ordering::Relaxed));
            }
        };
        family("weft_http_open_connections", "gauge", "Open client connections.", |port| {
            &port.open
        });
        family("weft_http_connections_total", "counter", "Accepted client connections.", |port| {
            &port.ever
        });
        family(
            "weft_http_failed_connections_total",
            "counter",
            "Connections that closed before their first request, such as after a failed TLS \
             handshake.",
            |port| &port.failed,
        );
        page.begin(
            "weft_http_passthrough_bytes_total",
            "counter",
            "Bytes that tasks sent over TLS passthrough connections.",
        );
        page.sample("", &[], connections.passed.load(Ordering::Relaxed));
    }
}

/// A page in the Prometheus text format. Unlike `weft_proto::metrics::Page`, it writes empty label
/// values and families without samples, and can render a histogram from per-thread sums.
#[derive(Debug, Default)]
struct Page {
    text: String,
    name: &'static str,
}

impl Page {
    fn begin(&mut self, name: &'static str, kind: &str, help: &str) {
        self.name = name;
        self.text.extend(["# HELP ", name, " ", help, "\n# TYPE ", name, " ", kind, "\n"]);
    }

    fn sample(&mut self, suffix: &str, labels: &[(&str, &str)], value: impl Display) {
        self.text.extend([self.name, suffix]);
        let mut before = "{";
        for (label, value) in labels {
            let value = value.replace('\\', "\\\\").replace('"', "\\\"");
            self.text.extend([before, label, "=\"", &value.replace('\n', "\\n"), "\""]);
            before = ",";
        }
        if !labels.is_empty() {
            self.text.push('}');
        }
        // Writing to a string cannot fail.
        let _ = writeln!(self.text, " {value}");
    }
}

#[cfg(test)]
#[path = "metrics_tests.rs"]
mod tests;
