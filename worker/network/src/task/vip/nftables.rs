//! Load balances virtual IPs with nftables: a map translates (address, slot) to a backend, and each
//! new connection picks a slot. The number of slots depends on the number of backends, so there are
//! four maps that are tried in turn. Pure.
//!
//! Slots are picked round-robin, which implements `rr`, and `wrr` too, since backends have equal
//! weights. `sh` gives all slots of a caller to one backend. Connections are not counted here: `lc`
//! falls back to round-robin.

use super::task_vips::VipChange;
use super::{
    ALL_VIPS, Caller, Vip, Vips, destination, from_tunnels, per_family, redirect_unserved,
    reject_unserved, same_family, table, to_vip,
};
use crate::dns::{ENGINE_CLIENT_ADDRESS, RESOLVER_ADDRESS, RESOLVER_PORT};
use crate::rules::lb_table::{
    TABLE_SIZES, assign_slots, balancing_chain, reassign_slots, splitmix64, table_size,
};
use crate::rules::{Contents, Ruleset};
use std::collections::BTreeMap;
use std::net::IpAddr;
use weft_kernel::nft::{Batch, Chain, ChainType, Element, Expr, Field, Hook, Set, Value};
use weft_proto::spec::VipScheduler;

/// Size of the map for addresses with one backend, as most have. Every element costs time in every
/// task of the network.
const ONE_SLOT: u32 = 1;

/// Builds the ruleset of a task's namespace.
pub(super) fn rules(vips: &Vips, caller: Caller) -> Ruleset {
    let mut rules = Ruleset::new(table());
    let mut lookups = Vec::new();
    for v6 in [false, true] {
        let address = destination(v6);
        for size in [ONE_SLOT].into_iter().chain(TABLE_SIZES) {
            let (key, name) = ([address, Field::Increment(size)], slot_map(v6, size));
            rules.set(Set::map(name.clone(), key, [address]), []);
            lookups.push(vec![Expr::dnat_map(v6, key, name, false)]);
        }
    }
    let balance = balancing_chain(&mut rules, &lookups);
    let mut rewrite = Vec::from([false, true].map(|v6| vec![to_vip(v6), balance.clone()]));
    let forwarded = Chain::base("forwarded", ChainType::Nat, Hook::Prerouting, -99);
    rules.chain(forwarded, from_tunnels(&rewrite));
    rewrite.extend(redirect_unserved(|v6| vec![to_vip(v6)]));
    redirect_to_resolver(&mut rules, rewrite);
    reject_unserved(&mut rules, Vec::new());
    rules.fill(contents(vips, caller));
    rules
}

/// Adds the destination NAT chain: the redirect of DNS queries to the resolver, then `others`.
pub(super) fn redirect_to_resolver(rules: &mut Ruleset, others: Vec<Vec<Expr>>) {
    let resolver = Expr::is(Field::Ip4Destination, RESOLVER_ADDRESS);
    let redirect = Expr::dnat_to(RESOLVER_ADDRESS.into(), Some(RESOLVER_PORT));
    let mut out: Vec<_> = [Expr::udp(), Expr::tcp()]
        .map(|protocol| {
            let to = resolver.clone();
            let from = Expr::is_not(Field::Ip4Source, ENGINE_CLIENT_ADDRESS);
            vec![to, from, protocol, Expr::dport(53), redirect.clone()]
        })
        .into();
    out.extend(others);
    // In a standalone container, Docker redirects the same queries at priority -100.
    rules.chain(Chain::base("out", ChainType::Nat, Hook::Output, -101), out);
    // While the daemon restarts, nothing may be listening. Drop the rejection: a refused query
    // fails immediately, but a lost one is retried.
    let refusal = vec![
        Expr::is(Field::Ip4Source, RESOLVER_ADDRESS),
        Expr::is(Field::L4Protocol, Value::ICMP),
        Expr::drop(),
    ];
    let at = Chain::base("unanswered", ChainType::Filter, Hook::Input, 0);
    rules.chain(at, vec![refusal]);
}

/// Returns the elements of the sets and maps.
pub(super) fn contents(vips: &Vips, caller: Caller) -> Contents {
    let mut contents = Contents::new();
    for (addr, vip) in vips {
        let v6 = addr.is_ipv6();
        let known = contents.entry(per_family(ALL_VIPS, v6)).or_default();
        known.insert(vec![Value::from(*addr)], Vec::new());
        let Slots { size, backends } = Slots::of(*addr, vip, caller);
        if !backends.is_empty() {
            let slots = backends.into_iter().map(|slot| slot_element(*addr, slot));
            let map = contents.entry(slot_map(v6, size)).or_default();
            map.extend(slots.map(|element| (element.key, element.value)));
        }
    }
    contents
}

/// The slots of those addresses whose slots were reassigned, and so no longer follow from their
/// backends.
#[derive(Debug, Default)]
pub(super) struct Reassigned(BTreeMap<IpAddr, Slots>);

/// Returns the transaction that applies `changes` to the sets and maps. Only slots that get another
/// backend are in it.
pub(super) fn transaction(
    changes: &[VipChange<'_>],
    caller: Caller,
    reassigned: &mut Reassigned,
) -> Batch {
    let (mut removed, mut added) = (BTreeMap::new(), BTreeMap::new());
    for VipChange { addr, before, now } in changes {
        let v6 = addr.is_ipv6();
        let anew = |vip: &Option<&Vip>| vip.map(|vip| Slots::of(*addr, vip, caller));
        let was = reassigned.0.remove(addr).or_else(|| anew(before));
        let adapted = was.as_ref().zip(*now).and_then(|(was, now)| was.adapted(*addr, now, caller));
        let is_adapted = adapted.is_some();
        let is = adapted.or_else(|| anew(now));
        for (elements, these, others) in [(&mut removed, &was, &is), (&mut added, &is, &was)] {
            let Some(these) = these else {
                continue;
            };
            if others.is_none() {
                let known: &mut Vec<_> = elements.entry(per_family(ALL_VIPS, v6)).or_default();
                known.push(Element::key([Value::from(*addr)]));
            }
            let same_map = others.as_ref().filter(|others| others.size == these.size);
            let differing = these.backends.iter().filter(|slot| {
                same_map.is_none_or(|others| others.backends.get(slot.0 as usize) != Some(slot))
            });
            let map = elements.entry(slot_map(v6, these.size)).or_default();
            map.extend(differing.map(|slot| slot_element(*addr, *slot)));
        }
        reassigned.0.extend(is.filter(|_| is_adapted).map(|slots| (*addr, slots)));
    }
    let (table, mut batch) = (table(), Batch::new());
    for (set, elements) in removed {
        batch.delete_elements(&table, &set, elements);
    }
    for (set, elements) in added {
        batch.add_elements(&table, &set, elements);
    }
    batch
}

/// The slots of one address.
#[derive(Debug)]
struct Slots {
    /// Size of the map that holds them.
    size: u32,
    /// Every slot with its backend, in order; none if the address has no backend.
    backends: Vec<(u32, IpAddr)>,
}

impl Slots {
    fn of(addr: IpAddr, vip: &Vip, caller: Caller) -> Self {
        match backends(addr, vip, caller).as_slice() {
            [only] => Self { size: ONE_SLOT, backends: vec![(0, *only)] },
            all => {
                let size = table_size(&TABLE_SIZES, all.len());
                Self { size, backends: assign_slots(all, size, caller.0, number(addr)) }
            }
        }
    }

    fn adapted(&self, addr: IpAddr, vip: &Vip, caller: Caller) -> Option<Self> {
        let all = backends(addr, vip, caller);
        let backends = reassign_slots(&self.backends, &all, caller.0, number(addr))?;
        Some(Self { size: self.size, backends })
    }
}

fn slot_element(addr: IpAddr, (slot, backend): (u32, IpAddr)) -> Element {
    Element::pair([Value::from(addr), Value::Number(slot)], [Value::from(backend)])
}

/// Returns the backends that share the slots of an address.
fn backends(addr: IpAddr, vip: &Vip, caller: Caller) -> Vec<IpAddr> {
    let all = same_family(addr, &vip.backends);
    match vip.scheduler {
        VipScheduler::Rr | VipScheduler::Wrr | VipScheduler::Lc => all.collect(),
        // Rendezvous hashing: when a backend is added or removed, only its own callers move.
        VipScheduler::Sh => {
            all.max_by_key(|to| rendezvous_weight(caller, *to)).into_iter().collect()
        }
    }
}

/// Returns the rendezvous hash of a caller and a backend.
fn rendezvous_weight(caller: Caller, to: IpAddr) -> u64 {
    let number = number(to);
    let [low, high] = [number, number >> 64]
        .map(|half| u64::try_from(half & u128::from(u64::MAX)).unwrap_or_default());
    splitmix64(splitmix64(low ^ splitmix64(high)) ^ splitmix64(caller.0 as u64))
}

fn slot_map(v6: bool, size: u32) -> String {
    format!("slots{size}_v{}", if v6 { 6 } else { 4 })
}

fn number(addr: IpAddr) -> u128 {
    match addr {
        IpAddr::V4(addr) => u32::from(addr).into(),
        IpAddr::V6(addr) => addr.into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ip(last: u8) -> IpAddr {
        IpAddr::from([10, 5, 0, last])
    }

    fn vip(scheduler: VipScheduler, backends: &[u8]) -> Vip {
        Vip { scheduler, backends: backends.iter().map(|last| ip(*last)).collect() }
    }

    #[test]
    fn an_address_without_backends_is_known_but_leads_nowhere() {
        let addr: IpAddr = "fd00::64".parse().unwrap();
        let found = contents(&Vips::from([(addr, Vip::default())]), Caller(0));
        assert_eq!(found.keys().collect::<Vec<_>>(), ["vips6"]);
    }

    #[test]
    fn a_caller_stays_with_one_backend_and_callers_with_different_ones() {
        let to = |caller, of: &[u8]| {
            let chosen = backends(ip(1), &vip(VipScheduler::Sh, of), Caller(caller));
            assert_eq!(chosen.len(), 1);
            chosen[0]
        };
        let mut shares: BTreeMap<IpAddr, usize> = BTreeMap::new();
        for caller in 0..300 {
            let before = to(caller, &[11, 12, 13]);
            *shares.entry(before).or_default() += 1;
            // Callers of the remaining backends do not move.
            let after = to(caller, &[11, 13]);
            assert!(before == after || before == ip(12));
        }
        assert!(shares.len() == 3 && shares.values().all(|share| *share > 60), "{shares:?}");
    }
}
