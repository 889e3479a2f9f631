//! Load balances virtual IPs with IPVS: an nftables rule marks packets to a virtual IP, and the
//! IPVS service of that mark rewrites their destination to a backend.

use super::marks::{Marks, Traffic};
use super::nftables::redirect_to_resolver;
use super::task_vips::VipChange;
use super::{
    ALL_VIPS, Vip, Vips, destination, from_tunnels, is_served, per_family, redirect_unserved,
    reject_unserved, table, to_vip,
};
use crate::rules::{Contents, Elements, Ruleset};
use std::net::IpAddr;
use std::sync::Arc;
use weft_kernel::ipvs::IpvsError;
use weft_kernel::netlink::{BadName, NetlinkError};
use weft_kernel::nft::{Batch, Chain, ChainType, Expr, Field, Hook, Set, Target, Value};
use weft_kernel::sysctl::SysctlError;

/// Chain priority before destination NAT, so that the original destination is marked.
const MARKING: i32 = -150;

/// Protocol numbers of ICMP and ICMPv6.
const ICMP: [u8; 2] = [1, 58];

/// Error while configuring IPVS in a namespace.
#[derive(Debug, thiserror::Error)]
pub enum IpvsFault {
    /// An IPVS request failed.
    #[error(transparent)]
    Balancer(#[from] IpvsError),
    /// A sysctl cannot be set.
    #[error(transparent)]
    Setting(#[from] SysctlError),
    /// A route cannot be set.
    #[error(transparent)]
    Route(#[from] NetlinkError),
    /// The name of the loopback is invalid.
    #[error(transparent)]
    Name(#[from] BadName),
}

/// Builds the rules that mark packets to served addresses and reject packets to the others.
pub(super) fn rules(vips: &Vips) -> Ruleset {
    let mut rules = Ruleset::new(table());
    // A reply to a virtual IP goes to the task that it [stands for](super::callers).
    let mut marking = vec![vec![Expr::tcp(), Expr::reply_direction(), Expr::accept()]];
    let mut echo = Vec::new();
    for v6 in [false, true] {
        let address = destination(v6);
        for traffic in Traffic::ALL {
            let name = per_family(mark_map(traffic), v6);
            rules.set(Set::map(name.clone(), [address], [Field::Mark]), []);
            let mark = Expr::write_from_map(Target::Mark, [address], name);
            // Datagrams last, since their mark replaces that of streams.
            marking.push(match traffic {
                Traffic::Streams => vec![mark],
                Traffic::Datagrams => vec![Expr::udp(), mark],
            });
        }
        rules.set(Set::new(per_family(SERVED, v6), [address]), []);
        // IPVS does not handle ICMP; a local address answers itself.
        let icmp = Value::Byte(ICMP[usize::from(v6)]);
        echo.push(vec![
            Expr::in_set([address], per_family(SERVED, v6)),
            Expr::is(Field::L4Protocol, icmp),
            Expr::accept(),
        ]);
    }
    let at = Chain::base("mark", ChainType::Filter, Hook::Output, MARKING);
    let forwarded = Chain::base("forwarded", ChainType::Filter, Hook::Prerouting, MARKING);
    rules.chain(forwarded, from_tunnels(&marking));
    rules.chain(at, marking);
    let unserved = redirect_unserved(|v6| {
        let served = per_family(SERVED, v6);
        vec![to_vip(v6), Expr::not_in_set([destination(v6)], served)]
    });
    redirect_to_resolver(&mut rules, unserved.collect());
    reject_unserved(&mut rules, echo);
    rules.fill(contents(vips));
    rules
}

/// Addresses that have backends.
const SERVED: &str = "served";

/// The map from addresses to the marks of their connections.
pub(super) const STREAMS: &str = "streams";

fn mark_map(traffic: Traffic) -> &'static str {
    match traffic {
        Traffic::Streams => STREAMS,
        Traffic::Datagrams => "datagrams",
    }
}

pub(super) fn contents(vips: &Vips) -> Contents {
    elements(vips.iter().map(|(addr, vip)| (*addr, vip)), &Marks::of(vips.keys()))
}

fn elements<'a>(vips: impl Iterator<Item = (IpAddr, &'a Vip)>, marks: &Marks) -> Contents {
    let mut contents = Contents::new();
    for (addr, vip) in vips {
        let mut put = |set: &str, data: Vec<Value>| {
            let set = contents.entry(per_family(set, addr.is_ipv6())).or_default();
            set.insert(vec![Value::from(addr)], data);
        };
        put(ALL_VIPS, Vec::new());
        if !is_served(addr, vip) {
            continue;
        }
        put(SERVED, Vec::new());
        for service in marks.keys(addr) {
            put(mark_map(Traffic::of(service.mark)), vec![Value::Number(service.mark)]);
        }
    }
    contents
}

/// Returns the transaction that applies `changes` to the sets and maps.
pub(super) fn transaction(changes: &[VipChange<'_>], [before, now]: &[Arc<Marks>; 2]) -> Batch {
    let found = elements(changes.iter().filter_map(|one| Some((one.addr, one.before?))), before);
    let mut wanted = Ruleset::new(table());
    wanted.fill(found.keys().map(|set| (set.clone(), Elements::new())).collect());
    wanted.fill(elements(changes.iter().filter_map(|one| Some((one.addr, one.now?))), now));
    wanted.diff(&found)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_without_backends_is_known_and_not_marked() {
        let vip: IpAddr = "fd00::64".parse().unwrap();
        let found = contents(&Vips::from([(vip, Vip::default())]));
        assert_eq!(found.keys().collect::<Vec<_>>(), ["vips6"]);
    }

    #[test]
    fn a_changed_backend_changes_no_rule() {
        let vip =
            |last: u8| Vip { backends: vec![IpAddr::from([10, 5, 0, last])], ..Vip::default() };
        let at = |last: u8| Vips::from([(IpAddr::from([10, 5, 0, 100]), vip(last))]);
        assert!(rules(&at(3)).diff(&contents(&at(2))).steps().is_empty());
    }
}
