//! Counts response times by path, in bounded room, until the daemon takes them.

use crate::completed_request::Exchange;
use crate::path_name;
use std::collections::BTreeMap;
use std::mem;
use std::time::Duration;
use weft_proto::response_times::{KEPT_PATHS, share_paths};
use weft_proto::wire::{PathStats, ResponseTimes, ServiceResponseTimes};

/// Maximum number of paths of a service on one thread. At least half of them go when it is reached.
const MAX_PATHS: usize = 4 * KEPT_PATHS;
/// A request that takes this long always gets a place for its path.
const SLOW: Duration = Duration::from_millis(250);
/// Stands for all paths that were answered with 404, as most of a scanner's are.
const NOT_FOUND: &str = "(not found)";

/// The responses of one service on one thread.
#[derive(Debug, Default)]
pub(crate) struct ResponseCounts {
    /// Its paths are in the order of their names.
    times: ResponseTimes,
    /// Once paths were dropped, a new one must fail or be slower than this. So a site with endless
    /// paths costs a search for the common request, and no allocation.
    threshold: Option<Duration>,
    /// Reused for each request.
    name: String,
}

impl ResponseCounts {
    pub(crate) fn add(&mut self, exchange: &Exchange<'_>) {
        let (time, has_failed) = (exchange.response_time, exchange.status / 100 == 5);
        self.times.latencies.get_or_insert_default().add(time);
        self.times.errors += u64::from(has_failed);
        self.name.clear();
        if exchange.status == 404 {
            self.name.push_str(NOT_FOUND);
        } else {
            path_name::write(&mut self.name, exchange.method, exchange.target);
        }
        let is_notable = has_failed || self.threshold.is_none_or(|threshold| time > threshold);
        let index = match self.times.paths.binary_search_by(|it| it.path.cmp(&self.name)) {
            Ok(index) => index,
            Err(_) if is_notable => self.insert(),
            Err(_) => return,
        };
        let path = &mut self.times.paths[index];
        path.latencies.get_or_insert_default().add(time);
        let micros = u64::try_from(time.as_micros()).unwrap_or(u64::MAX);
        path.duration_us = path.duration_us.saturating_add(micros);
        if has_failed {
            path.errors += 1;
            path.error_status = exchange.status.into();
        }
    }

    /// Returns the counts, if there are any, and starts again.
    pub(crate) fn take(&mut self) -> Option<ResponseTimes> {
        self.threshold = None;
        self.times.latencies.is_some().then(|| mem::take(&mut self.times))
    }

    /// Makes a place for the path in `name`, and returns it.
    fn insert(&mut self) -> usize {
        if self.times.paths.len() >= MAX_PATHS {
            self.times.keep_worst(KEPT_PATHS);
            let p95 = self.times.latencies.as_ref().and_then(|all| all.percentile(95));
            // A quarter more is past the end of its bucket, which may hold all requests.
            self.threshold = p95.map(|p95| (p95 + p95 / 4).min(SLOW));
        }
        let index = self.times.paths.partition_point(|it| it.path < self.name);
        let path = PathStats { path: self.name.clone(), ..PathStats::default() };
        self.times.paths.insert(index, path);
        index
    }
}

/// What the daemon was sent last. It is sent again unless it has arrived.
#[derive(Debug, Default)]
pub(crate) struct LastBatch {
    number: u64,
    services: BTreeMap<String, ResponseTimes>,
}

impl LastBatch {
    /// Returns the next batch and its number, given the counts of the threads by service name.
    pub(crate) fn next(
        &mut self,
        confirmed: u64,
        taken: Vec<(String, ResponseTimes)>,
    ) -> (u64, Vec<ServiceResponseTimes>) {
        if confirmed == self.number {
            self.services.clear();
        }
        self.number += 1;
        for (service, times) in taken {
            self.services.entry(service).or_default().include(&times);
        }
        share_paths(&mut self.services);
        let services = self.services.iter().map(|(service, times)| ServiceResponseTimes {
            service: service.clone(),
            total: Some(times.clone()),
            ..ServiceResponseTimes::default()
        });
        (self.number, services.collect())
    }
}
