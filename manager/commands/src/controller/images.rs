//! Removes the records of stored images that have expired. Each manager then removes their files.

use super::{Controller, Observations, Round};
use std::time::Duration;
use weft_core::images::lookup_and_expiry::{expired, fingerprint};
use weft_core::store::State;
use weft_proto::command::Change;
use weft_proto::object::StoredImage;

/// Shortest interval at which the records are checked for changes.
const TICK: Duration = Duration::from_secs(1);
/// Interval at which unchanged records are checked for their expiry, which looks at all services.
const EXPIRY_INTERVAL: Duration = Duration::from_secs(60);
/// Maximum number of records that one transaction removes.
const BATCH: usize = 100;

#[derive(Default)]
pub(super) struct Images {
    checked: (usize, Option<u64>),
    next_check: Duration,
}

impl Controller for Images {
    fn name(&self) -> &'static str {
        "images"
    }

    fn round(&mut self, state: &State, seen: &dyn Observations) -> Round {
        let mut round = Round::on_change(TICK, super::RESYNC);
        let records = fingerprint(state);
        if records == self.checked && seen.elapsed() < self.next_check {
            return round;
        }
        let expired = expired(state, seen.now()).into_iter().take(BATCH);
        let changes: Vec<_> =
            expired.map(|image| Change::remove(StoredImage::clone(image))).collect();
        if changes.is_empty() {
            *self = Images { checked: records, next_check: seen.elapsed() + EXPIRY_INTERVAL };
        } else {
            round.transactions.push(changes.into());
        }
        round
    }
}
