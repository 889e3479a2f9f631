//! Chooses the slots that keep the previous spec until a release is promoted.

use crate::orchestrator::slot_history::is_current;
use crate::orchestrator::slot_tasks::Slot;
use crate::store::State;
use std::collections::BTreeSet;
use weft_proto::object::Service;

/// Returns the slots that are not canaries. For them, the update is as good as paused.
pub(super) fn held_slots(state: &State, service: &Service, slots: &[Slot]) -> BTreeSet<u32> {
    let (Some(canaries), Some(previous)) = (state.canary(service), service.fallback_spec()) else {
        return BTreeSet::new();
    };
    let is_reached = |slot: &Slot| {
        slot.history.wanted().chain(slot.history.holder()).any(|task| is_current(task, service))
    };
    let mut others: Vec<&Slot> = slots.iter().filter(|slot| !is_reached(slot)).collect();
    // The canaries of a release that this one has superseded come first.
    let is_stable = |slot: &Slot| slot.history.holder().is_none_or(|it| it.spec == previous.task);
    others.sort_by_key(|slot| (is_stable(slot), slot.key.slot));
    let room = canaries.saturating_sub(slots.len() - others.len());
    others.iter().skip(room).map(|slot| slot.key.slot).collect()
}
