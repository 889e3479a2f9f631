//! Defines the interface between the data plane and the ingress: the routing mesh and the tasks'
//! outbound traffic.

use crate::drift::ManagedNetns;
use std::collections::BTreeMap;
use std::future::Future;
use std::net::IpAddr;
use std::time::Duration;
use weft_desired::Desired;
use weft_kernel::monitor::KernelObject;
use weft_kernel::netlink::Netlink;
use weft_kernel::netns::Netns;
use weft_proto::{NodeId, TaskId};

/// The network that carries the routing mesh's packets between nodes.
#[derive(Clone, Debug)]
pub enum MeshUnderlay {
    /// The underlay itself, in clear text.
    Direct,
    /// The encrypted tunnel, and nothing else.
    Tunnel(TunnelUnderlay),
}

/// The encrypted tunnel as an underlay of the routing mesh.
#[derive(Clone, Debug)]
pub struct TunnelUnderlay {
    /// The network namespace for the mesh's VXLAN device.
    pub netlink: Netlink,
    /// This node's tunnel address.
    pub local: IpAddr,
    /// Largest inner packet of the VXLAN in the tunnel, in bytes.
    pub mtu: u32,
    /// The tunnel addresses of all nodes.
    pub nodes: BTreeMap<NodeId, IpAddr>,
}

/// Manages the routing mesh and the tasks' outbound traffic. Level-triggered.
pub trait IngressPlane: Send {
    /// Connects these tasks to the outside, and publishes the ports of `desired`. Packets between
    /// nodes use only `underlay_kind`. Returns an error message for each task that failed.
    fn reconcile(
        &mut self,
        desired: &Desired,
        tasks: &BTreeMap<TaskId, Netns>,
        way: &MeshUnderlay,
    ) -> impl Future<Output = BTreeMap<TaskId, String>> + Send;

    /// Returns why the last round could not configure the routing mesh as a whole.
    fn failure(&self) -> Option<String> {
        None
    }

    /// Marks the configuration as stale: the next round compares it with the kernel.
    fn invalidate(&mut self) {}

    /// Returns the time until its next round, while it waits for something that nothing announces.
    fn poll_interval(&self) -> Option<Duration> {
        None
    }

    /// Returns false if an object is certainly not part of the configuration applied last.
    fn needs(&self, _netns: ManagedNetns, _object: &KernelObject) -> bool {
        true
    }

    /// Returns the network namespace of the routing mesh, if it exists.
    fn netns(&self) -> Option<Netns> {
        None
    }

    /// Removes all configuration.
    fn clear(&mut self) -> impl Future<Output = ()> + Send;
}

/// Disables the routing mesh and outbound traffic.
#[derive(Clone, Copy, Debug, Default)]
pub struct NoIngress;

impl IngressPlane for NoIngress {
    async fn reconcile(
        &mut self,
        _: &Desired,
        _: &BTreeMap<TaskId, Netns>,
        _: &MeshUnderlay,
    ) -> BTreeMap<TaskId, String> {
        BTreeMap::new()
    }

    async fn clear(&mut self) {}
}
