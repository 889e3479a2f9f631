//! Remembers when tasks were paused for a copy of their data.

use crate::volumes::NodeData;
use std::collections::BTreeMap;
use tokio::sync::watch;
use tokio::time::Instant;
use weft_proto::TaskId;

/// The end of each task's last pause; `None` while that lasts.
#[derive(Debug, Default)]
pub(super) struct Pauses(watch::Sender<BTreeMap<TaskId, Option<Instant>>>);

impl Pauses {
    pub(super) async fn was_paused(&self, task: TaskId, since: Instant) -> bool {
        let mut ends = self.0.subscribe();
        let ends = ends.wait_for(|ends| ends.get(&task) != Some(&None)).await;
        ends.is_ok_and(|ends| ends.get(&task) >= Some(&Some(since)))
    }
}

impl NodeData {
    /// Runs `pause`, during which the health checks of some tasks do not count.
    pub(crate) fn while_paused<T>(&self, tasks: &[TaskId], pause: impl FnOnce() -> T) -> T {
        let set = |end: Option<Instant>| {
            let known = self.runtime.observe();
            self.pauses.0.send_modify(|ends| {
                ends.retain(|task, _| known.contains_key(task));
                ends.extend(tasks.iter().map(|task| (*task, end)));
            });
        };
        set(None);
        let outcome = pause();
        set(Some(Instant::now()));
        outcome
    }
}
