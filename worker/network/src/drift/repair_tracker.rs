//! Tracks deleted objects and their repairs, with backoff against programs that keep deleting them.
//! Pure: notifications and time are passed in.
//!
//! Deletions during a round are mostly the daemon's own. Those that it cannot account for are checked
//! a little later, in case another program deleted something at the same moment.

use super::ManagedNetns;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};
use weft_kernel::monitor::{KernelEvent, KernelObject};
use weft_proto::backoff::Backoff;

/// Delay before a check. A program that deletes one object usually deletes more, and a link
/// disappears a while after its addresses and routes: they are repaired together.
const BATCH_DELAY: Duration = Duration::from_millis(150);

/// Delay before a check for deletions by other programs during a round.
const RECHECK_DELAY: Duration = Duration::from_secs(1);

/// Number of consecutive repairs in one namespace without backoff. Repairs are consecutive if they
/// are less than `BACKOFF_RESET` apart. Beyond this, another program is assumed to keep deleting
/// the same objects, and the delay doubles with each repair.
const REPAIR_BURST: u32 = 5;
const BACKOFF_RESET: Duration = Duration::from_secs(60);
const BACKOFF: Backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(30));

/// A reconcile round, as seen from one namespace.
#[derive(Clone, Copy, Debug)]
pub(super) struct Round {
    /// The round checked this namespace for missing objects.
    pub(super) checked: bool,
    /// The desired state differed from that of the previous round.
    pub(super) desired_changed: bool,
}

/// Objects that were restored in one namespace.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Repair {
    pub(super) netns: ManagedNetns,
    pub(super) things: BTreeSet<KernelObject>,
    /// Delay before the next repair in this namespace; zero unless another program keeps
    /// interfering.
    pub(super) backoff: Duration,
}

#[derive(Clone, Debug, Default)]
struct NetnsDrift {
    /// Objects that other programs deleted.
    missing: BTreeSet<KernelObject>,
    /// Objects that disappeared during a round: most likely the daemon deleted them itself.
    unconfirmed: BTreeSet<KernelObject>,
    next_check: Option<Instant>,
    repairs: u32,
    repaired_at: Option<Instant>,
    /// Time of the last check that found nothing to repair.
    nothing_found: Option<Instant>,
}

/// Tracks missing objects and repairs by namespace.
#[derive(Clone, Debug, Default)]
pub(super) struct RepairTracker(BTreeMap<ManagedNetns, NetnsDrift>);

impl RepairTracker {
    /// Keeps only the given namespaces.
    pub(super) fn retain(&mut self, managed: impl Fn(&ManagedNetns) -> bool) {
        self.0.retain(|netns, _| managed(netns));
    }

    /// Records notifications from outside of a round: other programs caused them.
    pub(super) fn record_foreign(
        &mut self,
        netns: ManagedNetns,
        events: Vec<KernelEvent>,
        now: Instant,
    ) {
        let drift = self.0.entry(netns).or_default();
        for event in events {
            match event {
                KernelEvent::Removed(object) if netns.concerns(&object) => {
                    drift.missing.insert(object);
                    // Objects that keep disappearing on their own must not keep the daemon busy.
                    let earliest = drift.nothing_found.map_or(now, |at| at + RECHECK_DELAY);
                    let next = (now + BATCH_DELAY.max(drift.backoff(now))).max(earliest);
                    let at = drift.next_check.get_or_insert(next);
                    *at = next.min(*at);
                }
                KernelEvent::Removed(_) => {}
                KernelEvent::Added(object) => {
                    drift.missing.remove(&object);
                    drift.unconfirmed.remove(&object);
                }
            }
        }
    }

    /// Returns the time of the next check.
    pub(super) fn next_check(&self) -> Option<Instant> {
        self.0
            .values()
            .filter(|drift| drift.is_incomplete())
            .filter_map(|drift| drift.next_check)
            .min()
    }

    /// Begins a round. Returns the namespaces to check, with the missing objects.
    pub(super) fn begin(&mut self, now: Instant) -> BTreeMap<ManagedNetns, BTreeSet<KernelObject>> {
        let mut due = BTreeMap::new();
        for (netns, drift) in &mut self.0 {
            if drift.next_check.take_if(|at| *at <= now).is_some() && drift.is_incomplete() {
                due.insert(*netns, &drift.missing | &drift.unconfirmed);
            }
        }
        due
    }

    /// Records notifications from within a round. A missing object that came back was repaired; one
    /// that did not was not Weft's.
    pub(super) fn record_own(
        &mut self,
        netns: ManagedNetns,
        events: Vec<KernelEvent>,
        round: Round,
        now: Instant,
    ) -> Option<Repair> {
        let drift = self.0.entry(netns).or_default();
        let (mut gone, mut things) = (BTreeSet::new(), BTreeSet::new());
        for event in events {
            match event {
                KernelEvent::Removed(object) => _ = gone.insert(object),
                KernelEvent::Added(object) => {
                    gone.remove(&object);
                    // An object that the daemon deleted and later re-created on purpose is not a
                    // repair.
                    let unconfirmed = drift
                        .unconfirmed
                        .take(&object)
                        .filter(|_| round.checked && !round.desired_changed);
                    things.extend(drift.missing.take(&object).or(unconfirmed));
                }
            }
        }
        if round.checked {
            drift.missing.clear();
            drift.unconfirmed.clear();
            drift.nothing_found = things.is_empty().then_some(now);
        }
        // Set elements and rules change all the time, each time atomically.
        gone.retain(|object| {
            let changes =
                matches!(object, KernelObject::FilterRule(..) | KernelObject::Elements(..));
            netns.concerns(object) && !changes
        });
        if !gone.is_empty() {
            drift.unconfirmed.extend(gone);
            drift.next_check.get_or_insert(now + RECHECK_DELAY);
        }
        if things.is_empty() {
            return None;
        }
        let again = drift.repaired_at.is_some_and(|at| now.duration_since(at) < BACKOFF_RESET);
        drift.repairs = if again { drift.repairs.saturating_add(1) } else { 1 };
        drift.repaired_at = Some(now);
        let backoff = drift.backoff(now);
        Some(Repair { netns, things, backoff })
    }
}

impl NetnsDrift {
    fn is_incomplete(&self) -> bool {
        !self.missing.is_empty() || !self.unconfirmed.is_empty()
    }

    /// Returns the remaining delay before the next repair.
    fn backoff(&self, now: Instant) -> Duration {
        let Some(repaired) = self.repaired_at.filter(|_| self.repairs >= REPAIR_BURST) else {
            return Duration::ZERO;
        };
        let next = repaired + BACKOFF.delay(self.repairs - REPAIR_BURST);
        next.saturating_duration_since(now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NETNS: ManagedNetns = ManagedNetns::Ingress;
    const CHECKED: Round = Round { checked: true, desired_changed: false };
    const UNCHECKED: Round = Round { checked: false, desired_changed: false };

    fn link(name: &str) -> KernelObject {
        KernelObject::Link(name.to_owned())
    }

    fn removed(name: &str) -> Vec<KernelEvent> {
        vec![KernelEvent::Removed(link(name))]
    }

    fn added(name: &str) -> Vec<KernelEvent> {
        vec![KernelEvent::Added(link(name))]
    }

    #[test]
    fn a_deletion_by_another_program_is_checked_soon_and_its_repair_counted() {
        let (mut tracker, now) = (RepairTracker::default(), Instant::now());
        tracker.record_foreign(NETNS, removed("vxi"), now);
        tracker.record_foreign(NETNS, removed("theirs"), now);
        let at = tracker.next_check().unwrap();
        assert!(at <= now + BATCH_DELAY);
        assert!(tracker.begin(now).is_empty(), "perhaps more goes");
        let due = tracker.begin(at);
        assert_eq!(due[&NETNS], [link("theirs"), link("vxi")].into());
        let repair = tracker.record_own(NETNS, added("vxi"), CHECKED, at).unwrap();
        assert_eq!(repair.things, [link("vxi")].into());
        assert_eq!((repair.backoff, tracker.next_check()), (Duration::ZERO, None));
    }

    #[test]
    fn changes_by_the_daemon_itself_are_not_repairs() {
        let (mut tracker, now) = (RepairTracker::default(), Instant::now());
        let replaced = [removed("a"), added("a"), added("b")].concat();
        assert_eq!(tracker.record_own(NETNS, replaced, UNCHECKED, now), None);
        assert_eq!(tracker.next_check(), None);
        // The daemon deleted this one; a second later it is certain that no other program did.
        assert_eq!(tracker.record_own(NETNS, removed("b"), UNCHECKED, now), None);
        assert_eq!(tracker.record_own(NETNS, added("b"), UNCHECKED, now), None);
        assert_eq!(tracker.record_own(NETNS, removed("b"), UNCHECKED, now), None);
        let at = tracker.next_check().unwrap();
        assert_eq!(at, now + RECHECK_DELAY);
        assert_eq!(tracker.begin(at).len(), 1);
        assert_eq!(tracker.record_own(NETNS, Vec::new(), CHECKED, at), None);
        assert_eq!(tracker.next_check(), None);
    }

    #[test]
    fn objects_that_came_back_or_are_not_ours_trigger_no_check() {
        let (mut tracker, now) = (RepairTracker::default(), Instant::now());
        tracker.record_foreign(NETNS, [removed("a"), added("a")].concat(), now);
        tracker.record_foreign(ManagedNetns::Host, removed("docker0"), now);
        assert_eq!(tracker.next_check(), None);
        tracker.record_foreign(ManagedNetns::Host, removed("weft0"), now);
        assert!(tracker.next_check().is_some());
    }

    #[test]
    fn repairs_back_off_while_another_program_keeps_deleting() {
        let (mut tracker, mut now) = (RepairTracker::default(), Instant::now());
        let begun = now;
        let mut pauses = Vec::new();
        for _ in 0..14 {
            tracker.record_foreign(NETNS, removed("vxi"), now);
            now = tracker.next_check().unwrap();
            tracker.begin(now);
            pauses.push(tracker.record_own(NETNS, added("vxi"), CHECKED, now).unwrap().backoff);
        }
        assert_eq!(pauses[3], Duration::ZERO);
        assert!(pauses.is_sorted() && pauses[13] == BACKOFF.max, "{pauses:?}");
        assert!(now > begun + BACKOFF_RESET);
        // After a quiet minute the next repair is immediate again.
        now += BACKOFF_RESET + BACKOFF.max;
        tracker.record_foreign(NETNS, removed("vxi"), now);
        assert!(tracker.next_check().unwrap() <= now + BATCH_DELAY);
    }
}
