//! Plans replicated services: one task in each of the slots 1 to N.

use crate::orchestrator::plan_builder::{PlanBuilder, SlotKey};
use crate::orchestrator::reconcile;
use crate::orchestrator::slot_history::histories_by;
use crate::orchestrator::slot_index::Selection;
use crate::orchestrator::slot_tasks::Slot;
use weft_proto::object::Service;
use weft_proto::task_state::DesiredState;

pub(super) fn plan(
    builder: &mut PlanBuilder<'_>,
    service: &Service,
    replicas: u32,
    selected: &Selection<'_>,
) {
    let mut histories = histories_by(selected.tasks.iter().copied(), |task| Some(task.slot));
    // Scales down from the highest slot: it was placed last, so the spread of the rest stays even.
    let surplus = match replicas.checked_add(1) {
        Some(first) => histories.split_off(&first),
        None => std::collections::BTreeMap::new(),
    };
    for task in surplus.values().flat_map(|history| &history.tasks) {
        builder.end(task, DesiredState::Remove, "the service was scaled down");
    }
    let numbers: Vec<u32> = match &selected.slots {
        Some(slots) => slots.iter().copied().filter(|slot| (1..=replicas).contains(slot)).collect(),
        None => (1..=replicas).collect(),
    };
    let slots: Vec<Slot> = numbers
        .into_iter()
        .map(|number| Slot {
            key: SlotKey { slot: number, node: None, iteration: 0 },
            history: histories.remove(&number).unwrap_or_default(),
        })
        .collect();
    reconcile::plan(builder, service, slots, selected.omitted);
}
