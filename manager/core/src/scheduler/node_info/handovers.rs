//! Pairs the waiting replacements on a node with the tasks there that they replace. The two never
//! run at the same time, so they count as one task with the larger of their reservations.

use std::collections::BTreeMap;
use weft_proto::object::Task;
use weft_proto::spec::TaskSpec;
use weft_proto::{ServiceId, Shared, TaskId};

#[derive(Clone, Debug, Default)]
pub(super) struct Handovers {
    tasks: BTreeMap<TaskId, Entry>,
    /// The tasks that waiting replacements replace, by replacement.
    replaces: BTreeMap<TaskId, TaskId>,
}

#[derive(Clone, Debug)]
struct Entry {
    service: ServiceId,
    spec: Shared<TaskSpec>,
    wanted: bool,
}

impl Handovers {
    pub(super) fn add(&mut self, task: &Task) {
        let (service, spec) = (task.service, task.spec.clone());
        self.tasks.insert(task.id, Entry { service, spec, wanted: task.is_wanted() });
        self.replaces.extend(task.replaces.map(|old| (task.id, old)));
    }

    pub(super) fn remove(&mut self, task: &Task) {
        self.tasks.remove(&task.id);
        self.replaces.remove(&task.id);
    }

    /// Returns how much of a resource is reserved by both tasks of the pairs.
    pub(super) fn shared(&self, amount: impl Fn(&TaskSpec) -> u64) -> u64 {
        let shared = self.pairs().map(|(old, new)| amount(&old.spec).min(amount(&new.spec)));
        shared.fold(0, u64::saturating_add)
    }

    /// Returns the service of each pair whose old task was not told to stop yet.
    pub(super) fn both_wanted(&self) -> impl Iterator<Item = ServiceId> {
        self.pairs().filter(|(old, _)| old.wanted).map(|(old, _)| old.service)
    }

    fn pairs(&self) -> impl Iterator<Item = (&Entry, &Entry)> {
        let pair = |(new, old)| self.tasks.get(old).zip(self.tasks.get(new));
        self.replaces.iter().filter_map(pair)
    }
}
