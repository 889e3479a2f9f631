//! Turns stored samples into the histories of a report, within the size of a message. Pure.

use crate::stats::sample::{Amounts, MAX_SERVICES, Sample};
use prost::Message;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use weft_proto::stats::history_end;
use weft_proto::time::Timestamp;
use weft_proto::wire::{HttpTraffic, NodeStats, ResourceUsage, RouteStats, ServiceUsage};

/// Maximum size of a report in bytes. A message of more than 4 MiB would end the session.
const MAX_BYTES: usize = 3 << 20;
/// Clocks that differ by less agree. Well below the time that nodes get to store a step.
const MAX_SKEW: Duration = Duration::from_secs(2);

/// Returns the end of the history by the node's clock. If that is wrong, the node's latest step
/// still lines up with those of the others.
pub(super) fn end(node: Timestamp, manager: Timestamp) -> Timestamp {
    history_end(now(node, manager))
}

/// Returns the manager's time, unless the node's clock differs from it.
pub(super) fn now(node: Timestamp, manager: Timestamp) -> Timestamp {
    let agree = node.since(manager).max(manager.since(node)) < MAX_SKEW;
    if agree { manager } else { node }
}

/// Returns the size that a report may have, given what the manager has asked for.
pub(super) fn size_limit(max_bytes: u64) -> usize {
    let asked = usize::try_from(max_bytes).ok().filter(|bytes| (1..MAX_BYTES).contains(bytes));
    asked.unwrap_or(MAX_BYTES)
}

/// The histories of a node, newest point first. Services are by ID.
#[derive(Debug, Default)]
pub(super) struct Histories {
    machine: ResourceUsage,
    services: BTreeMap<String, (ResourceUsage, Vec<HttpTraffic>)>,
    truncated: bool,
}

impl Histories {
    /// Collects the machine with one `disk`, and the `wanted` services or else all, from samples
    /// that come newest first.
    pub(super) fn of(
        samples: impl Iterator<Item = Sample>,
        disk: &str,
        wanted: &BTreeSet<String>,
    ) -> Self {
        let mut all = Histories::default();
        for (age, sample) in samples.enumerate().filter(|(_, sample)| sample.measured_ms > 0) {
            let add = |usage: &mut ResourceUsage, amounts: &Amounts| {
                put(&mut usage.nano_cpus_history, age, sample.nano_cpus(amounts));
                put(&mut usage.memory_bytes_history, age, amounts.memory_bytes);
            };
            add(&mut all.machine, &sample.machine);
            put(
                &mut all.machine.disk_bytes_history,
                age,
                sample.disks.get(disk).copied().unwrap_or(0),
            );
            for (id, amounts) in &sample.services {
                if !wanted.is_empty() && !wanted.contains(id) {
                    continue;
                }
                if all.services.len() >= MAX_SERVICES && !all.services.contains_key(id) {
                    all.truncated = true;
                    continue;
                }
                let (usage, traffic) = all.services.entry(id.clone()).or_default();
                if amounts.cpu_us > 0 || amounts.memory_bytes > 0 {
                    add(usage, amounts);
                }
                if let Some(point) = amounts.traffic {
                    put(traffic, age, point);
                }
            }
        }
        all
    }

    /// Adds them to a report of the current use.
    pub(super) fn add_to(self, stats: &mut NodeStats) {
        stats.truncated = self.truncated;
        stats.machine = Some(with_history(stats.machine.take().unwrap_or_default(), self.machine));
        let mut routes: BTreeMap<String, RouteStats> =
            stats.routes.drain(..).map(|route| (route.service_id.clone(), route)).collect();
        for (service_id, (usage, traffic)) in self.services {
            if !traffic.is_empty() {
                let route = routes.entry(service_id.clone()).or_default();
                route.service_id.clone_from(&service_id);
                route.history = reversed(traffic);
            }
            let usage = Some(with_history(ResourceUsage::default(), usage));
            stats.services.push(ServiceUsage { service_id, usage });
        }
        stats.routes.extend(routes.into_values());
    }
}

/// Drops histories until a report has at most `max_bytes`: those of tasks first, never the machine's.
pub(super) fn shrink(stats: &mut NodeStats, max_bytes: u64) {
    let limit = size_limit(max_bytes);
    if stats.encoded_len() <= limit {
        return;
    }
    stats.truncated = true;
    let mut excess = stats.encoded_len() - limit;
    let tasks = stats.tasks.iter_mut().map(|task| &mut task.usage);
    let services = stats.services.iter_mut().map(|service| &mut service.usage);
    for usage in tasks.chain(services).flatten() {
        trim(usage, &mut excess, |usage| {
            usage.nano_cpus_history.clear();
            usage.memory_bytes_history.clear();
        });
    }
    for route in &mut stats.routes {
        trim(route, &mut excess, |route| route.history.clear());
    }
}

fn trim<M: Message>(part: &mut M, excess: &mut usize, clear: impl Fn(&mut M)) {
    if *excess > 0 {
        let before = part.encoded_len();
        clear(part);
        *excess = excess.saturating_sub(before - part.encoded_len());
    }
}

fn with_history(current: ResourceUsage, past: ResourceUsage) -> ResourceUsage {
    ResourceUsage {
        nano_cpus_history: reversed(past.nano_cpus_history),
        memory_bytes_history: reversed(past.memory_bytes_history),
        disk_bytes_history: reversed(past.disk_bytes_history),
        ..current
    }
}

fn put<T: Default>(points: &mut Vec<T>, age: usize, point: T) {
    points.resize_with(age, T::default);
    points.push(point);
}

fn reversed<T>(mut points: Vec<T>) -> Vec<T> {
    points.reverse();
    points
}
