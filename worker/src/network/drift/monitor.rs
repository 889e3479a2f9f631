//! Monitors netlink notifications in every managed network namespace.

use super::ManagedNetns;
use super::repair_tracker::{Repair, RepairTracker, Round};
use crate::network::rules::invalidate;
use futures::future::select_all;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};
use tokio::sync::watch;
use tracing::warn;
use weft_kernel::monitor::{KernelObject, Monitor};
use weft_kernel::netns::{Netns, NetnsId};

/// Maximum number of objects named in one log line.
const LOGGED_OBJECTS_MAX: usize = 4;

/// Detects objects that other programs deleted, and counts repairs.
#[derive(Debug)]
pub struct DriftMonitor {
    monitors: BTreeMap<ManagedNetns, NetnsMonitor>,
    tracker: RepairTracker,
    /// Namespaces that the current round rechecks.
    checking: BTreeSet<ManagedNetns>,
    repairs: watch::Sender<u64>,
}

#[derive(Debug)]
struct NetnsMonitor {
    netns: Netns,
    id: NetnsId,
    events: Monitor,
}

impl DriftMonitor {
    /// Starts without any namespace to monitor. Increments `repairs` with every repair.
    pub fn new(repairs: watch::Sender<u64>) -> Self {
        Self {
            monitors: BTreeMap::new(),
            tracker: RepairTracker::default(),
            checking: BTreeSet::new(),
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
                if let Some(monitor) = self.monitors.get(netns)
                    && let Err(error) = invalidate(&monitor.netns, table).await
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
    /// desired state differed from that of the previous round.
    pub fn end(&mut self, managed: BTreeMap<ManagedNetns, Netns>, desired_changed: bool) {
        let now = Instant::now();
        for (netns, monitor) in &mut self.monitors {
            let round = Round { checked: self.checking.contains(netns), desired_changed };
            let repair = self.tracker.record_own(*netns, monitor.events.take(), round, now);
            if let Some(repair) = repair {
                self.repairs.send_modify(|repairs| *repairs += 1);
                log_repair(&repair);
            }
        }
        self.checking.clear();
        self.tracker.retain(|netns| managed.contains_key(netns));
        self.monitors.retain(|key, monitor| {
            let netns = managed.get(key);
            netns.and_then(|netns| netns.id().ok()) == Some(monitor.id)
        });
        for (key, netns) in managed {
            if let Entry::Vacant(free) = self.monitors.entry(key) {
                match NetnsMonitor::open(netns) {
                    Ok(monitor) => _ = free.insert(monitor),
                    Err(error) => {
                        warn!(corner = %key, error, "cannot monitor this namespace; deleted configuration is restored only by the periodic check")
                    }
                }
            }
        }
    }

    /// Returns when a round should check for deleted objects. Cancel-safe.
    pub async fn changed(&mut self) {
        loop {
            self.collect_events();
            let next_check = self.tracker.next_check();
            let told: Vec<_> =
                self.monitors.values().map(|monitor| Box::pin(monitor.events.readable())).collect();
            let told = async {
                if told.is_empty() {
                    std::future::pending().await
                } else {
                    drop(select_all(told).await);
                }
            };
            let Some(at) = next_check else {
                told.await;
                continue;
            };
            tokio::select! {
                () = tokio::time::sleep_until(at.into()) => return,
                () = told => {}
            }
        }
    }

    /// Records the notifications that arrived outside of a round.
    fn collect_events(&mut self) {
        let now = Instant::now();
        for (netns, monitor) in &mut self.monitors {
            let events = monitor.events.take();
            if !events.is_empty() {
                self.tracker.record_foreign(*netns, events, now);
            }
        }
    }
}

impl NetnsMonitor {
    fn open(netns: Netns) -> Result<Self, String> {
        Ok(Self {
            id: netns.id().map_err(|error| error.to_string())?,
            events: Monitor::open(&netns).map_err(|error| error.to_string())?,
            netns,
        })
    }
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
