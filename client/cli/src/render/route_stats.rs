//! Formats the percentiles of routes, and their slowest and failing paths.

use crate::render::stats::or_dash;
use crate::render::table::table;
use std::cmp::Reverse;
use std::time::Duration;
use weft_client::route_stats::{PathRow, Percentiles, RouteStats};
use weft_units::format;

/// Number of paths in a table, of all services together.
const PATH_ROWS: usize = 10;

/// Formats the services, and each further table that has rows.
pub(crate) fn tables(services: &[RouteStats], period: Duration) -> String {
    let mut parts = vec![totals(services, period)];
    parts.extend(services.iter().filter_map(history));
    parts.extend(slowest(services));
    parts.extend(failing(services));
    if services.iter().any(|service| service.has_more_paths) {
        parts.push("Only the worst paths are kept, so their counts may be too low.".to_owned());
    }
    parts.join("\n\n")
}

fn totals(services: &[RouteStats], period: Duration) -> String {
    let requests = format!("REQUESTS ({})", format::span(period));
    let rows = services.iter().map(|service| {
        let [requests, p50, p95, p99] = cells(service.times);
        let errors = or_dash(service.errors.map(|count| count.to_string()));
        [service.name.clone(), requests, errors, p50, p95, p99]
    });
    table(["SERVICE", &requests, "ERRORS (5XX)", "P50", "P95", "P99"], rows)
}

fn history(service: &RouteStats) -> Option<String> {
    let ages = (1..=service.history.len() as u64).rev();
    let rows = ages.zip(&service.history).map(|(age, point)| {
        let [requests, p50, p95, p99] = cells(*point);
        let ago = format::span(Duration::from_secs(service.step_seconds.saturating_mul(age)));
        [format!("{ago} ago"), requests, p50, p95, p99]
    });
    (!service.history.is_empty()).then(|| table(["FROM", "REQUESTS", "P50", "P95", "P99"], rows))
}

fn slowest(services: &[RouteStats]) -> Option<String> {
    let paths = worst(services, |service| &service.slowest_paths, |path| path.times.p95_us);
    let rows = paths.iter().map(|(service, path)| {
        let [requests, p50, p95, p99] = cells(path.times);
        [path.path.clone(), service.name.clone(), requests, p50, p95, p99]
    });
    let header = ["SLOWEST PATHS", "SERVICE", "REQUESTS", "P50", "P95", "P99"];
    (!paths.is_empty()).then(|| table(header, rows))
}

fn failing(services: &[RouteStats]) -> Option<String> {
    let paths = worst(services, |service| &service.failing_paths, |path| Some(path.errors));
    let rows = paths.iter().map(|(service, path)| {
        let [requests, ..] = cells(path.times);
        let status = or_dash(path.error_status.map(|status| status.to_string()));
        [path.path.clone(), service.name.clone(), requests, path.errors.to_string(), status]
    });
    let header = ["FAILING PATHS", "SERVICE", "REQUESTS", "ERRORS (5XX)", "STATUS"];
    let errors: u64 = services.iter().filter_map(|service| service.errors).sum();
    let listed: u64 = paths.iter().map(|(_, path)| path.errors).sum();
    let note = match errors.saturating_sub(listed) {
        0 => String::new(),
        more => format!(
            "\nNot shown: {more} of {errors} errors. Only the paths with the most are listed."
        ),
    };
    (!paths.is_empty()).then(|| format!("{}{note}", table(header, rows)))
}

fn worst(
    services: &[RouteStats],
    paths_of: fn(&RouteStats) -> &Vec<PathRow>,
    rank: fn(&PathRow) -> Option<u64>,
) -> Vec<(&RouteStats, &PathRow)> {
    let mut paths: Vec<(&RouteStats, &PathRow)> = services
        .iter()
        .flat_map(|service| paths_of(service).iter().map(move |path| (service, path)))
        .collect();
    paths.sort_by_key(|(_, path)| Reverse(rank(path)));
    paths.truncate(PATH_ROWS);
    paths
}

fn cells(times: Percentiles) -> [String; 4] {
    let [p50, p95, p99] = [times.p50_us, times.p95_us, times.p99_us].map(|it| it.map(latency));
    [times.requests.map(|count| count.to_string()), p50, p95, p99].map(or_dash)
}

fn latency(micros: u64) -> String {
    match micros {
        0..100 => "<0.1ms".to_owned(),
        100..10_000 => format!("{:.1}ms", micros as f64 / 1e3),
        10_000..1_000_000 => format!("{}ms", micros / 1000),
        _ => format!("{:.1}s", micros as f64 / 1e6),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_was_not_measured_is_a_dash_and_a_path_cannot_control_the_terminal() {
        let times = Percentiles {
            requests: Some(9),
            p50_us: Some(1200),
            p95_us: Some(295_000),
            p99_us: Some(2_500_000),
        };
        let path =
            PathRow { path: "GET /\x1b[2J".to_owned(), times, errors: 2, error_status: Some(503) };
        let web = RouteStats {
            id: String::new(),
            name: "web".to_owned(),
            times,
            errors: Some(2),
            slowest_paths: vec![path.clone()],
            failing_paths: vec![path],
            has_more_paths: false,
            step_seconds: 300,
            history: vec![times, Percentiles::default()],
        };
        assert_eq!(
            tables(&[web], Duration::from_secs(3600)),
            "SERVICE   REQUESTS (1h)   ERRORS (5XX)   P50     P95     P99\n\
             web       9               2              1.2ms   295ms   2.5s\n\n\
             FROM      REQUESTS   P50     P95     P99\n\
             10m ago   9          1.2ms   295ms   2.5s\n\
             5m ago    -          -       -       -\n\n\
             SLOWEST PATHS   SERVICE   REQUESTS   P50     P95     P99\n\
             GET / [2J       web       9          1.2ms   295ms   2.5s\n\n\
             FAILING PATHS   SERVICE   REQUESTS   ERRORS (5XX)   STATUS\n\
             GET / [2J       web       9          2              503"
        );
    }

    #[test]
    fn a_table_of_failing_paths_that_is_cut_says_so() {
        let times = Percentiles::default();
        let path = |n: u32| PathRow {
            path: format!("GET /{n}"),
            times,
            errors: 2,
            error_status: Some(500),
        };
        let service = RouteStats {
            id: String::new(),
            name: "web".to_owned(),
            times,
            errors: Some(12),
            slowest_paths: Vec::new(),
            failing_paths: (0..6).map(path).collect(),
            has_more_paths: false,
            step_seconds: 30,
            history: Vec::new(),
        };
        let shown = tables(&[service.clone(), service], Duration::from_secs(3600));
        assert!(shown.contains("\nNot shown: 4 of 24 errors."), "{shown}");
    }
}
