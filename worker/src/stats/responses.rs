//! Collects the router's response times for each step, and reports on the stored ones. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use weft_desired::Desired;
use weft_proto::response_times::share_paths;
use weft_proto::time::Timestamp;
use weft_proto::wire::{
    Latencies, ResponseBatch, ResponseBatchRequest, ResponseTimes, ResponseTimesReport,
    ServiceResponseTimes,
};

/// The services that had requests in some period, by ID.
pub(super) type Responses = BTreeMap<String, ResponseTimes>;

/// Follows the batches of the router.
#[derive(Debug)]
pub(super) struct ResponseMeter {
    since: Timestamp,
    /// The number of the last batch.
    confirmed: Option<u64>,
    open: Responses,
}

impl ResponseMeter {
    pub(super) fn new(since: Timestamp) -> Self {
        ResponseMeter { since, confirmed: None, open: Responses::new() }
    }

    pub(super) fn request(&self) -> ResponseBatchRequest {
        ResponseBatchRequest { confirmed: self.confirmed.unwrap_or_default() }
    }

    pub(super) fn observe(&mut self, batch: ResponseBatch, desired: &Desired) {
        let is_first = self.confirmed.replace(batch.number).is_none();
        // What a router counted before this daemon started may be weeks old.
        if is_first && batch.router_started_ms < self.since.as_millis() {
            return;
        }
        let by_name: BTreeMap<String, ResponseTimes> =
            batch.services.into_iter().filter_map(|it| Some((it.service, it.total?))).collect();
        for service in desired.http_services.values() {
            if let Some(times) = by_name.get(service.name.as_str()) {
                self.open.entry(service.service.to_string()).or_default().include(times);
            }
        }
        share_paths(&mut self.open);
    }

    /// Returns the step that has not ended yet.
    pub(super) fn open_step(&self) -> &Responses {
        &self.open
    }

    pub(super) fn end_step(&mut self) -> Responses {
        mem::take(&mut self.open)
    }
}

/// Adds a part of a step, within the limits of a sample. The busiest services stay.
pub(super) fn include(step: &mut Responses, part: &Responses, max_services: usize) {
    for (id, times) in part {
        step.entry(id.clone()).or_default().include(times);
    }
    if step.len() > max_services {
        let mut all: Vec<_> = mem::take(step).into_iter().collect();
        all.sort_by_cached_key(|(_, it)| it.latencies.as_ref().map(Latencies::requests));
        step.extend(all.into_iter().rev().take(max_services));
    }
    share_paths(step);
}

/// The sums of some steps.
#[derive(Debug)]
pub(super) struct Period {
    /// IDs of services; none: all.
    wanted: BTreeSet<String>,
    totals: Responses,
    /// Newest point first; `None` if they are not asked for.
    histories: Option<BTreeMap<String, Vec<Latencies>>>,
}

impl Period {
    pub(super) fn new(wanted: BTreeSet<String>, with_history: bool) -> Self {
        Period { wanted, totals: Responses::new(), histories: with_history.then(BTreeMap::new) }
    }

    /// Adds to the step that is `age` steps before the latest.
    pub(super) fn add(&mut self, age: usize, step: &Responses) {
        for (id, times) in step {
            if !self.wanted.is_empty() && !self.wanted.contains(id) {
                continue;
            }
            self.totals.entry(id.clone()).or_default().include(times);
            if let (Some(histories), Some(latencies)) = (&mut self.histories, &times.latencies) {
                let history = histories.entry(id.clone()).or_default();
                history.resize_with(history.len().max(age + 1), Latencies::default);
                history[age].include(latencies);
            }
        }
        share_paths(&mut self.totals);
    }

    pub(super) fn into_report(self) -> ResponseTimesReport {
        let mut histories = self.histories.unwrap_or_default();
        let services = self.totals.into_iter().map(|(service_id, total)| ServiceResponseTimes {
            history: histories.remove(&service_id).into_iter().flatten().rev().collect(),
            service_id,
            service: String::new(),
            total: Some(total),
        });
        ResponseTimesReport { services: services.collect() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::routed;

    /// Returns the errors of a step in a daemon that starts at second 100, after two batches with one.
    fn errors(router_started_ms: i64) -> Vec<u64> {
        let mut meter = ResponseMeter::new(Timestamp::from_millis(100_000));
        let service = |name: &str| ServiceResponseTimes {
            service: name.to_owned(),
            total: Some(ResponseTimes { errors: 1, ..ResponseTimes::default() }),
            ..ServiceResponseTimes::default()
        };
        for number in [7, 8] {
            let services = vec![service("web"), service("removed")];
            let batch = ResponseBatch { number, router_started_ms, services };
            meter.observe(batch, &routed(1, "a.test"));
            assert_eq!(meter.request().confirmed, number);
        }
        meter.end_step().values().map(|times| times.errors).collect()
    }

    #[test]
    fn what_a_router_counted_before_the_daemon_started_is_left_out() {
        assert_eq!(errors(110_000), [2]);
        assert_eq!(errors(7_000), [1]);
    }
}
