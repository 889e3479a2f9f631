//! Holds the virtual IPs of one task, and finds their changes once for all tasks that share them.
//! Pure.

use super::marks::Marks;
use super::{Vip, Vips};
use std::cell::OnceCell;
use std::collections::HashMap;
use std::net::IpAddr;
use std::rc::Rc;
use std::sync::Arc;

/// The virtual IPs that one task can reach.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TaskVips {
    /// What all tasks on the same networks see.
    pub shared: Arc<Vips>,
    /// Those of the shared addresses that have other backends for this task.
    pub own: Vips,
    /// Fewer backends for the addresses of its own service, which do while it does not call them.
    /// They change only together with the other fields.
    pub subsets: Vips,
    /// The tasks whose connections it sees as coming from their virtual IPs.
    pub callers: Arc<super::Callers>,
}

impl TaskVips {
    /// Returns one virtual IP.
    pub fn get(&self, addr: &IpAddr) -> Option<&Vip> {
        self.own.get(addr).or_else(|| self.subsets.get(addr)).or_else(|| self.shared.get(addr))
    }

    /// Returns a copy of all of them.
    pub(super) fn all(&self) -> Vips {
        self.shared
            .iter()
            .chain(&self.subsets)
            .chain(&self.own)
            .map(|(addr, vip)| (*addr, vip.clone()))
            .collect()
    }

    /// Returns the addresses that have a subset of their backends.
    pub(super) fn partial(&self) -> Vec<IpAddr> {
        self.subsets.keys().copied().collect()
    }

    /// Returns true if both are known to be equal without comparing the shared part.
    pub(super) fn is_same(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.shared, &other.shared)
            && self.own == other.own
            && self.callers == other.callers
    }
}

/// A virtual IP that was added, removed or changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct VipChange<'a> {
    pub(super) addr: IpAddr,
    pub(super) before: Option<&'a Vip>,
    pub(super) now: Option<&'a Vip>,
}

/// The difference between two shared sets of virtual IPs.
#[derive(Debug)]
pub(super) struct SharedDiff {
    /// Both sets. Holding them also keeps their pointers from being used for others.
    sets: [Arc<Vips>; 2],
    changed: Vec<IpAddr>,
    marks: OnceCell<Option<[Arc<Marks>; 2]>>,
}

/// The differences that were computed so far, by the pointers of their sets.
#[derive(Debug, Default)]
pub(super) struct SharedDiffs(HashMap<[*const Vips; 2], Rc<SharedDiff>>);

impl SharedDiffs {
    /// Returns the difference between the shared parts, which only the first task computes.
    pub(super) fn between(&mut self, before: &TaskVips, now: &TaskVips) -> Rc<SharedDiff> {
        let sets = [&before.shared, &now.shared];
        let diff = self.0.entry(sets.map(Arc::as_ptr)).or_insert_with(|| {
            let changed = changed_addresses(&before.shared, &now.shared);
            Rc::new(SharedDiff { sets: sets.map(Arc::clone), changed, marks: OnceCell::new() })
        });
        Rc::clone(diff)
    }
}

impl SharedDiff {
    /// Returns what has changed for one of the tasks that share this difference.
    pub(super) fn changes<'a>(
        &self,
        before: &'a TaskVips,
        now: &'a TaskVips,
    ) -> Vec<VipChange<'a>> {
        let own =
            [&before.own, &before.subsets, &now.own, &now.subsets].into_iter().flat_map(Vips::keys);
        let mut addresses: Vec<_> = self.changed.iter().chain(own).copied().collect();
        addresses.sort_unstable();
        addresses.dedup();
        addresses
            .into_iter()
            .map(|addr| VipChange { addr, before: before.get(&addr), now: now.get(&addr) })
            .filter(|change| change.before != change.now)
            .collect()
    }

    /// Returns the firewall marks before and now; `None` if an address that stays gets another one,
    /// because it collides with an address that comes or goes. `known` are those before.
    pub(super) fn marks(&self, known: Option<Arc<Marks>>) -> Option<&[Arc<Marks>; 2]> {
        let marks = self.marks.get_or_init(|| {
            let before = known.unwrap_or_else(|| Arc::new(Marks::of(self.sets[0].keys())));
            if self.changed.iter().all(|addr| self.sets.iter().all(|vips| vips.contains_key(addr)))
            {
                return Some([Arc::clone(&before), before]);
            }
            let now = Arc::new(Marks::of(self.sets[1].keys()));
            before.agrees_with(&now).then_some([before, now])
        });
        marks.as_ref()
    }
}

fn changed_addresses(before: &Vips, now: &Vips) -> Vec<IpAddr> {
    // Compares both in one pass: there may be thousands, and all but one are equal.
    let mut changed = Vec::new();
    let mut before = before.iter().peekable();
    for (addr, vip) in now {
        while let Some((removed, _)) = before.next_if(|(other, _)| *other < addr) {
            changed.push(*removed);
        }
        if before.next_if(|(other, _)| *other == addr).is_none_or(|(_, other)| other != vip) {
            changed.push(*addr);
        }
    }
    changed.extend(before.map(|(removed, _)| *removed));
    changed
}
