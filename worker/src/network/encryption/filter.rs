//! Filters packets that come out of the tunnel: from each node only the VXLAN networks that it
//! shares with this one, and the ICMP messages of the peers' probes and of path MTU discovery.
//! Pure.
//!
//! No other program has a table in that namespace.

use super::plan::{SharedNetworks, Tunnels};
use crate::network::rules::Ruleset;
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

pub(super) fn rules(tunnels: &Tunnels, shared: &SharedNetworks) -> Ruleset {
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
            vec![Expr::Counter],
        ],
    );
    rules
}
