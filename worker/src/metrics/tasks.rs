//! Writes the metrics of this node's tasks: resource usage, state, and terminations.

use crate::reconciler::RoundCounts;
use futures::future::BoxFuture;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use weft_desired::Desired;
use weft_proto::TaskId;
use weft_proto::metrics::{Kind, Page, Source};
use weft_proto::object::Task;
use weft_proto::spec::stack_of;
use weft_proto::task_state::TaskState;
use weft_runtime::Runtime;
use weft_runtime::cgroup::Usage;

/// Maximum number of (service, final state) series. Above it, those of services that have left the
/// node are evicted.
const FINAL_STATE_SERIES_MAX: usize = 1_000;

/// Metrics of the node's tasks.
#[derive(Debug)]
pub struct TaskMetrics {
    /// Runs the tasks.
    pub runtime: Arc<dyn Runtime>,
    /// The desired state.
    pub desired: watch::Receiver<Arc<Desired>>,
    /// The reconciler's counts.
    pub counts: RoundCounts,
}

impl Source for TaskMetrics {
    fn page(&self) -> BoxFuture<'_, Page> {
        let desired = Arc::clone(&self.desired.borrow());
        let (runtime, counts) = (Arc::clone(&self.runtime), self.counts.clone());
        Box::pin(async move {
            // Reads some files of the kernel for each task.
            let written = spawn_blocking(move || {
                if counts.ends.get().len() > FINAL_STATE_SERIES_MAX {
                    let here: BTreeSet<_> =
                        desired.tasks.values().map(|task| task.service_name.as_str()).collect();
                    let stays =
                        |(service, _): &(String, TaskState)| here.contains(service.as_str());
                    counts.ends.retain(stays);
                }
                write(&desired, &runtime.usage(), &counts.ends.get())
            });
            // It fails only when the daemon stops.
            written.await.unwrap_or_default()
        })
    }
}

/// Selects one task per name. During a replacement two tasks share a name, and the newer one wins.
fn named(desired: &Desired) -> BTreeMap<String, &Task> {
    let rank = |task: &Task| (task.is_wanted(), task.meta.created_at, task.id);
    let mut named: BTreeMap<String, &Task> = BTreeMap::new();
    for task in desired.tasks.values() {
        if task.status.state.is_terminal() {
            continue;
        }
        let known = named.entry(task.name()).or_insert(task);
        if rank(task) > rank(known) {
            *known = task;
        }
    }
    named
}

fn write(
    desired: &Desired,
    usage: &BTreeMap<TaskId, Usage>,
    ends: &BTreeMap<(String, TaskState), u64>,
) -> Page {
    let tasks = named(desired);
    let mut page = Page::default();
    let mut write = |kind, name, help, value: &dyn Fn(&Task, Usage) -> Option<f64>| {
        let mut family = page.family(kind, name, help);
        for (name, task) in &tasks {
            let used = usage.get(&task.id).copied().unwrap_or_default();
            let Some(value) = value(task, used) else {
                continue;
            };
            let labels = [
                ("service", task.service_name.as_str()),
                ("task", name.as_str()),
                ("stack", stack_of(&task.spec.options.labels).unwrap_or_default()),
            ];
            family.sample(&labels, weft_proto::metrics::Value::Real(value));
        }
    };
    write(
        Kind::Gauge,
        "weft_task_running",
        "Whether the task runs; 0 while it starts or waits.",
        &|task, _| Some(f64::from(task.status.state == TaskState::Running)),
    );
    write(Kind::Counter, "weft_task_cpu_seconds_total", "CPU time of the task.", &|_, used| {
        Some(used.cpu?.as_secs_f64())
    });
    write(
        Kind::Gauge,
        "weft_task_memory_bytes",
        "Memory usage of the task, excluding the page cache.",
        &|_, used| Some(to_f64(used.memory_bytes?)),
    );
    write(
        Kind::Gauge,
        "weft_task_memory_limit_bytes",
        "Memory limit of the task, if it has one.",
        &|task, _| limit(task.spec.limits.memory_bytes).map(to_f64),
    );
    write(
        Kind::Gauge,
        "weft_task_cpu_limit_cores",
        "CPU limit of the task, if it has one.",
        &|task, _| limit(task.spec.limits.nano_cpus).map(|nanos| to_f64(nanos) / 1e9),
    );
    let mut ended = page.family(
        Kind::Counter,
        "weft_task_ends_total",
        "Tasks that ended on this node, by their last state. A failed one is a restart.",
    );
    for ((service, state), count) in ends {
        let labels = [("service", service.as_str()), ("state", &state.to_string())];
        ended.sample(&labels, *count);
    }
    page
}

/// Zero means that there is no limit.
fn limit(value: u64) -> Option<u64> {
    (value > 0).then_some(value)
}

/// Converts to a float, the sample type of Prometheus.
#[expect(clippy::cast_precision_loss, reason = "precision is only lost above 8 PiB")]
fn to_f64(number: u64) -> f64 {
    number as f64
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{desired, status, task, task_id};
    use std::time::Duration;
    use weft_proto::task_state::DesiredState;

    #[test]
    fn usage_is_reported_for_current_tasks_but_not_for_replaced_ones() {
        let mut old = task(1);
        old.desired = DesiredState::Shutdown;
        old.status = status(TaskState::Running);
        let mut new = task(2);
        (new.slot, new.service_name) = (old.slot, old.service_name.clone());
        new.status = status(TaskState::Running);
        let used =
            |bytes| Usage { cpu: Some(Duration::from_millis(1500)), memory_bytes: Some(bytes) };
        let usage = [(task_id(1), used(1)), (task_id(2), used(2))].into();
        let ends = [(("web".to_owned(), TaskState::Failed), 3)].into();
        let (name, service) = (new.name(), new.service_name.to_string());
        let text = write(&desired(1, [old, new]), &usage, &ends).into_text();
        let labels = format!("{{service=\"{service}\",task=\"{name}\"}}");
        for line in [
            format!("weft_task_running{labels} 1"),
            format!("weft_task_cpu_seconds_total{labels} 1.5"),
            format!("weft_task_memory_bytes{labels} 2"),
            "weft_task_ends_total{service=\"web\",state=\"failed\"} 3".to_owned(),
        ] {
            assert!(text.lines().any(|found| found == line), "{line}: {text}");
        }
        assert!(!text.contains("limit"), "it has none: {text}");
    }

    #[test]
    fn terminated_tasks_are_only_counted() {
        let mut failed = task(1);
        failed.status = status(TaskState::Failed);
        let page = write(&desired(1, [failed]), &BTreeMap::new(), &BTreeMap::new());
        assert_eq!(page, Page::default());
    }
}
