//! Adds up the response times that the nodes report. Pure.

use crate::api::stats::Reports;
use std::collections::{BTreeMap, BTreeSet};
use weft_core::caller::Scope;
use weft_core::store::State;
use weft_proto::response_times::KEPT_PATHS;
use weft_proto::stats::Range;
use weft_proto::wire::{
    Latencies, MissingStats, NodeStats, ResponseTimesReport, ServiceResponseTimes,
};
use weft_proto::{NodeId, ServiceId, wire};

/// Summarizes the `named` services, or without any, all that are in `scope`. Those that have neither
/// a route nor requests are left out.
pub(super) fn summarize(
    state: &State,
    scope: &Scope,
    named: &BTreeSet<ServiceId>,
    reports: &Reports,
    range: Range,
) -> wire::GetStatsResponse {
    let mut parts: BTreeMap<&str, Vec<&ServiceResponseTimes>> = BTreeMap::new();
    let mut silent: BTreeMap<NodeId, &str> = BTreeMap::new();
    for (node, report) in reports {
        match usable(report, range) {
            Ok(report) => {
                for part in &report.services {
                    parts.entry(part.service_id.as_str()).or_default().push(part);
                }
            }
            Err(reason) => {
                silent.insert(*node, reason);
            }
        }
    }
    let (mut services, mut with_tasks) = (Vec::new(), BTreeSet::new());
    for service in state.services() {
        if !scope.has(&service.spec.labels) || !(named.is_empty() || named.contains(&service.id)) {
            continue;
        }
        with_tasks.extend(state.tasks_of_service(service.id).filter_map(|task| task.node));
        let parts = parts.remove(service.id.as_str()).unwrap_or_default();
        if !parts.is_empty() || state.service_routes(service.id).is_some() {
            services.push(ServiceResponseTimes {
                service_id: service.id.to_string(),
                service: service.spec.name.to_string(),
                ..sum(&parts, range)
            });
        }
    }
    let mut missing: Vec<MissingStats> = Vec::new();
    for node in state.nodes() {
        let Some(reason) = silent.get(&node.id) else { continue };
        let mut entry = MissingStats { reason: (*reason).to_owned(), ..MissingStats::default() };
        // Users of a stack know only the nodes of their tasks, but any node may route their requests.
        if scope.only().is_none() || with_tasks.contains(&node.id) {
            entry.node_id = node.id.to_string();
            entry.hostname.clone_from(&node.description.hostname);
        }
        if !missing.contains(&entry) {
            missing.push(entry);
        }
    }
    wire::GetStatsResponse {
        response_times: Some(ResponseTimesReport { services }),
        missing,
        step_seconds: range.step.as_secs(),
        ..wire::GetStatsResponse::default()
    }
}

/// Returns a node's response times, or why there are none.
fn usable<'a>(
    report: &'a Result<NodeStats, &'static str>,
    range: Range,
) -> Result<&'a ResponseTimesReport, &'static str> {
    let report = report.as_ref().map_err(|reason| *reason)?;
    match &report.response_times {
        None => Err("its version of Weft does not measure percentiles and paths; upgrade it"),
        Some(_) if report.truncated => Err(super::TOO_LARGE),
        Some(_) if report.step_seconds != range.step.as_secs() => Err(super::SLOW_DISK),
        Some(times) => Ok(times),
    }
}

fn sum(parts: &[&ServiceResponseTimes], range: Range) -> ServiceResponseTimes {
    let points = parts.iter().map(|part| part.history.len()).max().unwrap_or(0).min(range.points);
    let mut history = vec![Latencies::default(); points];
    let mut total = wire::ResponseTimes::default();
    for part in parts {
        part.total.iter().for_each(|times| total.include(times));
        for (point, more) in history.iter_mut().rev().zip(part.history.iter().rev()) {
            point.include(more);
        }
    }
    total.keep_worst(KEPT_PATHS);
    ServiceResponseTimes { total: Some(total), history, ..ServiceResponseTimes::default() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::stats::tests::cluster;
    use weft_core::fixture::{name, node, service};

    /// A report in which both services had these numbers of requests in the last steps.
    fn report(steps: &[u64]) -> NodeStats {
        let point = |count: u64| Latencies { first_bucket: 80, counts: vec![count] };
        let of = |n: u8| ServiceResponseTimes {
            service_id: service(n, 1).id.to_string(),
            service: String::new(),
            total: Some(wire::ResponseTimes {
                latencies: Some(point(steps.iter().sum())),
                ..Default::default()
            }),
            history: steps.iter().copied().map(point).collect(),
        };
        let response_times = Some(ResponseTimesReport { services: vec![of(1), of(2)] });
        NodeStats { response_times, step_seconds: 30, ..NodeStats::default() }
    }

    fn summary(scope: &Scope, second: NodeStats) -> wire::GetStatsResponse {
        let reports = Reports::from([(node(1).id, Ok(report(&[1, 2]))), (node(2).id, Ok(second))]);
        summarize(&cluster(), scope, &BTreeSet::new(), &reports, Range::HOUR)
    }

    #[test]
    fn the_histograms_of_all_nodes_add_up_step_by_step() {
        let stats = summary(&Scope::Root, report(&[10]));
        assert!(stats.missing.is_empty());
        let first = stats.response_times.unwrap().services.remove(0);
        assert_eq!(first.history.iter().map(Latencies::requests).collect::<Vec<_>>(), [1, 12]);
        assert_eq!(first.total.unwrap().latencies.unwrap().requests(), 13);
    }

    #[test]
    fn a_node_that_does_not_know_the_request_is_named() {
        let stats = summary(&Scope::Root, NodeStats::default());
        let [missing] = stats.missing.as_slice() else { panic!("{stats:?}") };
        assert_eq!(missing.node_id, node(2).id.to_string());
        assert!(missing.reason.ends_with("upgrade it"));
    }

    #[test]
    fn a_user_of_a_stack_gets_its_services_and_learns_of_a_gap_without_the_node() {
        let stats = summary(&Scope::stack(name("shop")), NodeStats::default());
        let [missing] = stats.missing.as_slice() else { panic!("{stats:?}") };
        assert!(missing.node_id.is_empty() && missing.hostname.is_empty());
        let services = stats.response_times.unwrap().services;
        let [own] = services.as_slice() else { panic!("{services:?}") };
        assert_eq!(own.service_id, service(1, 2).id.to_string());
    }
}
