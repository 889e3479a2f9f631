//! Builds the table that applies the input rules of other firewalls to published ports. Pure.
//!
//! It is a copy of their chains, reduced to what concerns the ports that they name. It sees a packet
//! before its destination is rewritten, and so as an input chain would.

use super::INPUT_TABLE;
use super::named_ports::{INNER_LINKS, probe};
use super::ruleset::{Action, Condition, Field, Firewall, Hook, Rule, Table, Value};
use crate::rules::Ruleset;
use ipnet::{IpNet, Ipv4Subnets, Ipv6Subnets};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use weft_kernel::netlink::Family;
use weft_kernel::nft::{self, ChainType, Expr, Verdict};
use weft_proto::spec::Protocol;

/// After connection tracking, at -200, and before the routing mesh rewrites the destination, at -101.
const PRIORITY: i32 = -110;
/// The chain that takes the place of a drop by default.
const DEFAULT: &str = "by_default";
/// Maximum number of ports in one rule, whose elements must fit a netlink attribute of 64 KiB.
const PORTS_PER_RULE: usize = 1000;

type Port = (Protocol, u16);
/// Lists of conditions, of which one must hold. Each becomes a rule.
type Alternatives = Vec<Vec<Expr>>;

pub(super) fn table() -> nft::Table {
    nft::Table::new(nft::Family::Inet, INPUT_TABLE)
}

/// Builds the table; `None` if no published port obeys any input rule.
pub(super) fn rules(firewall: &Firewall, published: &BTreeSet<Port>) -> Option<Ruleset> {
    let mut named = Vec::new();
    let mut limited = Vec::new();
    for &port in published {
        let obeyed = firewall.input_rules(port.0, port.1);
        named.extend(obeyed.obeys(true).then_some(port));
        limited.extend(obeyed.obeys(false).then_some(port));
    }
    if named.is_empty() {
        return None;
    }
    let mut rules = Ruleset::new(table());
    let by_default = followed_by(&to_ports(&limited), &Expr::drop());
    rules.chain(nft::Chain::regular(DEFAULT), by_default.into_iter().chain([vec![Expr::accept()]]));
    for (number, (table, family)) in firewall.tables_by_family().into_iter().enumerate() {
        let mut copier = Copier { table, family, number, ports: &named, copied: BTreeMap::new() };
        for (name, chain) in &table.chains {
            if chain.hook == Some(Hook::Input) {
                copier.base_chain(&mut rules, name, chain.drops_by_default);
            }
        }
    }
    Some(rules)
}

/// Copies the chains of one table, for one family.
struct Copier<'a> {
    table: &'a Table,
    family: Family,
    /// Makes the names of the copies unique.
    number: usize,
    ports: &'a [Port],
    /// The names of the copies, by that of the original and whether its drops are deliberate.
    copied: BTreeMap<(&'a str, bool), String>,
}

impl<'a> Copier<'a> {
    /// Adds a base chain, since an accept ends only the one that it is in.
    fn base_chain(&mut self, out: &mut Ruleset, name: &'a str, drops_by_default: bool) {
        let Some(copy) = self.chain(out, name, false) else { return };
        let exempt = INNER_LINKS.into_iter().map(Expr::iifname).chain([Expr::established()]);
        let mut rules: Vec<_> =
            exempt.map(|exempt| vec![exempt, Expr::Verdict(Verdict::Return)]).collect();
        let of_family = if self.family == Family::V4 { Expr::ipv4() } else { Expr::ipv6() };
        let arriving = both(&to_ports(self.ports), &[vec![of_family, Expr::to_this_host()]]);
        rules.extend(followed_by(&arriving, &Expr::jump(copy.as_str())));
        if drops_by_default {
            rules.extend(followed_by(&arriving, &Expr::goto(DEFAULT)));
        }
        let hook = nft::Hook::Prerouting;
        out.chain(nft::Chain::base(format!("to_{copy}"), ChainType::Filter, hook, PRIORITY), rules);
    }

    /// Returns the name of a chain's copy; `None` for a target such as LOG.
    fn chain(&mut self, out: &mut Ruleset, name: &'a str, deliberate: bool) -> Option<String> {
        let table = self.table;
        let chain = table.chains.get(name)?;
        if let Some(copy) = self.copied.get(&(name, deliberate)) {
            return Some(copy.clone());
        }
        let copy = format!("c{}_{}", self.number, self.copied.len());
        self.copied.insert((name, deliberate), copy.clone());
        let mut rules = Vec::new();
        for rule in &chain.rules {
            let conditions = self.conditions(rule);
            if conditions.is_empty() {
                continue;
            }
            let deliberate = deliberate || rule.conditions.iter().any(Condition::is_specific);
            let verdict = match &rule.action {
                Action::Accept => Some(Expr::accept()),
                Action::Drop if deliberate => Some(Expr::drop()),
                Action::Drop => Some(Expr::goto(DEFAULT)),
                Action::Return => Some(Expr::Verdict(Verdict::Return)),
                Action::Jump(next) => self.chain(out, next, deliberate).map(Expr::jump),
                Action::Goto(next) => self.chain(out, next, deliberate).map(Expr::goto),
            };
            if let Some(verdict) = verdict {
                rules.extend(followed_by(&conditions, &verdict));
            }
        }
        out.chain(nft::Chain::regular(copy.as_str()), rules);
        Some(copy)
    }

    /// Returns what is left of a rule's conditions; nothing if it never applies, or cannot be evaluated.
    fn conditions(&self, rule: &Rule) -> Alternatives {
        let applies = |port: &Port| rule.may_apply(&probe(self.family, *port));
        let ports: Vec<Port> = self.ports.iter().copied().filter(applies).collect();
        let mut all =
            if ports.len() == self.ports.len() { vec![Vec::new()] } else { to_ports(&ports) };
        for condition in &rule.conditions {
            let Condition::OneOf { field, values, negated } = condition else { return Vec::new() };
            if !field.varies_by_client() {
                continue;
            }
            let each = values.iter().flat_map(|value| comparisons(self.family, *field, value));
            let one: Alternatives = if *negated {
                vec![each.map(negate).collect()]
            } else {
                each.map(|comparison| vec![comparison]).collect()
            };
            all = both(&all, &one);
        }
        all
    }
}

/// Returns comparisons of which one holds if an address or a link has this value.
fn comparisons(family: Family, field: Field, value: &Value) -> Vec<Expr> {
    let nets: Vec<IpNet> = match value {
        Value::Word(link) => return vec![Expr::iifname(link)],
        Value::Network(net) => vec![*net],
        Value::Addresses(IpAddr::V4(first), IpAddr::V4(last)) => {
            Ipv4Subnets::new(*first, *last, 0).map(IpNet::V4).collect()
        }
        Value::Addresses(IpAddr::V6(first), IpAddr::V6(last)) => {
            Ipv6Subnets::new(*first, *last, 0).map(IpNet::V6).collect()
        }
        Value::Addresses(..) | Value::Ports(..) => Vec::new(),
    };
    let compared = match (family, field == Field::Source) {
        (Family::V4, true) => nft::Field::Ip4Source,
        (Family::V4, false) => nft::Field::Ip4Destination,
        (Family::V6, true) => nft::Field::Ip6Source,
        (Family::V6, false) => nft::Field::Ip6Destination,
    };
    nets.into_iter()
        .filter(|net| Family::of(net.addr()) == family)
        .map(|net| Expr::in_network(compared, net.network(), net.prefix_len()))
        .collect()
}

fn negate(mut comparison: Expr) -> Expr {
    if let Expr::Compare { differs, .. } = &mut comparison {
        *differs = true;
    }
    comparison
}

fn to_ports(ports: &[Port]) -> Alternatives {
    let mut all = Vec::new();
    for (protocol, number) in [
        (Protocol::Tcp, nft::Value::TCP),
        (Protocol::Udp, nft::Value::UDP),
        (Protocol::Sctp, nft::Value::SCTP),
    ] {
        let own = ports.iter().filter(|port| port.0 == protocol);
        let own: Vec<_> = own.map(|port| nft::Value::Port(port.1)).collect();
        for some in own.chunks(PORTS_PER_RULE) {
            all.push(vec![
                Expr::is(nft::Field::L4Protocol, number.clone()),
                Expr::one_of(nft::Field::DestinationPort, some),
            ]);
        }
    }
    all
}

fn both(first: &[Vec<Expr>], second: &[Vec<Expr>]) -> Alternatives {
    let mut all = Vec::new();
    for one in first {
        all.extend(second.iter().map(|other| [one.as_slice(), other.as_slice()].concat()));
    }
    all
}

fn followed_by(conditions: &[Vec<Expr>], verdict: &Expr) -> Vec<Vec<Expr>> {
    both(conditions, &[vec![verdict.clone()]])
}
