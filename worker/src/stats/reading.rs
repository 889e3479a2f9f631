//! Reads the counters of the machine, the tasks and the router at one instant.

use std::collections::BTreeMap;
use std::fs;
use std::time::Duration;
use tokio::time::Instant;
use weft_proto::TaskId;
use weft_proto::wire::{HttpTraffic, TaskTraffic};
use weft_runtime::cgroup::Usage;

/// Unit of `/proc/stat`, in milliseconds: `USER_HZ` is 100 on amd64 and arm64.
const TICK_MS: u64 = 10;

/// The counters at one instant. A node keeps many, so they are in sorted slices instead of maps.
#[derive(Debug)]
pub(super) struct Reading {
    pub(super) at: Instant,
    pub(super) machine: Usage,
    pub(super) tasks: Box<[(TaskId, Usage)]>,
    /// Traffic since the router started, by service name; `None` if no router responded.
    pub(super) routes: Option<Box<[(String, HttpTraffic)]>>,
}

impl Reading {
    pub(super) fn empty(at: Instant) -> Self {
        Reading { at, machine: Usage::default(), tasks: Box::default(), routes: None }
    }

    /// Reads the machine's counters, and adds those of the tasks and of the router's metrics.
    pub(super) fn take(at: Instant, tasks: BTreeMap<TaskId, Usage>, router: &str) -> Self {
        let read = |path: &str| fs::read_to_string(path).unwrap_or_default();
        let machine = Usage {
            cpu: busy_time(&read("/proc/stat")),
            memory_bytes: used_memory(&read("/proc/meminfo")),
        };
        let routes = (!router.is_empty()).then(|| traffic(router).into_iter().collect());
        Reading { at, machine, tasks: tasks.into_iter().collect(), routes }
    }

    pub(super) fn task(&self, id: TaskId) -> Usage {
        let index = self.tasks.binary_search_by_key(&id, |(id, _)| *id).ok();
        index.and_then(|index| self.tasks.get(index)).map(|(_, usage)| *usage).unwrap_or_default()
    }

    pub(super) fn route(&self, service: &str) -> Option<HttpTraffic> {
        let routes = self.routes.as_ref()?;
        let index = routes.binary_search_by(|(name, _)| name.as_str().cmp(service)).ok();
        let found = index.and_then(|index| routes.get(index));
        Some(found.map(|(_, traffic)| *traffic).unwrap_or_default())
    }
}

/// Returns the time that all cores together have worked, from `/proc/stat`.
fn busy_time(stat: &str) -> Option<Duration> {
    let fields = stat.lines().next()?.strip_prefix("cpu ")?.split_whitespace();
    let ticks: Vec<u64> = fields.map_while(|field| field.parse().ok()).collect();
    let [user, nice, system, _idle, _iowait, irq, softirq, ..] = ticks.as_slice() else {
        return None;
    };
    Some(Duration::from_millis((user + nice + system + irq + softirq) * TICK_MS))
}

/// Returns the memory that is not available to new programs, from `/proc/meminfo`.
fn used_memory(meminfo: &str) -> Option<u64> {
    let kib = |key: &str| -> Option<u64> {
        let rest = meminfo.lines().find_map(|line| line.strip_prefix(key))?;
        rest.split_whitespace().next()?.parse().ok()
    };
    Some(kib("MemTotal:")?.saturating_sub(kib("MemAvailable:")?) * 1024)
}

/// Extracts the traffic of each service from the router's metrics. Every release of the router
/// serves those, so this also works while an older one is still running.
fn traffic(page: &str) -> BTreeMap<String, HttpTraffic> {
    let mut services: BTreeMap<String, HttpTraffic> = BTreeMap::new();
    for (metric, service, labels, value) in page.lines().filter_map(sample) {
        let more = match metric {
            "weft_http_requests_total" => requests(labels, value),
            "weft_http_request_duration_seconds_sum" => {
                let seconds: f64 = value.parse().unwrap_or_default();
                let micros = Duration::try_from_secs_f64(seconds).unwrap_or_default().as_micros();
                let duration_us = u64::try_from(micros).unwrap_or_default();
                HttpTraffic { requests: 0, errors: 0, duration_us }
            }
            _ => continue,
        };
        let sum = services.entry(service.to_owned()).or_default();
        *sum = sum.plus(more);
    }
    services
}

/// Extracts the latest requests to each task from the router's metrics. A task may occur twice.
pub(super) fn task_traffic(page: &str) -> Vec<TaskTraffic> {
    page.lines()
        .filter_map(sample)
        .filter(|(metric, ..)| *metric == "weft_http_task_latest_requests")
        .filter_map(|(_, _, labels, value)| {
            let (task, _) = labels.strip_prefix(",task_id=\"")?.split_once('"')?;
            Some(TaskTraffic { task_id: task.to_owned(), latest: Some(requests(labels, value)) })
        })
        .collect()
}

fn requests(labels: &str, value: &str) -> HttpTraffic {
    let requests: u64 = value.parse().unwrap_or_default();
    let errors = if labels.contains("status=\"5xx\"") { requests } else { 0 };
    HttpTraffic { requests, errors, duration_us: 0 }
}

/// Splits a sample of a service into metric, service, other labels and value.
fn sample(line: &str) -> Option<(&str, &str, &str, &str)> {
    let (metric, rest) = line.split_once("{service=\"")?;
    let (service, rest) = rest.split_once('"')?;
    let (labels, value) = rest.rsplit_once(' ')?;
    // Requests that matched no route have no service.
    (!service.is_empty()).then_some((metric, service, labels, value))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn waiting_and_reclaimable_memory_do_not_count_as_use() {
        let stat = "cpu  100 20 30 9000 500 4 6 70 0 0\ncpu0 1 1 1 1 1 1 1 1 0 0\n";
        assert_eq!(busy_time(stat), Some(Duration::from_millis(1600)));
        let meminfo = "MemTotal:  1000 kB\nMemFree:  100 kB\nMemAvailable:  700 kB\n";
        assert_eq!(used_memory(meminfo), Some(300 * 1024));
        assert_eq!((busy_time(""), used_memory("")), (None, None));
    }

    #[test]
    fn traffic_is_read_from_the_metrics_of_the_router() {
        let page = "# TYPE weft_http_requests_total counter\n\
                    weft_http_requests_total{service=\"\",status=\"4xx\"} 9\n\
                    weft_http_requests_total{service=\"web\",status=\"2xx\"} 7\n\
                    weft_http_requests_total{service=\"web\",status=\"5xx\"} 2\n\
                    weft_http_request_duration_seconds_bucket{service=\"web\",le=\"1\"} 9\n\
                    weft_http_request_duration_seconds_sum{service=\"web\"} 0.25\n\
                    weft_http_task_latest_requests{service=\"web\",task_id=\"t\",status=\"5xx\"} 2\n\
                    weft_http_ready_tasks{service=\"idle\"} 1\n";
        let web = HttpTraffic { requests: 9, errors: 2, duration_us: 250_000 };
        assert_eq!(traffic(page), BTreeMap::from([("web".to_owned(), web)]));
        let latest = Some(HttpTraffic { requests: 2, errors: 2, duration_us: 0 });
        assert_eq!(task_traffic(page), [TaskTraffic { task_id: "t".to_owned(), latest }]);
    }
}
