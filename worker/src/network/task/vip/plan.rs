//! Plans the changes from the installed IPVS services of a namespace to the wanted ones. Pure.
//!
//! A backend with open connections is drained, not deleted, since deletion would make them hang: it
//! first gets weight 0, and is deleted once a later round finds it without connections. UDP flows
//! move with their next packet, so backends of UDP services are deleted immediately.

use super::marks::Traffic;
use super::{Vips, marks, same_family};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use weft_kernel::ipvs::{Backend, Change, Scheduler, ServiceKey};
use weft_proto::spec::VipScheduler;

/// All backends have equal weights.
const WEIGHT: u32 = 1;

/// Wanted and installed services.
pub(super) type WantedServices = BTreeMap<ServiceKey, (Scheduler, BTreeSet<IpAddr>)>;
pub(super) type InstalledServices = BTreeMap<ServiceKey, (Option<Scheduler>, Vec<Backend>)>;

/// Changes to apply, and true if backends are still draining.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Plan {
    pub(super) changes: Vec<Change>,
    pub(super) draining: bool,
}

/// Returns the services that these virtual IPs need. An address without backends needs none:
/// nftables rejects it.
pub(super) fn wanted_services(vips: &Vips) -> WantedServices {
    let keys = marks::keys(vips.keys());
    let service = |((vip, _), key): (&(IpAddr, Traffic), &ServiceKey)| {
        let vip_of = vips.get(vip)?;
        let backends: BTreeSet<_> = same_family(*vip, &vip_of.backends).collect();
        let scheduler = scheduler(vip_of.scheduler);
        (!backends.is_empty()).then_some((*key, (scheduler, backends)))
    };
    keys.iter().filter_map(service).collect()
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
    let mut plan = Plan { changes: Vec::new(), draining: false };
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
    // Add before removing, so that the service is never without backends.
    for addr in wanted {
        match found.iter().find(|backend| backend.addr == *addr) {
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
        plan.draining = true;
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
    use crate::network::task::vip::Vip;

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
        assert!(!plan.draining);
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
        assert!(first.draining);

        let mut found = applied(&now, 1);
        let mut drained = Backend { addr: ip(2), weight: 0, connections: 1 };
        let streams = |found: &mut InstalledServices, backend| {
            let (_, backends) = found.get_mut(&key(Traffic::Streams)).unwrap();
            backends.push(backend);
        };
        streams(&mut found, drained);
        let waiting = plan(&now, &found);
        assert_eq!((waiting.changes.len(), waiting.draining), (0, true));

        drained.connections = 0;
        let mut found = applied(&now, 1);
        streams(&mut found, drained);
        let last = plan(&now, &found);
        let gone = [Change::DeleteBackend(key(Traffic::Streams), ip(2))];
        assert_eq!((last.changes.as_slice(), last.draining), (&gone[..], false));
    }

    #[test]
    fn an_idle_backend_gets_weight_zero_before_deletion() {
        let before = wanted_services(&vips(&[2, 3]));
        let now = wanted_services(&vips(&[3]));
        let plan = plan(&now, &applied(&before, 0));
        let first = Change::SetBackend(key(Traffic::Streams), ip(2), 0);
        assert!(plan.changes.contains(&first) && plan.draining);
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
        assert_eq!((last.changes.as_slice(), last.draining), (&gone[..], false));
    }

    #[test]
    fn a_backend_that_returns_gets_its_weight_back() {
        let now = wanted_services(&vips(&[2]));
        let mut found = applied(&now, 3);
        found.values_mut().for_each(|(_, backends)| backends[0].weight = 0);
        let plan = plan(&now, &found);
        let back = Change::SetBackend(key(Traffic::Streams), ip(2), 1);
        assert!(plan.changes.contains(&back) && !plan.draining);
    }
}
