//! Load balances virtual IPs (VIPs) on the client side: in the calling task's own namespace. The
//! backend sees the real client address, and a removed backend keeps its open connections
//! (connection draining).
//!
//! There are two implementations, and the same tests cover both. [`nftables`] rewrites the
//! destination by a map and needs nothing beyond what networks need anyway. [`ipvs`] uses the
//! kernel's load balancer, if there is one, which offers more schedulers.
//!
//! A task's [`Balancer`] knows what it has programmed, and sends only the changes.

mod backend;
mod balancer;
mod balancer_status;
mod callers;
mod flows;
mod ipvs;
mod ipvs_services;
mod local_routes;
mod marks;
mod nftables;
mod plan;
mod programmed;
mod subset;
mod task_vips;

pub use backend::{NoBackend, VipChoice};
pub use balancer::{Balancer, update_balancers};
pub use balancer_status::balancer_status;
pub use callers::Callers;
pub use ipvs::IpvsFault;
pub(super) use local_routes::sync_local_routes;
pub use task_vips::TaskVips;

use crate::rules::Ruleset;
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use weft_kernel::conntrack::Flow;
use weft_kernel::nft::{Chain, ChainType, Expr, Family, Field, Hook, Reject, Set, Table, Value};
use weft_proto::TaskId;
use weft_proto::object::VipBackend;
use weft_proto::spec::VipScheduler;

/// Virtual IP of a service, as its callers see it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Vip {
    /// Scheduler that picks a backend for a new connection.
    pub scheduler: VipScheduler,
    /// Backends that accept new connections.
    pub backends: Vec<IpAddr>,
}

/// Virtual IPs that a task can reach.
pub type Vips = BTreeMap<IpAddr, Vip>;

/// Returns the nftables table of a task's namespace.
pub fn table() -> Table {
    Table::new(Family::Inet, "weft_task")
}

/// Builds the ruleset of the caller's namespace: the redirect to its DNS resolver, the virtual IPs,
/// and the refusal of those without backends.
fn rules(backend: VipBackend, vips: &Vips, caller: Caller) -> Ruleset {
    let mut rules = match backend {
        VipBackend::Nftables => nftables::rules(vips, caller),
        VipBackend::Ipvs => ipvs::rules(vips),
    };
    flows::record_calls(&mut rules);
    callers::add_rules(&mut rules);
    rules
}

/// Number that identifies the calling task in load balancing decisions. It differs from task to
/// task and never changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Caller(usize);

impl Caller {
    fn of(task: TaskId) -> Self {
        Self(task.as_str().bytes().map(usize::from).sum())
    }
}

/// Filters the backends of the same family: NAT cannot translate between IPv4 and IPv6.
fn same_family(vip: IpAddr, backends: &[IpAddr]) -> impl Iterator<Item = IpAddr> + '_ {
    let alike = move |backend: &&IpAddr| backend.is_ipv6() == vip.is_ipv6();
    backends.iter().filter(alike).copied()
}

/// Returns true if a virtual IP has a backend to translate to.
fn is_served(addr: IpAddr, vip: &Vip) -> bool {
    same_family(addr, &vip.backends).next().is_some()
}

fn destination(v6: bool) -> Field {
    if v6 { Field::Ip6Destination } else { Field::Ip4Destination }
}

fn per_family(what: &str, v6: bool) -> String {
    format!("{what}{}", if v6 { 6 } else { 4 })
}

/// Set of all virtual IPs, with or without backends.
const ALL_VIPS: &str = "vips";

/// Non-TCP packets to a virtual IP without backends are redirected to these addresses and rejected
/// there. IPv6 has only one loopback address.
const REFUSING: [IpAddr; 2] =
    [IpAddr::V4(Ipv4Addr::new(127, 0, 0, 12)), IpAddr::V6(Ipv6Addr::LOCALHOST)];

/// Returns true if a flow to a virtual IP was refused, because the address had no backends.
fn was_refused(flow: &Flow) -> bool {
    REFUSING.contains(&flow.reply_source)
}

/// Redirects packets for virtual IPs without backends to where they are rejected. Must follow the
/// DNAT rules of the others. `unserved` matches addresses without backends.
///
/// Rejecting a packet on output makes the sending call fail with `EPERM`, which looks like a
/// firewall or permission problem. Only TCP replaces that error.
fn redirect_unserved(unserved: impl Fn(bool) -> Vec<Expr>) -> impl Iterator<Item = Vec<Expr>> {
    [false, true].into_iter().map(move |v6| {
        let mut rule = unserved(v6);
        rule.extend([
            Expr::is_not(Field::L4Protocol, Value::TCP),
            Expr::dnat_to(REFUSING[usize::from(v6)], None),
        ]);
        rule
    })
}

/// Limits rules to packets from the links that a task has made itself, such as those of its VPN
/// clients. A neighbor must not reach the task's other networks through it.
fn from_tunnels(rules: &[Vec<Expr>]) -> Vec<Vec<Expr>> {
    let ours = ["eth*", crate::EXT0, "lo", "weft*"];
    [&ours.map(|link| vec![Expr::iifname(link), Expr::accept()]), rules].concat()
}

/// Matches the virtual IPs of a family.
fn to_vip(v6: bool) -> Expr {
    Expr::in_set([destination(v6)], per_family(ALL_VIPS, v6))
}

/// Rejects connections that were not rewritten, because the address has no backend. A reset is
/// faster than a timeout.
fn reject_unserved(rules: &mut Ruleset, first: Vec<Vec<Expr>>) {
    let mut refuse = first;
    refuse.push(crate::lost_tasks::reset_rule());
    for v6 in [false, true] {
        rules.set(Set::new(per_family(ALL_VIPS, v6), [destination(v6)]), []);
        let reset = Expr::Reject(Reject::TcpReset);
        refuse.push(vec![to_vip(v6), Expr::tcp(), reset]);
        refuse.push(vec![to_vip(v6), Expr::Reject(Reject::HostUnreachable)]);
    }
    let at = Chain::base("refuse", ChainType::Filter, Hook::Output, 0);
    rules.chain(at, refuse);
    let refused = [false, true].map(|v6| {
        vec![
            Expr::is(destination(v6), REFUSING[usize::from(v6)]),
            Expr::was_redirected(),
            Expr::Reject(Reject::PortUnreachable),
        ]
    });
    let at = Chain::base("refused", ChainType::Filter, Hook::Input, 0);
    rules.chain(at, refused);
}

#[cfg(test)]
mod change_tests;
