//! Turns readings of counters into rates and histories. Pure.

use crate::stats::reading::Reading;
use std::collections::BTreeSet;
use std::sync::Arc;
use weft_proto::TaskId;
use weft_proto::stats::RECENT_POINTS;
use weft_proto::wire::{HttpTraffic, NodeStats, ResourceUsage, RouteStats, TaskUsage};
use weft_runtime::cgroup::Usage;

/// Nano-CPUs in one CPU.
const NANO: u128 = 1_000_000_000;

/// Two readings, the earlier one first.
type Span<'a> = (&'a Reading, &'a Reading);

/// Reports on the machine, `tasks` and the routes. The current use is that during `current`.
pub(super) fn report(
    past: &[Arc<Reading>],
    current: Span<'_>,
    tasks: impl Iterator<Item = TaskId>,
    with_history: bool,
) -> NodeStats {
    let steps: Vec<Span<'_>> =
        past.iter().zip(past.iter().skip(1)).map(|(from, to)| (&**from, &**to)).collect();
    let history: &[Span<'_>] = if with_history { &steps } else { &[] };
    let tasks = tasks.filter_map(|id| {
        let usage = usage(history, current, |reading| reading.task(id));
        let is_known = usage != ResourceUsage::default();
        is_known.then(|| TaskUsage { task_id: id.to_string(), usage: Some(usage) })
    });
    // The step that is still open is one of the recent ones.
    let open = past.last().map(|last| (&**last, current.1));
    let recent: Vec<Span<'_>> =
        steps.iter().copied().chain(open).rev().take(RECENT_POINTS).collect();
    let readings = history.iter().chain(&recent).filter_map(|(_, to)| to.routes.as_deref());
    let services: BTreeSet<&str> = readings.flatten().map(|(name, _)| name.as_str()).collect();
    let routes = services.into_iter().map(|service| {
        let during = |span: &Span<'_>| traffic(*span, service);
        RouteStats {
            service_id: String::new(),
            service: service.to_owned(),
            recent: recent.iter().map(during).reduce(HttpTraffic::plus),
            history: history.iter().map(during).collect(),
        }
    });
    NodeStats {
        machine: Some(usage(history, current, |reading| reading.machine)),
        tasks: tasks.collect(),
        routes: routes.collect(),
        task_traffic: Vec::new(),
    }
}

fn usage(history: &[Span<'_>], current: Span<'_>, of: impl Fn(&Reading) -> Usage) -> ResourceUsage {
    let nano_cpus = |(from, to): Span<'_>| -> Option<u64> {
        let used = of(to).cpu?.checked_sub(of(from).cpu?)?;
        let elapsed = to.at.saturating_duration_since(from.at);
        (used.as_nanos() * NANO).checked_div(elapsed.as_nanos())?.try_into().ok()
    };
    let lived = history.iter().skip_while(|span| of(span.1) == Usage::default());
    let (nano_cpus_history, memory_bytes_history): (Vec<u64>, Vec<u64>) = lived
        .map(|span| (nano_cpus(*span).unwrap_or(0), of(span.1).memory_bytes.unwrap_or(0)))
        .unzip();
    ResourceUsage {
        nano_cpus: nano_cpus(current),
        memory_bytes: of(current.1).memory_bytes,
        nano_cpus_history,
        memory_bytes_history,
    }
}

fn traffic((from, to): Span<'_>, service: &str) -> HttpTraffic {
    match (from.route(service), to.route(service)) {
        // The router has restarted, and counts from zero.
        (Some(from), Some(to)) if to.requests < from.requests => to,
        (Some(from), Some(to)) => HttpTraffic {
            requests: to.requests - from.requests,
            errors: to.errors.saturating_sub(from.errors),
            duration_us: to.duration_us.saturating_sub(from.duration_us),
        },
        (None, _) | (_, None) => HttpTraffic::default(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::task_id;
    use std::time::Duration;
    use tokio::time::Instant;
    use weft_proto::stats::STEP;

    /// Seconds of CPU and bytes of memory of task 1, and requests to `web`.
    type Row = (Option<(u64, u64)>, Option<u64>);

    /// One reading per step.
    fn readings(rows: &[Row]) -> Vec<Arc<Reading>> {
        let mut at = Instant::now();
        let mut readings = Vec::new();
        for (task, requests) in rows.iter().copied() {
            at += STEP;
            let task = task.map(|(seconds, bytes)| {
                let cpu = Some(Duration::from_secs(seconds));
                (task_id(1), Usage { cpu, memory_bytes: Some(bytes) })
            });
            let routes = requests.map(|requests| {
                let traffic = HttpTraffic { requests, ..HttpTraffic::default() };
                vec![("web".to_owned(), traffic)].into_boxed_slice()
            });
            let tasks = task.into_iter().collect();
            readings.push(Arc::new(Reading { tasks, routes, ..Reading::empty(at) }));
        }
        readings
    }

    /// Takes the last reading as the current one.
    fn report_of(readings: &[Arc<Reading>], with_history: bool) -> NodeStats {
        let (now, past) = readings.split_last().unwrap();
        let tasks = [task_id(1), task_id(2)].into_iter();
        report(past, (&**past.last().unwrap(), &**now), tasks, with_history)
    }

    #[test]
    fn the_history_of_a_task_begins_when_it_is_first_seen() {
        let task = [None, None, Some((600, 10)), Some((615, 20)), Some((675, 30))];
        let stats = report_of(&readings(&task.map(|task| (task, None))), true);
        let usage = ResourceUsage {
            nano_cpus: Some(2_000_000_000),
            memory_bytes: Some(30),
            nano_cpus_history: vec![0, 500_000_000],
            memory_bytes_history: vec![10, 20],
        };
        assert_eq!(
            stats.tasks,
            [TaskUsage { task_id: task_id(1).to_string(), usage: Some(usage) }]
        );
    }

    #[test]
    fn a_task_that_ended_has_only_a_history() {
        let readings = readings(&[None, Some((1, 10)), None, None].map(|task| (task, None)));
        let usage = report_of(&readings, true).tasks[0].usage.clone().unwrap();
        assert_eq!((usage.memory_bytes, usage.memory_bytes_history), (None, vec![10, 0]));
        assert!(report_of(&readings, false).tasks.is_empty());
    }

    #[test]
    fn a_router_that_restarts_or_is_silent_causes_no_peak() {
        let counts = [Some(100), Some(110), None, Some(130), Some(4), Some(5)];
        let stats = report_of(&readings(&counts.map(|count| (None, count))), true);
        let history: Vec<u64> = stats.routes[0].history.iter().map(|step| step.requests).collect();
        assert_eq!(history, [10, 0, 0, 4]);
        assert_eq!(stats.routes[0].recent.unwrap().requests, 15);
    }
}
