//! Turns the response times of a service into what `weft route stats` and the console show.

use serde::Serialize;
use weft_proto::wire;

/// Number of slow paths that are shown of a service, and of failing ones.
const SHOWN_PATHS: usize = 10;

/// The manager has ignored the request for response times.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "this manager's version of Weft does not measure percentiles and paths: upgrade the cluster"
)]
pub struct NotMeasured;

/// The responses of all routes of a service, on all nodes that have answered.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct RouteStats {
    /// ID of the service.
    pub id: String,
    /// Its name.
    pub name: String,
    /// Of the whole period.
    #[serde(flatten)]
    pub times: Percentiles,
    /// Responses with a status of 5xx; `None` if no request was measured.
    pub errors: Option<u64>,
    /// The slowest first.
    pub slowest_paths: Vec<PathRow>,
    /// That with the most errors first.
    pub failing_paths: Vec<PathRow>,
    /// Not all paths were kept, so the counts of paths are lower bounds.
    pub has_more_paths: bool,
    /// Time between two points of `history`.
    pub step_seconds: u64,
    /// Oldest point first. The last one is now.
    pub history: Vec<Percentiles>,
}

/// Times until the response began, in microseconds. All is `None` if no request was measured, since
/// there may have been some on a node that did not answer or did not measure.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Percentiles {
    /// Number of requests.
    pub requests: Option<u64>,
    /// The median.
    pub p50_us: Option<u64>,
    /// The 95th percentile.
    pub p95_us: Option<u64>,
    /// The 99th percentile.
    pub p99_us: Option<u64>,
}

/// The responses to one method and path.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct PathRow {
    /// As in `GET /orders/*`.
    pub path: String,
    /// Of its requests.
    #[serde(flatten)]
    pub times: Percentiles,
    /// Responses with a status of 5xx.
    pub errors: u64,
    /// The status of one of those.
    pub error_status: Option<u32>,
}

/// Returns the services of a response, the slowest first. Their histories have at most `max_points`.
///
/// # Errors
/// The response has no response times.
pub fn read(
    stats: &wire::GetStatsResponse,
    max_points: usize,
) -> Result<Vec<RouteStats>, NotMeasured> {
    let services = &stats.response_times.as_ref().ok_or(NotMeasured)?.services;
    let mut rows: Vec<RouteStats> =
        services.iter().map(|service| row(service, stats.step_seconds, max_points)).collect();
    rows.sort_by(|a, b| b.times.p95_us.cmp(&a.times.p95_us).then_with(|| a.name.cmp(&b.name)));
    Ok(rows)
}

fn row(service: &wire::ServiceResponseTimes, step_seconds: u64, max_points: usize) -> RouteStats {
    let total = service.total.clone().unwrap_or_default();
    let times = percentiles(&total.latencies);
    let steps = service.history.len().div_ceil(max_points.max(1)).max(1);
    RouteStats {
        id: service.service_id.clone(),
        name: service.service.clone(),
        times,
        errors: times.requests.map(|_| total.errors),
        slowest_paths: total.slowest(SHOWN_PATHS).into_iter().map(path_row).collect(),
        failing_paths: total.failing(SHOWN_PATHS).into_iter().map(path_row).collect(),
        has_more_paths: total.has_more_paths,
        step_seconds: step_seconds.saturating_mul(steps as u64),
        history: service.history.rchunks(steps).rev().map(percentiles).collect(),
    }
}

fn path_row(path: &wire::PathStats) -> PathRow {
    PathRow {
        path: path.path.clone(),
        times: percentiles(&path.latencies),
        errors: path.errors,
        error_status: (path.errors > 0).then_some(path.error_status),
    }
}

fn percentiles<'a>(parts: impl IntoIterator<Item = &'a wire::Latencies>) -> Percentiles {
    let mut sum = wire::Latencies::default();
    parts.into_iter().for_each(|part| sum.include(part));
    let micros = |percent: u8| u64::try_from(sum.percentile(percent)?.as_micros()).ok();
    Percentiles {
        requests: Some(sum.requests()).filter(|count| *count > 0),
        p50_us: micros(50),
        p95_us: micros(95),
        p99_us: micros(99),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn coarser_points_add_up_histograms_and_a_point_without_requests_has_no_numbers() {
        let point = |first_bucket, count| wire::Latencies { first_bucket, counts: vec![count] };
        let history = vec![point(0, 0), point(8, 1), point(0, 99)];
        let services = vec![wire::ServiceResponseTimes { history, ..Default::default() }];
        let stats = wire::GetStatsResponse {
            response_times: Some(wire::ResponseTimesReport { services }),
            step_seconds: 30,
            ..Default::default()
        };
        let row = read(&stats, 2).unwrap().remove(0);
        let fast = Some(8);
        let last = Percentiles { requests: Some(100), p50_us: fast, p95_us: fast, p99_us: fast };
        assert_eq!((row.step_seconds, row.history), (60, vec![Percentiles::default(), last]));
        assert_eq!((row.times, row.errors), (Percentiles::default(), None));
    }

    #[test]
    fn a_manager_that_ignores_the_request_is_not_taken_for_a_quiet_cluster() {
        assert_eq!(read(&wire::GetStatsResponse::default(), 1), Err(NotMeasured));
    }
}
