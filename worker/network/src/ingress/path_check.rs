//! Checks the path from this node to a task through the routing mesh, as the kernel has it now, and
//! reports missing parts.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr};
use std::path::Path;

use ipnet::IpNet;
use tracing::warn;
use weft_kernel::netlink::{FdbVia, IfName, Link, Netlink, OperState, RouteFilter};
use weft_kernel::netns::Netns;
use weft_proto::addr::IngressSlice;
use weft_proto::error_chain::error_chain;
use weft_proto::trace::PathElement;
use weft_proto::{NodeId, TaskId};

use crate::rules::installed;
use weft_desired::Desired;

use super::error::MeshError;
use super::mesh::Mesh;
use super::names::{HOST0, VXI, netns_path, node_mac, port_alias};
use super::netns_rules;
use super::reply_routing::ReplyRouting;

/// Far end of the path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PathEnd {
    /// Task on this node.
    Local(TaskId),
    /// Another node, which receives VXLAN packets at this address.
    Remote(IpAddr),
}

/// Result of a path check.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MeshPath {
    /// Missing parts, in the order in which packets need them.
    pub missing: Vec<PathElement>,
    /// Largest packet in bytes; 0 without a path.
    pub mtu: u32,
}

/// Checks the path from this node to a task's address in the mesh. Parts that cannot be read are
/// not reported as missing.
pub async fn check_path(
    run_dir: &Path,
    desired: &Desired,
    me: NodeId,
    to: Ipv4Addr,
    end: PathEnd,
) -> MeshPath {
    let nothing = MeshPath { missing: vec![PathElement::MeshLink], mtu: 0 };
    let Ok((mesh, _)) = Mesh::of(desired, me, &[], &BTreeSet::new()) else {
        return nothing;
    };
    let Ok(inner) = Netns::open(netns_path(run_dir)) else {
        return nothing;
    };
    check(&inner, &mesh, to, end).await.unwrap_or_else(|error| {
        warn!(problem = error_chain(&error), "cannot read the routing mesh");
        MeshPath::default()
    })
}

async fn check(
    inner: &Netns,
    mesh: &Mesh,
    to: Ipv4Addr,
    end: PathEnd,
) -> Result<MeshPath, MeshError> {
    let netlink = Netlink::open(inner)?;
    let links = netlink.links().await?;
    let called = |name: &str| links.iter().find(|link| link.name.as_str() == name);
    // A veth pair is only operational if both its ends are up.
    let works = |link: &&Link| link.oper == OperState::Up;
    let host0 = called(HOST0).filter(works);
    let mut missing = Vec::new();
    if host0.is_none() {
        missing.push(PathElement::MeshLink);
    }
    let rules = installed(inner, netns_rules::rules(mesh)).await;
    if rules.map_err(MeshError::NetnsRules)?.is_none() || !replies_return(&netlink, mesh).await? {
        missing.push(PathElement::MeshRules);
    }
    let net = match end {
        PathEnd::Local(task) => {
            let alias = port_alias(task)?;
            let port = links.iter().find(|link| link.alias.as_deref() == Some(alias.as_str()));
            if port.filter(works).is_none() {
                missing.push(PathElement::MeshPort);
            }
            Some(IpNet::from(IpAddr::V4(to)))
        }
        PathEnd::Remote(_) if !called(VXI).is_some_and(|link| link.up) => {
            missing.push(PathElement::Vxlan);
            None
        }
        PathEnd::Remote(node) => {
            missing.extend(missing_entries(&netlink, mesh, to, node).await?);
            mesh.peer_with(to).map(|_| IpNet::V4(IngressSlice::around(to).net()))
        }
    };
    let routes = netlink.routes(&RouteFilter::default()).await?;
    // Without the link there is no route either: report only the link.
    if let Some(net) = net
        && !routes.iter().any(|route| route.destination == net)
        && !missing.contains(&PathElement::MeshPort)
    {
        missing.push(PathElement::Route);
    }
    Ok(MeshPath { missing, mtu: host0.map_or(0, |link| link.mtu) })
}

/// Returns true if either method of routing replies is installed.
async fn replies_return(netlink: &Netlink, mesh: &Mesh) -> Result<bool, MeshError> {
    let readdressed = installed(netlink.netns(), netns_rules::reply_rules(mesh)).await;
    if readdressed.map_err(MeshError::NetnsRules)?.is_some() {
        return Ok(true);
    }
    let found = netlink.rules().await?;
    let wanted = ReplyRouting::PolicyRouting.rules(mesh);
    Ok(wanted.iter().all(|rule| found.contains(rule)))
}

/// Returns the missing neighbour and forwarding entries of the node that has an address.
async fn missing_entries(
    netlink: &Netlink,
    mesh: &Mesh,
    to: Ipv4Addr,
    node: IpAddr,
) -> Result<Vec<PathElement>, MeshError> {
    let Some((number, peer)) = mesh.peer_with(to) else {
        return Ok(vec![PathElement::Neighbour, PathElement::Forwarding]);
    };
    let vxi = netlink.device(&IfName::new(VXI)?).await?;
    let (mac, router) = (node_mac(*number), IpAddr::V4(peer.slice.router()));
    let mut neighbours = vxi.neighbours().await?.into_iter();
    let mut forwarding = vxi.fdb().await?.into_iter();
    let mut missing = Vec::new();
    if !neighbours.any(|known| known.ip == router && known.mac == Some(mac)) {
        missing.push(PathElement::Neighbour);
    }
    if !forwarding.any(|entry| entry.mac == mac && entry.via == FdbVia::Tunnel(node)) {
        missing.push(PathElement::Forwarding);
    }
    Ok(missing)
}
