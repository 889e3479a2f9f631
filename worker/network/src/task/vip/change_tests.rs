//! Tests that applying changes ends where programming everything does, and costs what changes.

use super::marks::Traffic;
use super::nftables::Reassigned;
use super::plan::{InstalledServices, Plan};
use super::task_vips::{SharedDiffs, VipChange};
use super::{Caller, TaskVips, Vip, Vips, flows, ipvs, nftables, plan};
use crate::rules::Contents;
use proptest::prelude::*;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv6Addr};
use std::rc::Rc;
use std::sync::Arc;
use weft_kernel::ipvs::{Backend, Change};
use weft_kernel::nft::{Batch, Step, Value};
use weft_proto::object::VipBackend;
use weft_proto::spec::VipScheduler;

const CALLER: Caller = Caller(7);

fn ip(last: u8) -> IpAddr {
    IpAddr::from([10, 5, 0, last])
}

fn ip6(last: u8) -> IpAddr {
    Ipv6Addr::new(0xfd05, 0, 0, 0, 0, 0, 0, last.into()).into()
}

fn vip(backends: &[u8]) -> Vip {
    Vip { backends: backends.iter().copied().map(ip).collect(), ..Vip::default() }
}

fn shared(vips: impl IntoIterator<Item = (IpAddr, Vip)>) -> TaskVips {
    TaskVips { shared: Arc::new(vips.into_iter().collect()), ..TaskVips::default() }
}

/// Some of four addresses, with enough backends to need each of the maps.
fn any_vips() -> impl Strategy<Value = TaskVips> {
    let address =
        |from, to| (from..to, any::<bool>()).prop_map(|(n, v6)| if v6 { ip6(n) } else { ip(n) });
    let schedulers = [VipScheduler::Rr, VipScheduler::Lc, VipScheduler::Sh];
    let backends = prop_oneof![
        2 => prop::collection::btree_set(address(1_u8, 4), 0..4),
        1 => prop::collection::btree_set(address(1, 40), 0..50),
    ];
    let vip = (prop::sample::select(schedulers.to_vec()), backends, prop::bool::weighted(0.2));
    prop::collection::btree_map(address(100, 102), vip, 0..4).prop_map(|all| {
        let (mut vips, mut own) = (Vips::new(), Vips::new());
        for (addr, (scheduler, backends, calls_itself)) in all {
            vips.insert(addr, Vip { scheduler, backends: backends.into_iter().collect() });
            let itself = Vip { scheduler, backends: vec![ip(1), ip6(1)] };
            own.extend(calls_itself.then_some((addr, itself)));
        }
        let subsets = vips.get(&ip(100)).and_then(|vip| vip.subset_for(ip(30)));
        let subsets = subsets.into_iter().map(|subset| (ip(100), subset)).collect();
        TaskVips { shared: Arc::new(vips), own, subsets, ..TaskVips::default() }
    })
}

/// Applies a transaction, and fails where the kernel would.
fn commit(contents: &mut Contents, batch: &Batch) {
    for step in batch.steps() {
        if let Step::DeleteElements(_, set, elements) = step {
            let set = contents.get_mut(set).unwrap();
            elements.iter().for_each(|element| _ = set.remove(&element.key).unwrap());
        } else if let Step::AddElements(_, set, elements) = step {
            let set = contents.entry(set.clone()).or_default();
            for element in elements {
                assert_eq!(set.insert(element.key.clone(), element.value.clone()), None);
            }
        }
    }
    contents.retain(|_, set| !set.is_empty());
}

/// Returns, for each address and backend, its part of 840 connections. Which slots make it up depends
/// on the order of the changes.
fn shares(contents: &Contents) -> BTreeMap<(Value, Vec<Value>), usize> {
    let mut shares = BTreeMap::new();
    for (set, elements) in contents {
        let size = set.strip_prefix("slots").and_then(|rest| rest.split('_').next()?.parse().ok());
        for (key, backend) in elements {
            *shares.entry((key[0].clone(), backend.clone())).or_default() +=
                840 / size.unwrap_or(1);
        }
    }
    shares
}

/// Applies a plan, and fails where the kernel would.
fn apply(services: &mut InstalledServices, plan: &Plan) {
    for change in &plan.changes {
        match *change {
            Change::AddService(key, how) => {
                assert_eq!(services.insert(key, (Some(how), Vec::new())), None);
            }
            Change::SetService(key, how) => services.get_mut(&key).unwrap().0 = Some(how),
            Change::DeleteService(key) => _ = services.remove(&key).unwrap(),
            Change::AddBackend(key, addr, weight) => {
                let backends = &mut services.get_mut(&key).unwrap().1;
                assert!(backends.iter().all(|backend| backend.addr != addr));
                backends.push(Backend { addr, weight, connections: 0 });
            }
            Change::SetBackend(key, addr, weight) => {
                let backends = &mut services.get_mut(&key).unwrap().1;
                backends.iter_mut().find(|backend| backend.addr == addr).unwrap().weight = weight;
            }
            Change::DeleteBackend(key, addr) => {
                let backends = &mut services.get_mut(&key).unwrap().1;
                backends.remove(backends.iter().position(|backend| backend.addr == addr).unwrap());
            }
            Change::SetTimeouts(_) => {}
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(32))]

    #[test]
    fn changes_lead_to_the_elements_of_the_whole_table(
        steps in prop::collection::vec(any_vips(), 1..5),
    ) {
        let (mut slots, mut marks) = (Contents::new(), Contents::new());
        let (mut before, mut reassigned) = (TaskVips::default(), Reassigned::default());
        for now in steps {
            let diff = SharedDiffs::default().between(&before, &now);
            let changes = diff.changes(&before, &now);
            commit(&mut slots, &nftables::transaction(&changes, CALLER, &mut reassigned));
            prop_assert_eq!(shares(&slots), shares(&nftables::contents(&now.all(), CALLER)));
            commit(&mut marks, &ipvs::transaction(&changes, diff.marks(None).unwrap()));
            prop_assert_eq!(&marks, &ipvs::contents(&now.all()));
            before = now;
        }
    }

    #[test]
    fn changes_lead_to_the_same_ipvs_services_as_reading_all_of_them(
        steps in prop::collection::vec((any_vips(), 0..2_u32), 1..8),
    ) {
        let (mut services, mut draining) = (InstalledServices::new(), BTreeSet::new());
        let mut before = TaskVips::default();
        for (now, connections) in steps {
            for (key, (_, backends)) in &mut services {
                let streams = Traffic::of(key.mark) == Traffic::Streams;
                backends.iter_mut().for_each(|it| it.connections = connections * u32::from(streams));
            }
            let diff = SharedDiffs::default().between(&before, &now);
            let [was, is] = diff.marks(None).unwrap();
            let read = draining.iter().map(|key| (*key, services[key].1.clone())).collect();
            let changes = diff.changes(&before, &now);
            let step = plan::plan_changes([(&before, was), (&now, is)], &changes, read);
            let whole = plan::plan(&plan::wanted_services(&now.all()), &services);
            let mut expected = services.clone();
            apply(&mut expected, &whole);
            apply(&mut services, &step);
            prop_assert_eq!((&services, &step.draining), (&expected, &whole.draining));
            (before, draining) = (now, step.draining);
        }
    }
}

/// Returns the number of elements that a change deletes and adds with nftables.
fn elements_touched(before: &TaskVips, now: &TaskVips) -> usize {
    let changes = SharedDiffs::default().between(before, now).changes(before, now);
    let batch = nftables::transaction(&changes, CALLER, &mut Reassigned::default());
    let count = |step: &Step| {
        let (Step::AddElements(_, _, elements) | Step::DeleteElements(_, _, elements)) = step
        else {
            return 0;
        };
        elements.len()
    };
    batch.steps().iter().map(count).sum()
}

#[test]
fn a_change_touches_as_few_elements_among_many_services_as_among_few() {
    for count in [1, 100] {
        let others = || (0..count).map(|n| (ip(101 + n), vip(&[1, 2, 3])));
        let with = |backends: &[u8]| shared(others().chain([(ip(100), vip(backends))]));
        assert_eq!(elements_touched(&shared(others()), &with(&[11])), 2, "address and backend");
        let replaced = elements_touched(&with(&[11, 12]), &with(&[11, 13]));
        assert_eq!(replaced, 2 * 6, "half of the slots are deleted, and added again");
    }
}

#[test]
fn one_more_among_many_backends_moves_only_its_own_slots() {
    let with = |count: u8| shared([(ip(250), vip(&(0..count).collect::<Vec<_>>()))]);
    assert_eq!(elements_touched(&with(209), &with(210)), 2 * 840 / 210);
}

#[test]
fn a_replica_that_stops_concerns_twelve_replicas_however_many_there_are() {
    let of_replica = |replica: u8, backends: &[u8]| {
        let subset = vip(backends).subset_for(ip(replica)).unwrap();
        TaskVips { subsets: [(ip(250), subset)].into(), ..shared([(ip(250), vip(backends))]) }
    };
    for (count, stops) in [(25_u8, 0_u8), (25, 24), (200, 5), (200, 100)] {
        let all: Vec<_> = (0..count).collect();
        let rest: Vec<_> = (0..count).filter(|n| *n != stops).collect();
        let touched = |n| elements_touched(&of_replica(n, &all), &of_replica(n, &rest));
        let work: Vec<_> = (0..count).map(touched).filter(|elements| *elements > 0).collect();
        assert!(work.len() == 12 && work.iter().all(|elements| *elements <= 24), "{work:?}");
    }
}

#[test]
fn tasks_on_the_same_networks_share_one_comparison_and_keep_their_own_backends() {
    let [before, now] = [[11], [12]].map(|backends| shared([(ip(100), vip(&backends))]));
    let starting =
        |vips: &TaskVips| TaskVips { own: [(ip(100), vip(&[9]))].into(), ..vips.clone() };
    let (was_starting, is_starting) = (starting(&before), starting(&now));
    let mut diffs = SharedDiffs::default();
    let diff = diffs.between(&before, &now);
    assert!(Rc::ptr_eq(&diff, &diffs.between(&was_starting, &is_starting)));
    assert_eq!(diff.changes(&before, &now).len(), 1);
    assert_eq!(diff.changes(&was_starting, &is_starting), []);
}

#[test]
fn marks_that_move_are_not_applied_as_changes() {
    let collides = IpAddr::from([138, 5, 0, 100]);
    let before = shared([(collides, vip(&[1]))]);
    let now = shared([(ip(100), vip(&[1])), (collides, vip(&[1]))]);
    assert!(SharedDiffs::default().between(&before, &now).marks(None).is_none());
}

#[test]
fn flows_may_be_stale_after_a_first_backend_and_with_nftables_after_a_lost_one() {
    let stale = |before: Option<&[u8]>, now: Option<&[u8]>| {
        let (before, now) = (before.map(vip), now.map(vip));
        let change = VipChange { addr: ip(100), before: before.as_ref(), now: now.as_ref() };
        [VipBackend::Nftables, VipBackend::Ipvs].map(|by| flows::may_be_stale(&change, by))
    };
    assert_eq!(stale(None, Some(&[1])), [true, true]);
    assert_eq!(stale(Some(&[]), Some(&[1])), [true, true]);
    assert_eq!(stale(Some(&[1, 2, 3]), Some(&[1, 3, 4])), [true, false]);
    assert_eq!(stale(Some(&[1]), Some(&[])), [true, false]);
    assert_eq!(stale(Some(&[1, 3]), Some(&[1, 2, 3])), [false, false]);
    assert_eq!(stale(None, Some(&[])), [false, false]);
}
