//! Plans the changes from the installed IPVS services of a namespace to the wanted ones. Pure.
//!
//! A backend with open connections is drained, not deleted, since deletion would make them hang: it
//! first gets weight 0, and is deleted once a later round finds it without connections. UDP flows
//! move with their next packet, so backends of UDP services are deleted immediately.

use super::marks::{Marks, Traffic};
use super::task_vips::VipChange;
use super::{TaskVips, Vip, Vips, same_family};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use weft_kernel::ipvs::{Backend, Change, Scheduler, ServiceKey};
use weft_proto::spec::VipScheduler;

/// All backends have equal weights.
const WEIGHT: u32 = 1;

/// Wanted and installed services.
pub(super) type WantedServices = BTreeMap<ServiceKey, (Scheduler, BTreeSet<IpAddr>)>;
pub(super) type InstalledServices = BTreeMap<ServiceKey, (Option<Scheduler>, Vec<Backend>)>;

/// Changes to apply, and the services whose removed backends are still draining then.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Plan {
    pub(super) changes: Vec<Change>,
    pub(super) draining: BTreeSet<ServiceKey>,
}

/// Returns the services that these virtual IPs need. An address without backends needs none:
/// nftables rejects it.
pub(super) fn wanted_services(vips: &Vips) -> WantedServices {
    let marks = Marks::of(vips.keys());
    let services = |(addr, vip): (&IpAddr, &Vip)| {
        let service = wanted_service(*addr, vip);
        marks.keys(*addr).filter_map(move |key| Some((key, service.clone()?)))
    };
    vips.iter().flat_map(services).collect()
}

fn wanted_service(addr: IpAddr, vip: &Vip) -> Option<(Scheduler, BTreeSet<IpAddr>)> {
    let backends: BTreeSet<_> = same_family(addr, &vip.backends).collect();
    (!backends.is_empty()).then(|| (scheduler(vip.scheduler), backends))
}

/// Plans the step from the virtual IPs `before` to those `now`, and looks only at the services of
/// `changes` and at those that are `draining`. Only the backends of the latter have to be read from
/// the kernel: all others are as the last plan left them.
pub(super) fn plan_changes(
    [before, now]: [(&TaskVips, &Marks); 2],
    changes: &[VipChange<'_>],
    mut draining: BTreeMap<ServiceKey, Vec<Backend>>,
) -> Plan {
    let service = |(vips, marks): (&TaskVips, &Marks), key| {
        let addr = marks.owner(key)?;
        wanted_service(addr, vips.get(&addr)?)
    };
    let keys: BTreeSet<_> = changes
        .iter()
        .flat_map(|change| before.1.keys(change.addr).chain(now.1.keys(change.addr)))
        .chain(draining.keys().copied())
        .collect();
    let (mut wanted, mut found) = (WantedServices::new(), InstalledServices::new());
    for key in keys {
        wanted.extend(service(now, key).map(|service| (key, service)));
        let (scheduler, backends) = service(before, key).unzip();
        let in_use = |addr| Backend { addr, weight: WEIGHT, connections: 0 };
        let backends =
            draining.remove(&key).or_else(|| Some(backends?.into_iter().map(in_use).collect()));
        found.extend(backends.map(|backends| (key, (scheduler, backends))));
    }
    plan(&wanted, &found)
}

fn scheduler(requested: VipScheduler) -> Scheduler {
    match requested {
        VipScheduler::Rr => Scheduler::RoundRobin,
        VipScheduler::Wrr => Scheduler::WeightedRoundRobin,
        VipScheduler::Lc => Scheduler::LeastConnections,
        VipScheduler::Sh => Scheduler::SourceHash,
    }
}

/// Plans the changes from `found` to `wanted`.
pub(super) fn plan(wanted: &WantedServices, found: &InstalledServices) -> Plan {
    let mut plan = Plan { changes: Vec::new(), draining: BTreeSet::new() };
    let none = BTreeSet::new();
    for (key, (scheduler, backends)) in found {
        match wanted.get(key) {
            Some((how, wanted)) => {
                if *scheduler != Some(*how) {
                    plan.changes.push(Change::SetService(*key, *how));
                }
                plan_backends(&mut plan, *key, wanted, backends);
            }
            None => {
                let idle = |backend: &Backend| drained(*key, backend);
                if backends.iter().all(idle) {
                    plan.changes.push(Change::DeleteService(*key));
                } else {
                    plan_backends(&mut plan, *key, &none, backends);
                }
            }
        }
    }
    for (key, (how, backends)) in wanted.iter().filter(|(key, _)| !found.contains_key(key)) {
        plan.changes.push(Change::AddService(*key, *how));
        plan_backends(&mut plan, *key, backends, &[]);
    }
    plan
}

fn plan_backends(plan: &mut Plan, key: ServiceKey, wanted: &BTreeSet<IpAddr>, found: &[Backend]) {
    let by_address: BTreeMap<_, _> = found.iter().map(|backend| (backend.addr, backend)).collect();
    // Add before removing, so that the service is never without backends.
    for addr in wanted {
        match by_address.get(addr) {
            None => plan.changes.push(Change::AddBackend(key, *addr, WEIGHT)),
            Some(backend) if backend.weight != WEIGHT => {
                plan.changes.push(Change::SetBackend(key, *addr, WEIGHT));
            }
            Some(_) => {}
        }
    }
    for backend in found.iter().filter(|found| !wanted.contains(&found.addr)) {
        if drained(key, backend) {
            plan.changes.push(Change::DeleteBackend(key, backend.addr));
            continue;
        }
        plan.draining.insert(key);
        if backend.weight != 0 {
            plan.changes.push(Change::SetBackend(key, backend.addr, 0));
        }
    }
}

/// Returns true if a backend can be deleted without breaking connections. A backend with weight may
/// get a connection right after it was observed.
fn drained(key: ServiceKey, backend: &Backend) -> bool {
    match Traffic::of(key.mark) {
        Traffic::Datagrams => true,
        Traffic::Streams => backend.weight == 0 && backend.connections == 0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::task::vip::marks;

    fn ip(last: u8) -> IpAddr {
        IpAddr::from([10, 5, 0, last])
    }

    fn vips(backends: &[u8]) -> Vips {
        let vip = Vip {
            scheduler: VipScheduler::Rr,
            backends: backends.iter().map(|last| ip(*last)).collect(),
        };
        Vips::from([(ip(100), vip)])
    }

    /// Returns the installed services after `wanted` was applied, with this many connections per
    /// backend.
    fn applied(wanted: &WantedServices, connections: u32) -> InstalledServices {
        let shown = |addr: &IpAddr| Backend { addr: *addr, weight: WEIGHT, connections };
        wanted
            .iter()
            .map(|(key, (how, backends))| {
                (*key, (Some(*how), backends.iter().map(shown).collect()))
            })
            .collect()
    }

    fn key(traffic: Traffic) -> ServiceKey {
        marks::keys([ip(100)].iter())[&(ip(100), traffic)]
    }

    #[test]
    fn an_up_to_date_state_needs_no_changes() {
        let wanted = wanted_services(&vips(&[2, 3]));
        let plan = plan(&wanted, &applied(&wanted, 5));
        assert_eq!(plan.changes, []);
        assert!(plan.draining.is_empty());
    }

    #[test]
    fn an_address_has_a_service_for_streams_and_one_for_datagrams() {
        let wanted = wanted_services(&vips(&[2]));
        let plan = plan(&wanted, &InstalledServices::new());
        let expected = Traffic::ALL.map(key).into_iter().flat_map(|key| {
            [Change::AddService(key, Scheduler::RoundRobin), Change::AddBackend(key, ip(2), 1)]
        });
        assert_eq!(plan.changes, expected.collect::<Vec<_>>());
    }

    #[test]
    fn a_removed_backend_drains_streams_and_loses_datagrams_immediately() {
        let before = wanted_services(&vips(&[2, 3]));
        let now = wanted_services(&vips(&[3]));
        let first = plan(&now, &applied(&before, 1));
        let expected = [
            Change::SetBackend(key(Traffic::Streams), ip(2), 0),
            Change::DeleteBackend(key(Traffic::Datagrams), ip(2)),
        ];
        assert_eq!(first.changes, expected);
        assert!(!first.draining.is_empty());

        let mut found = applied(&now, 1);
        let mut drained = Backend { addr: ip(2), weight: 0, connections: 1 };
        let streams = |found: &mut InstalledServices, backend| {
            let (_, backends) = found.get_mut(&key(Traffic::Streams)).unwrap();
            backends.push(backend);
        };
        streams(&mut found, drained);
        let waiting = plan(&now, &found);
        assert_eq!((waiting.changes.len(), !waiting.draining.is_empty()), (0, true));

        drained.connections = 0;
        let mut found = applied(&now, 1);
        streams(&mut found, drained);
        let last = plan(&now, &found);
        let gone = [Change::DeleteBackend(key(Traffic::Streams), ip(2))];
        assert_eq!((last.changes.as_slice(), !last.draining.is_empty()), (&gone[..], false));
    }

    #[test]
    fn an_idle_backend_gets_weight_zero_before_deletion() {
        let before = wanted_services(&vips(&[2, 3]));
        let now = wanted_services(&vips(&[3]));
        let plan = plan(&now, &applied(&before, 0));
        let first = Change::SetBackend(key(Traffic::Streams), ip(2), 0);
        assert!(plan.changes.contains(&first) && !plan.draining.is_empty());
    }

    #[test]
    fn a_service_is_deleted_after_its_last_connection_closes() {
        let before = wanted_services(&vips(&[2]));
        let nobody = wanted_services(&vips(&[]));
        assert_eq!(nobody, WantedServices::new());
        let first = plan(&nobody, &applied(&before, 1));
        let expected = [
            Change::SetBackend(key(Traffic::Streams), ip(2), 0),
            Change::DeleteService(key(Traffic::Datagrams)),
        ];
        assert_eq!(first.changes, expected);
        let mut found = applied(&before, 0);
        found.remove(&key(Traffic::Datagrams));
        found.get_mut(&key(Traffic::Streams)).unwrap().1[0].weight = 0;
        let last = plan(&nobody, &found);
        let gone = [Change::DeleteService(key(Traffic::Streams))];
        assert_eq!((last.changes.as_slice(), !last.draining.is_empty()), (&gone[..], false));
    }

    #[test]
    fn a_backend_that_returns_gets_its_weight_back() {
        let now = wanted_services(&vips(&[2]));
        let mut found = applied(&now, 3);
        found.values_mut().for_each(|(_, backends)| backends[0].weight = 0);
        let plan = plan(&now, &found);
        let back = Change::SetBackend(key(Traffic::Streams), ip(2), 1);
        assert!(plan.changes.contains(&back) && plan.draining.is_empty());
    }
}
