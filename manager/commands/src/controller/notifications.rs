//! Puts a message into each receiver's outbox when a problem begins or ends.

use super::{Controller, Observations, Round};
use std::time::Duration;
use weft_core::notifications::{enqueue, receivers, update};
use weft_core::store::State;
use weft_proto::CommandId;
use weft_proto::time::Timestamp;

/// Interval at which it looks for a new list of problems.
const TICK: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(super) struct Outboxes {
    judged_at: Option<Timestamp>,
}

impl Controller for Outboxes {
    fn name(&self) -> &'static str {
        "notifications"
    }

    fn round(&mut self, state: &State, seen: &dyn Observations) -> Round {
        if receivers(state).next().is_none() {
            return Round::on_change(TICK, super::RESYNC);
        }
        let mut round = Round::after(TICK);
        let timeline = seen.problems();
        if self.judged_at.replace(timeline.judged_at()) == Some(timeline.judged_at()) {
            return round;
        }
        let mut new_id = || CommandId::from_entropy(seen.bits()).to_string();
        for (secret, receiver) in receivers(state) {
            if let Some(next) = enqueue(state, receiver, &timeline, &mut new_id) {
                round.transactions.push(vec![update(secret, next)].into());
            }
        }
        round
    }
}
