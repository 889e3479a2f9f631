//! Filters packets that come out of the tunnel: from each node only the VXLAN networks that it
//! shares with this one, and the ICMP messages of the peers' probes and of path MTU discovery.
//! Carrier addresses get only to `wg1`, and a relay forwards nothing else. Pure.
//!
//! No other program has a table in that namespace.

use super::addresses::{Carrier, POOL, RELAYED_PORT};
use super::plan::{SharedNetworks, Tunnels};
use super::topology::Topology;
use crate::rules::Ruleset;
use ipnet::Ipv4Net;
use weft_kernel::nft::{Base, Chain, ChainType, Expr, Family, Field, Hook, Set, Table, Value};
use weft_proto::defaults::VXLAN_PORT;

/// The set of allowed pairs of source node and VXLAN network.
const MEMBERS: &str = "members";

/// The VNI field of a VXLAN packet (RFC 7348 s. 5): after the UDP header and four bytes.
const VNI: Field = Field::Raw { base: Base::Transport, offset: 12, length: 3 };

/// ICMP "destination unreachable", which path MTU discovery needs among others.
const UNREACHABLE: u8 = 3;

/// ICMP echo reply and echo request.
const ECHO: [u8; 2] = [0, 8];

/// The flags and the fragment offset of an IPv4 header, and the mask of the offset (RFC 791).
const FRAGMENT: Field = Field::Raw { base: Base::Network, offset: 6, length: 2 };
const FRAGMENT_OFFSET: [u8; 2] = [0x1f, 0xff];

pub(super) fn rules(tunnels: &Tunnels, shared: &SharedNetworks, topology: &Topology) -> Ruleset {
    let mut rules = Ruleset::new(Table::new(Family::Inet, "weft"));
    let key = [Field::Ip4Source, VNI];
    let members = shared.iter().flat_map(|(node, networks)| {
        let from = tunnels.nodes.get(node);
        from.into_iter().flat_map(|from| {
            networks.iter().map(|vni| {
                let [_, vni @ ..] = vni.get().to_be_bytes();
                (vec![Value::Ip4(*from), Value::Bytes(vni.to_vec())], vec![])
            })
        })
    });
    rules.set(Set::new(MEMBERS, key), members);
    rules.chain(
        Chain::base("in", ChainType::Filter, Hook::Prerouting, -300).dropping(),
        [
            vec![
                Expr::udp(),
                Expr::dport(VXLAN_PORT),
                Expr::in_set(key, MEMBERS),
                Expr::Notrack,
                Expr::accept(),
            ],
            vec![
                Expr::one_of(Field::IcmpType, [ECHO[0], ECHO[1], UNREACHABLE].map(Value::Byte)),
                Expr::accept(),
            ],
        ]
        .into_iter()
        // They may be fragments, so their ports are checked later.
        .chain(topology.carriers().map(|carrier| [within(carrier), vec![Expr::accept()]].concat()))
        .chain([vec![Expr::Counter]]),
    );
    if topology.carriers().next().is_some() {
        let of_nodes = vec![from(POOL), Expr::accept()];
        rules.chain(
            Chain::base("local", ChainType::Filter, Hook::Input, 0).dropping(),
            [of_nodes].into_iter().chain(carried()).chain([vec![Expr::Counter]]),
        );
    }
    let forwarded = topology.own_carrier.into_iter().flat_map(|carrier| {
        let later_fragment = Expr::Compare {
            field: FRAGMENT,
            mask: Some(FRAGMENT_OFFSET.to_vec()),
            differs: true,
            bytes: vec![0; 2],
        };
        let kinds = carried().into_iter().chain([vec![later_fragment, Expr::accept()]]);
        kinds.map(move |kind| [within(carrier), kind].concat())
    });
    rules.chain(
        Chain::base("relay", ChainType::Filter, Hook::Forward, 0).dropping(),
        forwarded.chain([vec![Expr::Counter]]),
    );
    rules
}

/// Accepts what carriers are for: the datagrams of `wg1`, and probes.
fn carried() -> [Vec<Expr>; 2] {
    [
        vec![Expr::udp(), Expr::dport(RELAYED_PORT), Expr::accept()],
        vec![Expr::one_of(Field::IcmpType, ECHO.map(Value::Byte)), Expr::accept()],
    ]
}

fn from(net: Ipv4Net) -> Expr {
    Expr::in_network(Field::Ip4Source, net.addr().into(), net.prefix_len())
}

/// Matches packets between two addresses of a carrier.
fn within(carrier: Carrier) -> Vec<Expr> {
    let net = carrier.net();
    vec![from(net), Expr::in_network(Field::Ip4Destination, net.addr().into(), net.prefix_len())]
}
