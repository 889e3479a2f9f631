//! Load balances virtual IPs with nftables: a map translates (address, slot) to a backend, and each
//! new connection picks a slot. The number of slots depends on the number of backends, so there are
//! three maps that are tried in turn. Pure.
//!
//! Slots are picked round-robin, which implements `rr`, and `wrr` too, since backends have equal
//! weights. `sh` gives all slots of a caller to one backend. Connections are not counted here: `lc`
//! falls back to round-robin.

use super::{
    ALL_VIPS, Caller, Vip, Vips, destination, per_family, redirect_unserved, reject_unserved,
    same_family, table, to_vip,
};
use crate::network::dns::{ENGINE_CLIENT_ADDRESS, RESOLVER_ADDRESS, RESOLVER_PORT};
use crate::network::rules::lb_table::{TABLE_SIZES, assign_slots, splitmix64, table_size};
use crate::network::rules::{Contents, Ruleset};
use std::net::IpAddr;
use weft_kernel::nft::{Chain, ChainType, Expr, Field, Hook, Set, Value};
use weft_proto::spec::VipScheduler;

/// Builds the ruleset of a task's namespace.
pub(super) fn rules(vips: &Vips, caller: Caller) -> Ruleset {
    let mut rules = Ruleset::new(table());
    let mut rewrite = Vec::new();
    for v6 in [false, true] {
        let address = destination(v6);
        for size in TABLE_SIZES {
            let (key, name) = ([address, Field::Increment(size)], slot_map(v6, size));
            rules.set(Set::map(name.clone(), key, [address]), []);
            rewrite.push(vec![Expr::dnat_map(v6, key, name, false)]);
        }
    }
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
        let backends = backends(*addr, vip, caller);
        if backends.is_empty() {
            continue;
        }
        let slots = contents.entry(slot_map(v6, table_size(backends.len())));
        slots.or_default().extend(
            assign_slots(&backends, caller.0, number(*addr)).into_iter().map(|(slot, backend)| {
                let key = vec![Value::from(*addr), Value::Number(slot)];
                (key, vec![Value::from(backend)])
            }),
        );
    }
    contents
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
    use std::collections::BTreeMap;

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
    fn one_changed_service_touches_only_its_own_slots() {
        let rr = |backends: &[u8]| vip(VipScheduler::Rr, backends);
        let one = Vips::from([(ip(1), rr(&[11])), (ip(2), rr(&[12]))]);
        let mut two = one.clone();
        two.insert(ip(2), rr(&[12, 13]));
        let batch = rules(&two, Caller(0)).diff(&contents(&one, Caller(0)));
        let text = format!("{batch:?}");
        assert!(!text.contains("10.5.0.1)"), "{text}");
        // Half of the slots move to the other backend: deleted, and added again.
        assert_eq!(batch.steps().len(), 2);
        assert_eq!(text.matches("10.5.0.2)").count(), 12);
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
