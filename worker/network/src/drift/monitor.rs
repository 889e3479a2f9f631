//! Monitors netlink notifications in every managed network namespace.

use super::ManagedNetns;
use super::repair_tracker::{Repair, RepairTracker, Round};
use crate::rules::invalidate;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};
use tokio::sync::watch;
use tracing::warn;
use weft_kernel::monitor::{KernelEvent, KernelObject, Monitors};
use weft_kernel::netns::Netns;

/// Maximum number of objects named in one log line.
const LOGGED_OBJECTS_MAX: usize = 4;

/// Detects objects that other programs deleted, and counts repairs.
#[derive(Debug)]
pub struct DriftMonitor {
    monitored: BTreeMap<ManagedNetns, Netns>,
    monitors: Monitors<ManagedNetns>,
    tracker: RepairTracker,
    /// Namespaces that the current round rechecks.
    checking: BTreeSet<ManagedNetns>,
    /// What other programs have added, changed or deleted since the last periodic check.
    touched: BTreeMap<ManagedNetns, BTreeSet<KernelObject>>,
    repairs: watch::Sender<u64>,
}

impl DriftMonitor {
    /// Starts without any namespace to monitor. Increments `repairs` with every repair.
    pub fn new(repairs: watch::Sender<u64>) -> Self {
        Self {
            monitored: BTreeMap::new(),
            monitors: Monitors::default(),
            tracker: RepairTracker::default(),
            checking: BTreeSet::new(),
            touched: BTreeMap::new(),
            repairs,
        }
    }

    /// Begins a reconcile round. Returns the namespaces to check, with the missing objects.
    pub async fn begin(&mut self) -> BTreeMap<ManagedNetns, BTreeSet<KernelObject>> {
        self.collect_events();
        let due = self.tracker.begin(Instant::now());
        for (netns, things) in &due {
            let tables = things.iter().filter_map(table);
            for table in tables.collect::<BTreeSet<_>>() {
                if let Some(handle) = self.monitored.get(netns)
                    && let Err(error) = invalidate(handle, table).await
                {
                    warn!(%error, corner = %netns, "cannot invalidate a changed nftables table; it may not be restored");
                }
            }
        }
        self.checking = due.keys().copied().collect();
        due
    }

    /// Ends a reconcile round, and monitors `managed` from now on. Notifications since
    /// [`begin`](Self::begin) were caused by the round itself. `desired_changed` is true if the
    /// desired state differed from that of the previous round. Deleted objects that are not `needed`
    /// cause no check: whoever deleted them, there is nothing to restore.
    pub fn end(
        &mut self,
        managed: BTreeMap<ManagedNetns, Netns>,
        desired_changed: bool,
        needed: impl Fn(ManagedNetns, &KernelObject) -> bool,
    ) {
        let now = Instant::now();
        let mut all = self.monitors.take();
        for netns in &self.checking {
            all.entry(*netns).or_default();
        }
        for (netns, mut events) in all {
            events.retain(|event| match event {
                KernelEvent::Added(_) => true,
                KernelEvent::Removed(object) => needed(netns, object),
            });
            let round = Round { checked: self.checking.contains(&netns), desired_changed };
            if let Some(repair) = self.tracker.record_own(netns, events, round, now) {
                self.repairs.send_modify(|repairs| *repairs += 1);
                log_repair(&repair);
            }
        }
        self.checking.clear();
        self.tracker.retain(|netns| managed.contains_key(netns));
        self.monitor(managed);
    }

    fn monitor(&mut self, mut managed: BTreeMap<ManagedNetns, Netns>) {
        let mut before = std::mem::take(&mut self.monitored);
        managed.retain(|key, netns| {
            let id = netns.id().ok();
            if id.is_some() && before.remove(key).is_some_and(|old| old.id().ok() == id) {
                return true;
            }
            let opened = self.monitors.insert(*key, netns);
            if let Err(error) = &opened {
                warn!(corner = %key, %error, "cannot monitor this namespace; deleted configuration is restored only by the periodic check");
            }
            opened.is_ok()
        });
        for key in before.keys().filter(|key| !managed.contains_key(key)) {
            self.monitors.remove(key);
        }
        self.monitored = managed;
    }

    /// Returns what was touched between rounds since the last call, for each monitored namespace.
    /// Only links and forwarding entries are named, and neighbours are left out: traffic changes them.
    pub fn take_touched(&mut self) -> BTreeMap<ManagedNetns, BTreeSet<KernelObject>> {
        let mut touched = std::mem::take(&mut self.touched);
        self.monitored.keys().map(|key| (*key, touched.remove(key).unwrap_or_default())).collect()
    }

    /// Returns true if objects were deleted that no round has checked yet.
    pub fn is_pending(&self) -> bool {
        self.tracker.next_check().is_some()
    }

    /// Returns when a round should check for deleted objects. Cancel-safe.
    pub async fn changed(&mut self) {
        loop {
            self.collect_events();
            let Some(at) = self.tracker.next_check() else {
                self.monitors.readable().await;
                continue;
            };
            tokio::select! {
                () = tokio::time::sleep_until(at.into()) => return,
                () = self.monitors.readable() => {}
            }
        }
    }

    /// Records the notifications that arrived outside of a round.
    fn collect_events(&mut self) {
        let now = Instant::now();
        for (netns, events) in self.monitors.take() {
            self.touched.entry(netns).or_default().extend(events.iter().filter_map(touched_by));
            self.tracker.record_foreign(netns, events, now);
        }
    }
}

fn touched_by(event: &KernelEvent) -> Option<KernelObject> {
    let (KernelEvent::Added(object) | KernelEvent::Removed(object)) = event;
    if matches!(object, KernelObject::Link(_) | KernelObject::Forwarding(_)) {
        return Some(object.clone());
    }
    (!matches!(object, KernelObject::Neighbour(_))).then_some(KernelObject::Unknown)
}

/// Returns the nftables table that an object belongs to.
fn table(object: &KernelObject) -> Option<&str> {
    match object {
        KernelObject::Table(table)
        | KernelObject::Chain(table, _)
        | KernelObject::Set(table, _)
        | KernelObject::FilterRule(table, _)
        | KernelObject::Elements(table, _) => Some(table),
        KernelObject::Link(_)
        | KernelObject::Address(..)
        | KernelObject::Route(..)
        | KernelObject::RoutingRule
        | KernelObject::Forwarding(_)
        | KernelObject::Neighbour(_)
        | KernelObject::Unknown => None,
    }
}

fn log_repair(repair: &Repair) {
    let mut things = repair
        .things
        .iter()
        .take(LOGGED_OBJECTS_MAX)
        .map(ToString::to_string)
        .collect::<Vec<_>>()
        .join(", ");
    if let Some(more) = repair.things.len().checked_sub(LOGGED_OBJECTS_MAX).filter(|more| *more > 0)
    {
        things = format!("{things} and {more} more");
    }
    warn!(namespace = %repair.netns, things, "another program deleted network configuration; restored it");
    if repair.backoff > Duration::ZERO {
        warn!(
            namespace = %repair.netns, pause = ?repair.backoff,
            "another program keeps deleting network configuration; the next repair is delayed"
        );
    }
}
