//! Suppresses changes that the store rejects repeatedly, so that they do not block others.

use crate::leader::batch::AtomicUnit;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::Instant;
use weft_core::store::State;
use weft_proto::object::ObjectKey;

/// How long a rejected change is suppressed. With the planner's full resync once a minute, that
/// makes about one retry a minute.
const SUPPRESSED_FOR: Duration = Duration::from_secs(30);
/// Maximum number of retries when each fails for another reason: under contention, a change that
/// chooses a number or address may lose to one competitor after the other.
const MAX_CONFLICTS: u32 = 64;
/// Repeats a log line for the same object and reason at most this often.
const LOG_AGAIN_AFTER: Duration = Duration::from_secs(3600);

/// Changes that the store rejected, as seen by one control loop.
#[derive(Clone, Debug, Default)]
pub(super) struct RejectedChanges {
    /// Rejected alone in the last plan, with the reason and how often in a row. A concurrent change
    /// may have won, so these are planned again on a newer state.
    suspects: BTreeMap<AtomicUnit, (String, u32)>,
    suppressed: BTreeMap<AtomicUnit, Suppressed>,
    logged: BTreeMap<ObjectKey, (String, Instant)>,
}

/// A change that is not retried yet.
#[derive(Clone, Copy, Debug)]
struct Suppressed {
    until: Instant,
    /// Version of the owner. When it changes, the plan is likely to differ, so the change is
    /// retried.
    version: Option<u64>,
}

/// Rejected changes of one object, to be logged.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Rejection {
    /// The service or other object.
    pub(super) owner: ObjectKey,
    /// Number of rejected changes.
    pub(super) count: usize,
    /// Reason of the first one.
    pub(super) why: String,
}

impl RejectedChanges {
    /// Returns the units that must not be retried yet.
    pub(super) fn suppressed(&mut self, state: &State, now: Instant) -> BTreeSet<AtomicUnit> {
        self.suppressed.retain(|unit, suppressed| {
            now < suppressed.until && suppressed.version == state.version(unit.owner())
        });
        self.suppressed.keys().copied().collect()
    }

    /// Records the units that were rejected alone in a plan for `state`. Returns whether some are
    /// to be planned again immediately, and the rejections to log.
    pub(super) fn record(
        &mut self,
        state: &State,
        refused: Vec<(AtomicUnit, String)>,
        now: Instant,
    ) -> (bool, Vec<Rejection>) {
        let before = std::mem::take(&mut self.suspects);
        let mut refusals: BTreeMap<ObjectKey, Rejection> = BTreeMap::new();
        for (unit, reason) in refused {
            let conflicts = match before.get(&unit) {
                None => 1,
                Some((last, conflicts)) if *last != reason => conflicts + 1,
                Some(_) => MAX_CONFLICTS,
            };
            if conflicts < MAX_CONFLICTS {
                self.suspects.insert(unit, (reason, conflicts));
                continue;
            }
            let owner = unit.owner();
            let suppressed =
                Suppressed { until: now + SUPPRESSED_FOR, version: state.version(owner) };
            self.suppressed.insert(unit, suppressed);
            let first = || Rejection { owner, count: 0, why: reason };
            refusals.entry(owner).or_insert_with(first).count += 1;
        }
        let fresh = |at: Instant| now.saturating_duration_since(at) < LOG_AGAIN_AFTER;
        self.logged.retain(|_, (_, at)| fresh(*at));
        let mut news: Vec<Rejection> = refusals.into_values().collect();
        news.retain(|rejection| {
            self.logged.get(&rejection.owner).is_none_or(|(reason, _)| *reason != rejection.why)
        });
        for rejection in &news {
            self.logged.insert(rejection.owner, (rejection.why.clone(), now));
        }
        (!self.suspects.is_empty(), news)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_core::fixture;
    use weft_core::fixture::*;
    use weft_proto::command::{Change, Precondition};

    #[test]
    fn change_rejected_twice_is_suppressed_for_a_while_and_logged_once() {
        let (web, now) = (service(1, 2), Instant::now());
        let state = state(vec![web.clone().into()]);
        let mut rejected = RejectedChanges::default();
        let units = [AtomicUnit::Slot(web.id, 1), AtomicUnit::Slot(web.id, 2)];
        let mut refuse = |at: Instant| {
            assert!(rejected.suppressed(&state, at).is_empty());
            let refused = units.map(|unit| (unit, "too large".to_owned()));
            let first = rejected.record(&state, refused.to_vec(), at);
            assert_eq!(first, (true, vec![]), "somebody may have been faster");
            let (again, logged) = rejected.record(&state, refused.to_vec(), at);
            assert!(!again);
            assert_eq!(rejected.suppressed(&state, at), units.into());
            logged
        };
        let logged = [Rejection {
            owner: ObjectKey::Service(web.id),
            count: 2,
            why: "too large".to_owned(),
        }];
        assert_eq!(refuse(now), logged);
        assert_eq!(refuse(now + SUPPRESSED_FOR), []);
        assert_eq!(refuse(now + LOG_AGAIN_AFTER), logged);
    }

    #[test]
    fn change_that_keeps_losing_races_is_retried_a_limited_number_of_times() {
        let (web, now) = (service(1, 2), Instant::now());
        let state = state(vec![web.clone().into()]);
        let mut rejected = RejectedChanges::default();
        let mut lose = |n: u32| {
            let reason = format!("address 10.0.1.{n} is taken");
            rejected.record(&state, vec![(AtomicUnit::Slot(web.id, 1), reason)], now).0
        };
        assert!((1..MAX_CONFLICTS).all(&mut lose));
        assert!(!lose(MAX_CONFLICTS));
    }

    #[test]
    fn conflict_count_resets_after_a_success() {
        let (web, now) = (service(1, 2), Instant::now());
        let state = state(vec![web.clone().into()]);
        let mut rejected = RejectedChanges::default();
        let refused = || vec![(AtomicUnit::Slot(web.id, 1), "taken".to_owned())];
        assert!(rejected.record(&state, refused(), now).0);
        assert!(!rejected.record(&state, vec![], now).0);
        assert!(rejected.record(&state, refused(), now).0);
        assert!(rejected.suppressed(&state, now).is_empty());
    }

    #[test]
    fn service_update_lifts_the_suppression() {
        let (web, now) = (service(1, 2), Instant::now());
        let before = state(vec![web.clone().into()]);
        let mut rejected = RejectedChanges::default();
        for _ in 0..2 {
            let refused = vec![(AtomicUnit::Slot(web.id, 1), "too large".to_owned())];
            rejected.record(&before, refused, now);
        }
        assert_eq!(rejected.suppressed(&before, now).len(), 1);
        let put = Change::Put { object: web.into(), expect: Precondition::Any };
        let after = fixture::after(&before, Default::default(), vec![put]);
        assert!(rejected.suppressed(&after, now).is_empty());
    }
}
