//! Formats the use of CPU and memory, and the traffic of routes.

use crate::render::table;
use serde::Serialize;
use std::cmp::Reverse;
use weft_proto::spec::Resources;
use weft_proto::wire;
use weft_units::format;

/// The use of a node, service or task.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub(crate) struct UsageRow {
    id: String,
    name: String,
    /// The node of a task.
    #[serde(skip_serializing_if = "String::is_empty")]
    node: String,
    tasks: u32,
    /// `None`: not measured.
    pub(crate) nano_cpus: Option<u64>,
    pub(crate) memory_bytes: Option<u64>,
    reserved: Resources,
    /// Of a node, its capacity.
    limit: Resources,
    /// Only of a node.
    #[serde(skip_serializing_if = "Option::is_none")]
    disk_bytes: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    disk_capacity_bytes: Option<u64>,
}

impl From<&wire::UsageStats> for UsageRow {
    fn from(stats: &wire::UsageStats) -> Self {
        UsageRow {
            id: stats.id.clone(),
            name: stats.name.clone(),
            node: stats.hostname.clone(),
            tasks: stats.tasks,
            nano_cpus: stats.usage.as_ref().and_then(|usage| usage.nano_cpus),
            memory_bytes: stats.usage.as_ref().and_then(|usage| usage.memory_bytes),
            reserved: stats.reserved.unwrap_or_default().into(),
            limit: stats.limit.unwrap_or_default().into(),
            disk_bytes: stats.usage.as_ref().and_then(|usage| usage.disk_bytes),
            disk_capacity_bytes: stats.usage.as_ref().and_then(|usage| usage.disk_capacity_bytes),
        }
    }
}

impl UsageRow {
    /// Formats the cores in use, with more decimals for small amounts.
    pub(crate) fn cpus(&self) -> String {
        or_dash(self.nano_cpus.map(|nano| {
            let cpus = nano as f64 / 1e9;
            match nano {
                0 => "0".to_owned(),
                1..100_000 => "<0.0001".to_owned(),
                100_000..10_000_000 => format!("{cpus:.4}"),
                10_000_000..100_000_000 => format!("{cpus:.3}"),
                _ => format!("{cpus:.2}"),
            }
        }))
    }

    pub(crate) fn memory(&self) -> String {
        or_dash(self.memory_bytes.map(format::rounded_bytes))
    }

    /// Formats the use, reservation and limit of CPU and then of memory.
    pub(crate) fn cells(&self) -> [String; 6] {
        let set =
            |amount: u64, text: fn(u64) -> String| or_dash((amount > 0).then(|| text(amount)));
        [
            self.cpus(),
            set(self.reserved.nano_cpus, format::cpus),
            set(self.limit.nano_cpus, format::cpus),
            self.memory(),
            set(self.reserved.memory_bytes, format::rounded_bytes),
            set(self.limit.memory_bytes, format::rounded_bytes),
        ]
    }
}

/// The recent traffic of a service's routes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct RouteRow {
    id: String,
    name: String,
    requests: u64,
    errors: u64,
    /// `None` without requests.
    mean_latency_us: Option<u64>,
}

/// Returns the rows, those that use the most memory first.
pub(crate) fn rows(stats: &[wire::UsageStats]) -> Vec<UsageRow> {
    let mut rows: Vec<UsageRow> = stats.iter().map(UsageRow::from).collect();
    rows.sort_by_cached_key(|row| (Reverse(row.memory_bytes), row.name.clone()));
    rows
}

/// Returns the rows, the busiest first.
pub(crate) fn route_rows(stats: &[wire::RouteStats]) -> Vec<RouteRow> {
    let row = |route: &wire::RouteStats| {
        let recent = route.recent.unwrap_or_default();
        RouteRow {
            id: route.service_id.clone(),
            name: route.service.clone(),
            requests: recent.requests,
            errors: recent.errors,
            mean_latency_us: recent.duration_us.checked_div(recent.requests),
        }
    };
    let mut rows: Vec<RouteRow> = stats.iter().map(row).collect();
    rows.sort_by_cached_key(|row| (Reverse(row.requests), row.name.clone()));
    rows
}

pub(crate) fn nodes(rows: &[UsageRow]) -> String {
    let cells = |row: &UsageRow| {
        let [a, b, c, d, e, f] = row.cells();
        let [disk, total] = [row.disk_bytes, row.disk_capacity_bytes]
            .map(|bytes| or_dash(bytes.map(format::rounded_bytes)));
        [row.name.clone(), row.tasks.to_string(), a, b, c, d, e, f, disk, total]
    };
    let header = [
        "NODE", "TASKS", "CPUS", "RESERVED", "TOTAL", "MEMORY", "RESERVED", "TOTAL", "DISK",
        "TOTAL",
    ];
    table::table(header, rows.iter().map(cells))
}

pub(crate) fn services(rows: &[UsageRow]) -> String {
    usage_table(["SERVICE", "TASKS"], rows, |row| row.tasks.to_string())
}

pub(crate) fn tasks(rows: &[UsageRow]) -> String {
    usage_table(["TASK", "NODE"], rows, |row| row.node.clone())
}

fn usage_table(
    [name, second]: [&str; 2],
    rows: &[UsageRow],
    second_cell: fn(&UsageRow) -> String,
) -> String {
    let cells = |row: &UsageRow| {
        let [a, b, c, d, e, f] = row.cells();
        [row.name.clone(), second_cell(row), a, b, c, d, e, f]
    };
    let header = [name, second, "CPUS", "RESERVED", "LIMIT", "MEMORY", "RESERVED", "LIMIT"];
    table::table(header, rows.iter().map(cells))
}

pub(crate) fn routes(rows: &[RouteRow]) -> String {
    let cells = |row: &RouteRow| {
        let latency = row.mean_latency_us.map(|us| format!("{}.{}ms", us / 1000, us % 1000 / 100));
        [row.name.clone(), row.requests.to_string(), row.errors.to_string(), or_dash(latency)]
    };
    let header = ["SERVICE", "REQUESTS (5 MIN)", "ERRORS (5XX)", "MEAN LATENCY"];
    table::table(header, rows.iter().map(cells))
}

/// Says why the numbers of a node are not included.
pub(crate) fn missing(node: &wire::MissingStats) -> String {
    let name = match node.hostname.as_str() {
        "" => "another node".to_owned(),
        hostname => format!("node {hostname}"),
    };
    table::one_line(&format!("no measurements from {name}: {}", node.reason))
}

pub(super) fn or_dash(text: Option<String>) -> String {
    text.unwrap_or_else(|| "-".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_task_that_takes_the_most_memory_comes_first_and_unmeasured_ones_last() {
        let task = |name: &str, memory_bytes: Option<u64>| wire::UsageStats {
            name: name.to_owned(),
            hostname: "n1".to_owned(),
            usage: Some(wire::ResourceUsage {
                nano_cpus: memory_bytes.map(|_| 1_249_000_000),
                memory_bytes,
                ..Default::default()
            }),
            limit: Some(wire::Resources { nano_cpus: 0, memory_bytes: 1 << 30 }),
            ..Default::default()
        };
        let stats = [task("a.1", None), task("b.1", Some(1 << 20)), task("c.1", Some(9 << 20))];
        assert_eq!(
            tasks(&rows(&stats)),
            "TASK   NODE   CPUS   RESERVED   LIMIT   MEMORY   RESERVED   LIMIT\n\
             c.1    n1     1.25   -          -       9.0MiB   -          1.0GiB\n\
             b.1    n1     1.25   -          -       1.0MiB   -          1.0GiB\n\
             a.1    n1     -      -          -       -        -          1.0GiB"
        );
    }

    #[test]
    fn a_route_without_requests_has_no_latency() {
        let route = |service: &str, requests: u64| wire::RouteStats {
            service: service.to_owned(),
            recent: Some(wire::HttpTraffic {
                requests,
                errors: 0,
                duration_us: requests * 12_340,
                abandoned: 0,
            }),
            ..Default::default()
        };
        let text = routes(&route_rows(&[route("idle", 0), route("web", 4)]));
        let words: Vec<&str> = text.lines().skip(1).flat_map(str::split_whitespace).collect();
        assert_eq!(words, ["web", "4", "0", "12.3ms", "idle", "0", "0", "-"]);
    }

    #[test]
    fn small_services_can_be_told_apart_by_their_cpus() {
        let cpus = |nano: u64| UsageRow { nano_cpus: Some(nano), ..UsageRow::default() }.cpus();
        assert_eq!(
            [0, 9, 420_000, 3_100_000, 47_000_000, 250_000_000].map(cpus),
            ["0", "<0.0001", "0.0004", "0.0031", "0.047", "0.25"]
        );
    }

    #[test]
    fn a_node_shows_its_disk() {
        let node = UsageRow {
            disk_bytes: Some(3 << 30),
            disk_capacity_bytes: Some(8 << 30),
            ..UsageRow::default()
        };
        assert!(nodes(&[node]).ends_with("3.0GiB   8.0GiB"));
    }
}
