//! Shows the connections of a service's only replica as coming from its virtual IP. Pure.
//!
//! Under Compose, a container connects from the address that its name resolves to, and access lists
//! rely on that. The receiver translates the source, so the network still carries only task addresses.
//! UDP is left alone: gossip protocols send both ways between fixed ports, which NAT would change.

use super::{per_family, table};
use crate::diff::unlike;
use crate::rules::{Contents, Ruleset};
use std::collections::BTreeMap;
use std::net::IpAddr;
use weft_kernel::nft::{Batch, Chain, ChainType, Expr, Field, Hook, Set, Value};

/// Addresses of tasks, each with the virtual IP that stands for it.
pub type Callers = BTreeMap<IpAddr, IpAddr>;

const CALLERS: &str = "callers";
/// The usual priority of source NAT.
const SOURCE_NAT: i32 = 100;

pub(super) fn add_rules(rules: &mut Ruleset) {
    let translate = [(false, Field::Ip4Source), (true, Field::Ip6Source)].map(|(v6, source)| {
        let map = per_family(CALLERS, v6);
        rules.set(Set::map(map.clone(), [source], [source]), []);
        vec![Expr::iifname("eth*"), Expr::tcp(), Expr::SnatByMap { v6, map }]
    });
    rules.chain(Chain::base(CALLERS, ChainType::Nat, Hook::Input, SOURCE_NAT), translate);
}

pub(super) fn contents<'a>(callers: impl Iterator<Item = (&'a IpAddr, &'a IpAddr)>) -> Contents {
    let mut contents =
        Contents::from([false, true].map(|v6| (per_family(CALLERS, v6), BTreeMap::new())));
    for (task, vip) in callers {
        let map = contents.entry(per_family(CALLERS, task.is_ipv6())).or_default();
        map.insert(vec![Value::from(*task)], vec![Value::from(*vip)]);
    }
    contents
}

pub(super) fn transaction(before: &Callers, now: &Callers) -> Batch {
    let mut wanted = Ruleset::new(table());
    wanted.fill(contents(unlike(now, before)));
    wanted.diff(&contents(unlike(before, now)))
}
