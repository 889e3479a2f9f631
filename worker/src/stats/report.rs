//! Turns readings of counters into the current use, and the histories of tasks. Pure.

use crate::stats::reading::{NANO, Reading};
use std::sync::Arc;
use weft_proto::TaskId;
use weft_proto::wire::{NodeStats, ResourceUsage, TaskUsage};
use weft_runtime::cgroup::Usage;

/// Two readings, the earlier one first.
pub(super) type Span<'a> = (&'a Reading, &'a Reading);

/// Reports on the machine and `tasks`. The current use is that during `current`.
pub(super) fn report(
    past: &[Arc<Reading>],
    current: Span<'_>,
    tasks: impl Iterator<Item = TaskId>,
) -> NodeStats {
    let history: Vec<Span<'_>> =
        past.iter().zip(past.iter().skip(1)).map(|(from, to)| (&**from, &**to)).collect();
    let tasks = tasks.filter_map(|id| {
        let usage = usage(&history, current, |reading| reading.task(id));
        let is_known = usage != ResourceUsage::default();
        is_known.then(|| TaskUsage { task_id: id.to_string(), usage: Some(usage) })
    });
    let (before, now) = current;
    let disk = now.fullest_disk().map(|(_, space)| space);
    let machine = ResourceUsage {
        nano_cpus: now.cpu.since(before.cpu),
        memory_bytes: now.memory_bytes,
        disk_bytes: disk.map(|space| space.used),
        disk_capacity_bytes: disk.map(|space| space.used.saturating_add(space.free)),
        ..ResourceUsage::default()
    };
    NodeStats { machine: Some(machine), tasks: tasks.collect(), ..NodeStats::default() }
}

fn usage(history: &[Span<'_>], current: Span<'_>, of: impl Fn(&Reading) -> Usage) -> ResourceUsage {
    let nano_cpus = |(from, to): Span<'_>| -> Option<u64> {
        let used = of(to).cpu?.checked_sub(of(from).cpu?)?;
        let elapsed = to.at.saturating_duration_since(from.at);
        (used.as_nanos() * u128::from(NANO)).checked_div(elapsed.as_nanos())?.try_into().ok()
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
        ..ResourceUsage::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::task_id;
    use std::time::Duration;
    use tokio::time::Instant;
    use weft_proto::stats::STEP;
    use weft_runtime::engine::DiskSpace;

    /// Seconds of CPU and bytes of memory of task 1.
    type Row = Option<(u64, u64)>;

    /// One reading per step.
    fn readings(rows: &[Row]) -> Vec<Arc<Reading>> {
        let mut at = Instant::now();
        let mut readings = Vec::new();
        for task in rows.iter().copied() {
            at += STEP;
            let task = task.map(|(seconds, bytes)| {
                let cpu = Some(Duration::from_secs(seconds));
                (task_id(1), Usage { cpu, memory_bytes: Some(bytes) })
            });
            let tasks = task.into_iter().collect();
            readings.push(Arc::new(Reading { tasks, ..Reading::empty(at) }));
        }
        readings
    }

    /// Takes the last reading as the current one.
    fn report_of(readings: &[Arc<Reading>], with_history: bool) -> NodeStats {
        let (now, past) = readings.split_last().unwrap();
        let tasks = [task_id(1), task_id(2)].into_iter();
        report(if with_history { past } else { &[] }, (&**past.last().unwrap(), &**now), tasks)
    }

    #[test]
    fn the_history_of_a_task_begins_when_it_is_first_seen() {
        let task = [None, None, Some((600, 10)), Some((615, 20)), Some((675, 30))];
        let stats = report_of(&readings(&task), true);
        let usage = ResourceUsage {
            nano_cpus: Some(2_000_000_000),
            memory_bytes: Some(30),
            nano_cpus_history: vec![0, 500_000_000],
            memory_bytes_history: vec![10, 20],
            ..ResourceUsage::default()
        };
        assert_eq!(
            stats.tasks,
            [TaskUsage { task_id: task_id(1).to_string(), usage: Some(usage) }]
        );
    }

    #[test]
    fn a_task_that_ended_has_only_a_history() {
        let readings = readings(&[None, Some((1, 10)), None, None]);
        let usage = report_of(&readings, true).tasks[0].usage.clone().unwrap();
        assert_eq!((usage.memory_bytes, usage.memory_bytes_history), (None, vec![10, 0]));
        assert!(report_of(&readings, false).tasks.is_empty());
    }

    #[test]
    fn the_disk_of_a_node_is_its_fullest() {
        let disks = [(500, 500), (9, 1), (0, 5)]
            .map(|(used, free)| (String::new(), DiskSpace { used, free }));
        let now = Reading { disks: disks.into(), ..Reading::empty(Instant::now()) };
        let machine = report(&[], (&now, &now), std::iter::empty()).machine.unwrap();
        assert_eq!((machine.disk_bytes, machine.disk_capacity_bytes), (Some(9), Some(10)));
    }
}
