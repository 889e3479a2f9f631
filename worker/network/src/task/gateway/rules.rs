//! Builds the nftables rules of a task's gateway: NAT between the task's own address and that of
//! `ext0`, and the way back onto the task's network. Pure.

use super::plan::{Exit, GATEWAY_MAC, GatewayPlan};
use crate::rules::Ruleset;
use crate::{EXT0, mac_of};
use ipnet::IpNet;
use weft_kernel::nft::{Chain, ChainType, Expr, Family, Field, Hook, Source, Table, Target, Value};

/// The usual priorities of NAT.
const DESTINATION_NAT: i32 = -100;
const SOURCE_NAT: i32 = 100;
/// The flag of TCP.
const SYN: u8 = 0x02;
/// `ct state invalid`
const INVALID: Expr = Expr::AnyBit { field: Field::CtState, bits: 0x1 };

pub(super) fn rules(plan: &GatewayPlan) -> Ruleset {
    let mut rules = Ruleset::new(Table::new(Family::Inet, "weft"));
    let to_task = |exit: Exit| {
        let family = if exit.task.addr().is_ipv6() { Expr::ipv6() } else { Expr::ipv4() };
        vec![Expr::iifname(EXT0), family, Expr::dnat_to(exit.task.addr(), None)]
    };
    rules.chain(
        Chain::base("pre", ChainType::Nat, Hook::Prerouting, DESTINATION_NAT),
        plan.exits().map(to_task),
    );
    // Offices and hypervisors use the same private ranges as networks do. The task would look for such
    // a client among its neighbors.
    let hide_client = |net: &IpNet| vec![Expr::iifname(EXT0), from(*net), Expr::Masquerade];
    let outbound = vec![Expr::oifname(EXT0), Expr::Masquerade];
    rules.chain(
        Chain::base("post", ChainType::Nat, Hook::Postrouting, SOURCE_NAT),
        plan.subnets.iter().map(hide_client).chain([outbound]),
    );
    // What the task forwards leaves only if the task has masqueraded it, as under Docker.
    let from_task =
        |exit: Exit| vec![from(exit.task.addr().into()), Expr::oifname(EXT0), Expr::accept()];
    let forward = [
        // A network and the routing mesh may differ in their MTU.
        vec![Expr::tcp(), Expr::tcp_flags(SYN, SYN), Expr::ClampMss],
        vec![Expr::established(), Expr::accept()],
        vec![Expr::was_redirected(), Expr::accept()],
        vec![INVALID, Expr::drop()],
    ];
    rules.chain(
        Chain::base("forw", ChainType::Filter, Hook::Forward, 0).dropping(),
        forward.into_iter().chain(plan.exits().map(from_task)),
    );
    // NAT skips a segment that is outside its window. The gateway would take it for its own, and reset
    // the connection.
    rules.chain(
        Chain::base("inp", ChainType::Filter, Hook::Input, 0),
        [vec![INVALID, Expr::drop()]],
    );
    rules
}

/// Passes on to the task's network what the task sends to the gateway for it. A VPN client does that
/// with `ip rule add from ADDRESS` and a table that has only a default route.
///
/// The network admits only frames from the task's own Ethernet address, so the gateway can neither route
/// them nor use ARP. It readdresses them on its bridge.
pub(super) fn neighbor_rules(plan: &GatewayPlan) -> Ruleset {
    let mut rules = Ruleset::new(Table::new(Family::Bridge, "weft_neighbors"));
    let readdress = |net: &IpNet| {
        let of_subnet = Source::Value(Value::Mac(mac_of(net.network()).0));
        let of_packet = Source::Field(Field::Ip4Destination);
        vec![
            Expr::is(Field::EtherDestination, Value::Mac(GATEWAY_MAC.0)),
            Expr::is(Field::EtherSource, Value::Mac(plan.ipv4.mac.0)),
            Expr::in_network(Field::Ip4Destination, net.network(), net.prefix_len()),
            Expr::is_not(Field::Ip4Destination, plan.ipv4.router()),
            // The Ethernet addresses of a network differ only in the IPv4 address that they end with.
            Expr::Write { target: Target::EtherDestination, source: of_subnet },
            Expr::Write { target: Target::EtherDestinationEnd, source: of_packet },
        ]
    };
    rules.chain(
        Chain::base("pre", ChainType::Filter, Hook::Prerouting, 0),
        plan.neighbors.iter().map(readdress),
    );
    rules
}

fn from(net: IpNet) -> Expr {
    let source = if net.addr().is_ipv6() { Field::Ip6Source } else { Field::Ip4Source };
    Expr::in_network(source, net.network(), net.prefix_len())
}
