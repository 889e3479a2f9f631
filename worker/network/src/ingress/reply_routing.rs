//! Routes replies of published ports back through the node that their connection came through. The
//! client is outside, and no address in the packet identifies that node; only the connection's mark
//! does.

use ipnet::{IpNet, Ipv4Net};
use std::net::IpAddr;
use weft_kernel::netlink::{Family, LinkIndex, Route, Rule};

use super::mesh::Mesh;
use super::names::{ORIGIN, REPLY_NEXT_HOP, REPLY_PRIORITY, REPLY_TABLE, mark_of};

/// Method of routing replies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ReplyRouting {
    /// One route for all nodes: an nftables egress rule sets the destination MAC from the mark.
    MacRewrite,
    /// One policy routing rule and table per node, which costs more the more nodes there are. For
    /// kernels before 5.16, which have no nftables egress hook.
    PolicyRouting,
}

impl ReplyRouting {
    /// Returns the IPv4 routes for replies, through the VXLAN device.
    pub(super) fn routes(self, mesh: &Mesh, vxi: LinkIndex) -> Vec<Route> {
        let by = |gateway, table| {
            let any = Route::to(IpNet::V4(Ipv4Net::default()));
            let route = any.via(IpAddr::V4(gateway)).onlink().table(table);
            Route { link: Some(vxi), ..route }
        };
        match self {
            Self::MacRewrite => vec![by(REPLY_NEXT_HOP, REPLY_TABLE)],
            Self::PolicyRouting => mesh
                .peers
                .iter()
                .map(|(number, peer)| by(peer.slice.router(), mark_of(*number)))
                .collect(),
        }
    }

    /// Returns the policy routing rules for those routes.
    pub(super) fn rules(self, mesh: &Mesh) -> Vec<Rule> {
        let rule = |family, mark, table| Rule {
            family,
            priority: REPLY_PRIORITY,
            mark: Some(mark),
            source: None,
            table,
        };
        let of = |family| match self {
            Self::MacRewrite => vec![rule(family, (ORIGIN, ORIGIN), REPLY_TABLE)],
            Self::PolicyRouting => mesh
                .peers
                .keys()
                .map(|number| mark_of(*number))
                .map(|mark| rule(family, (mark, u32::MAX), mark))
                .collect(),
        };
        let families =
            if mesh.has_ipv6() { vec![Family::V4, Family::V6] } else { vec![Family::V4] };
        families.into_iter().flat_map(of).collect()
    }
}
