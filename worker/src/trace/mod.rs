//! Traces the path of a connection through this node's kernel, to diagnose why it fails (`weft
//! explain`).
//!
//! It queries the task's resolver, reads where the load balancer sends the connection, checks each
//! part of the path, and tests whether the target responds. It changes nothing; test connections
//! have the same origin as the real one, and only to tasks.

mod connect;
mod firewall;
mod port;
mod resolve;
mod targets;

use crate::agent::{NodeSnapshot, Tracer};
use async_trait::async_trait;
use futures::{StreamExt, stream};
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;
use targets::{Location, Target};
use tracing::warn;
use weft_kernel::netlink::{Netlink, NetlinkError};
use weft_kernel::netns::Netns;
use weft_proto::NodeId;
use weft_proto::error_chain::error_chain;
use weft_proto::object::VipBackend;
use weft_proto::trace::{
    ConnectionQuery, NameAnswer, NetworkPath, PathElement, PortQuery, PortTrace, Trace,
};
use weft_runtime::Runtime;
use weft_worker_network::overlay::PathEnd;
use weft_worker_network::task::vip::balancer_status;
use weft_worker_network::{NetnsPaths, encryption, overlay};

/// Maximum number of targets in one trace: enough to diagnose a larger service.
const TARGETS_MAX: usize = 64;
/// Number of targets tested concurrently.
const CONCURRENT_TARGETS: usize = 16;

/// Traces connections by reading this node's kernel.
#[derive(Clone, Debug)]
pub struct KernelTracer {
    /// The daemon's runtime directory, for sockets and namespaces.
    pub run_dir: PathBuf,
    /// The ID of this node.
    pub me: NodeId,
    /// The load balancer for service VIPs.
    pub vip_backend: VipBackend,
    /// Knows the ports that tasks listen on.
    pub runtime: Arc<dyn Runtime>,
}

#[async_trait]
impl Tracer for KernelTracer {
    async fn trace(&self, order: &ConnectionQuery, known: &NodeSnapshot) -> Trace {
        let mut trace = Trace {
            applied: known.applied,
            namespace: false,
            answer: NameAnswer::Failed("the task has no network on this node".to_owned()),
            balancers: Vec::new(),
            ways: Vec::new(),
        };
        let paths = NetnsPaths::below(&self.run_dir);
        let Ok(netns) = Netns::open(paths.task(order.task)) else {
            return trace;
        };
        trace.namespace = true;
        trace.answer = match order.name.parse::<IpAddr>() {
            Ok(addr) => NameAnswer::Found(vec![addr]),
            Err(_) => resolve::resolve(&netns, &order.name).await,
        };
        let NameAnswer::Found(addrs) = &trace.answer else {
            return trace;
        };
        let mut balanced = BTreeSet::new();
        for addr in targets::virtual_addresses(&known.desired, order.task, addrs) {
            match balancer_status(&netns, self.vip_backend, addr).await {
                Ok(found) => {
                    balanced.extend(found.to.iter().copied());
                    trace.balancers.push(found);
                }
                Err(error) => {
                    warn!(%addr, error = error_chain(&error), "cannot read the backends of a virtual IP")
                }
            }
        }
        let targets = targets::targets(&known.desired, self.me, order.task, addrs, &balanced);
        let peers = self.peers(targets.iter().map(|target| &target.location)).await;
        let task_links = TaskLinks::read(&netns).await;
        let ways = targets.into_iter().take(TARGETS_MAX).map(|target| {
            let (paths, netns, task_links, peers) = (&paths, &netns, &task_links, &peers);
            async move {
                let (missing, mtu) =
                    missing_elements(paths, task_links, peers, order, &target).await;
                let reached = connect::test_connection(netns, target.to, order.port).await;
                NetworkPath {
                    to: target.to,
                    mtu,
                    lacks: missing,
                    full_size_passes: connect::test_full_size(
                        netns,
                        target.to,
                        target.location,
                        reached,
                        mtu,
                    )
                    .await,
                    reached,
                    tunnel: target.location.tunnel(&known.keys),
                }
            }
        });
        trace.ways = stream::iter(ways).buffered(CONCURRENT_TARGETS).collect().await;
        trace
    }

    async fn trace_port(&self, order: &PortQuery, known: &NodeSnapshot) -> PortTrace {
        self.trace_published_port(order, known).await
    }
}

impl KernelTracer {
    /// Lists the peers of the encrypted tunnel, if any target is behind it.
    async fn peers(&self, mut locations: impl Iterator<Item = &Location>) -> BTreeSet<IpAddr> {
        if !locations.any(Location::is_encrypted) {
            return BTreeSet::new();
        }
        encryption::peers(&self.run_dir).await.unwrap_or_else(|error| {
            warn!(error = error_chain(&error), "cannot read the tunnel peers");
            BTreeSet::new()
        })
    }
}

/// The addresses of the task's links that are up, with their MTU.
#[derive(Debug, Default)]
struct TaskLinks(Vec<(IpAddr, u32)>);

impl TaskLinks {
    async fn read(netns: &Netns) -> TaskLinks {
        let read = async {
            let netlink = Netlink::open(netns)?;
            let links = netlink.links().await?;
            let addresses = netlink.addresses().await?;
            let up = addresses.iter().filter_map(|found| {
                let link = links.iter().find(|link| link.index == found.link)?;
                link.up.then_some((found.net.addr(), link.mtu))
            });
            Ok::<_, NetlinkError>(TaskLinks(up.collect()))
        };
        read.await.unwrap_or_else(|error| {
            warn!(error = error_chain(&error), "cannot read a task's links");
            TaskLinks::default()
        })
    }
}

/// Lists the missing parts of the path to a target, and returns the path's MTU.
async fn missing_elements(
    paths: &NetnsPaths,
    task_links: &TaskLinks,
    peers: &BTreeSet<IpAddr>,
    order: &ConnectionQuery,
    target: &Target,
) -> (Vec<PathElement>, u32) {
    let TaskLinks(links) = task_links;
    let own = links.iter().find(|(addr, _)| *addr == target.from);
    let mut missing = Vec::new();
    if own.is_none() {
        missing.push(PathElement::TaskLink);
    }
    let end = match target.location {
        Location::Local(task) => PathEnd::Local(task),
        Location::Direct(node) | Location::Tunnel(_, node) => {
            PathEnd::Remote(target.to, target.mac, node)
        }
    };
    match overlay::missing_path_elements(paths, target.network, order.task, end).await {
        Ok(found) => missing.extend(found),
        Err(error) => warn!(error = error_chain(&error), "cannot read a network"),
    }
    if let Location::Tunnel(_, node) = target.location
        && !peers.contains(&node)
    {
        missing.push(PathElement::TunnelPeer);
    }
    (missing, own.map_or(0, |(_, mtu)| *mtu))
}
