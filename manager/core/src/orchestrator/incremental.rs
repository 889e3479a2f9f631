//! Plans incrementally: only for services that changed since the last round, or whose timer
//! expired.

use crate::orchestrator::slot_index::SlotIndex;
use crate::orchestrator::{Dirty, Plan, RequeueTimers, affected, plan_some};
use crate::store::State;
use std::collections::BTreeSet;
use weft_proto::object::ObjectKey;
use weft_proto::time::Timestamp;
use weft_proto::{ServiceId, TaskId};

/// Approximate limit of changes per plan. The store retains about this many recent changes; with
/// more, every follower of the state needs a full resync, including the leader's own loops.
const MAX_CHANGES: usize = 8_192;

/// Combines [`affected`], [`plan_dirty`](super::plan_dirty) and [`RequeueTimers`]. Its state is
/// only a cache: a new instance starts with all services, and makes the same decisions.
#[derive(Clone, Debug)]
pub struct Orchestrator {
    seen: State,
    dirty: Dirty,
    /// Services that did not fit into the last plan; first in the next, so that none starves.
    left: Vec<ServiceId>,
    /// Services of the last plan.
    planned: Dirty,
    timers: RequeueTimers,
    slots: SlotIndex,
}

impl Default for Orchestrator {
    fn default() -> Self {
        Orchestrator {
            seen: State::default(),
            dirty: Dirty::everything(),
            left: Vec::new(),
            planned: Dirty::default(),
            timers: RequeueTimers::default(),
            slots: SlotIndex::default(),
        }
    }
}

impl Orchestrator {
    /// Advances to a newer state. `changed`: all objects changed since the last one; `None` if
    /// unknown.
    pub fn sync(&mut self, state: &State, changed: Option<&[ObjectKey]>) {
        self.dirty.merge(match changed {
            Some(changed) => affected(&self.seen, state, changed),
            None => Dirty::everything(),
        });
        match changed {
            Some(changed) => self.slots.sync(&self.seen, state, changed),
            None => self.slots = SlotIndex::default(),
        }
        self.seen = state.clone();
    }

    /// Plans for the last synced state. [`Plan::wake_at`] covers all services. What does not fit
    /// into one plan goes into the next.
    pub fn plan(&mut self, now: Timestamp, new_id: &mut dyn FnMut() -> TaskId) -> Plan {
        let mut dirty = std::mem::take(&mut self.dirty);
        dirty.merge(self.timers.due(now));
        let mut services = std::mem::take(&mut self.left);
        let first: BTreeSet<ServiceId> = services.iter().copied().collect();
        services.extend(dirty.services(&self.seen).difference(&first));
        dirty.merge(first.into_iter().collect());
        let (mut plan, left) =
            plan_some(&self.seen, services, Some(&mut self.slots), MAX_CHANGES, now, new_id);
        self.timers.planned(&dirty, &plan);
        (self.left, self.planned) = (left, dirty);
        plan.wake_at = self.timers.next();
        plan
    }

    /// Returns the services of the last plan.
    #[cfg(test)]
    pub(super) fn planned(&self) -> &Dirty {
        &self.planned
    }

    /// Marks the services of the last plan dirty again: it was not committed, or not as a whole.
    /// That is common, since plans race with the reports of agents.
    pub fn resync(&mut self) {
        self.dirty.merge(std::mem::take(&mut self.planned));
        self.left.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{service, state};

    #[test]
    fn a_plan_that_was_not_committed_is_repeated_without_the_other_services() {
        let state = state((1..=50).map(|n| service(n, 1).into()).collect());
        let (now, mut id) = (Timestamp::from_millis(1), || TaskId::from_entropy(1));
        let mut orchestrator = Orchestrator::default();
        orchestrator.sync(&state, None);
        assert_eq!(orchestrator.plan(now, &mut id).changes.len(), 50);
        orchestrator.sync(&state, Some(&[ObjectKey::Service(service(7, 1).id)]));
        for _ in 0..3 {
            assert_eq!(orchestrator.plan(now, &mut id).changes.len(), 1);
            orchestrator.resync();
        }
    }

    #[test]
    fn services_that_do_not_fit_into_a_plan_are_in_the_next() {
        let half = 5_000;
        let services = (1..=3).map(|n| service(n, half).into()).collect();
        let mut orchestrator = Orchestrator::default();
        orchestrator.sync(&state(services), None);
        let mut ids = 0;
        let mut next = || {
            ids += 1;
            TaskId::from_entropy(ids)
        };
        let now = Timestamp::from_millis(1);
        let mut plan = || orchestrator.plan(now, &mut next).changes.len();
        let half = usize::try_from(half).unwrap();
        assert_eq!((plan(), plan(), plan()), (2 * half, half, 0));
    }
}
