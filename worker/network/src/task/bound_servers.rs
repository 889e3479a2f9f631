//! Leads published ports and routes to a server that binds to its host name, as Next.js does.
//!
//! That name is the task's address on its first network, whereas the routing mesh arrives at the
//! address of `ext0`. Only packets that no socket would receive there are translated, so nothing
//! changes for other servers.

use crate::EXT0;
use crate::node_networks::TaskNet;
use crate::rules::{Ruleset, TableSync};
use std::net::IpAddr;
use std::sync::Once;
use weft_kernel::netns::Netns;
use weft_kernel::nft::{Chain, ChainType, Expr, Family, Field, Hook, Reject, Table};
use weft_proto::error_chain::error_chain;

/// After the task's own NAT rules, and those of the PROXY protocol.
const LAST: i32 = 100;

/// Installs the rules. A kernel without `nft_socket` still runs all other servers.
pub(super) async fn sync(netns: &Netns, net: &TaskNet) {
    static WARNED: Once = Once::new();
    if let Some(first) = net.links.first().filter(|link| !net.standalone && link.port.ip.is_ipv4())
        && let Err(error) = TableSync::default().sync(netns, rules(first.port.ip)).await
    {
        WARNED.call_once(|| {
            tracing::warn!(
                error = error_chain(&error),
                "published ports and routes do not reach servers that bind to their host names: \
                 load the kernel module nft_socket, or let them bind 0.0.0.0"
            );
        });
    }
}

fn rules(own: IpAddr) -> Ruleset {
    let mut rules = Ruleset::new(Table::new(Family::Inet, "weft_bound"));
    let translate = [Expr::tcp(), Expr::udp()].into_iter().flat_map(|protocol| {
        let from_mesh = vec![Expr::iifname(EXT0), Expr::ipv4(), protocol];
        [
            [from_mesh.clone(), vec![Expr::HasSocket, Expr::accept()]].concat(),
            [from_mesh, vec![Expr::dnat_to(own, None)]].concat(),
        ]
    });
    rules.chain(Chain::base("pre", ChainType::Nat, Hook::Prerouting, LAST), translate);
    // A rejected datagram leaves no tracked flow. That would stay translated, and a server that binds
    // to all addresses a moment later would answer from the wrong one.
    let translated = vec![
        Expr::iifname(EXT0),
        Expr::is(Field::Ip4Destination, own),
        Expr::udp(),
        Expr::was_redirected(),
    ];
    let ends = [vec![Expr::HasSocket, Expr::accept()], vec![Expr::Reject(Reject::PortUnreachable)]];
    rules.chain(
        Chain::base("closed", ChainType::Filter, Hook::Input, 0),
        ends.map(|end| [translated.clone(), end].concat()),
    );
    rules
}
