//! Keeps handles to the networks and task namespaces that exist, each with the configuration
//! applied last.

use crate::dns::Upstreams;
use crate::error::NetworkError;
use crate::ipv6_relay::RelayError;
use crate::node_networks::{NodeNetworks, Overlay, TaskNet};
use crate::overlay::OverlayDevices;
use crate::rules::TableSync;
use crate::task::Resolver;
use crate::task::gateway::Gateway;
use crate::task::vip::{Balancer, update_balancers};
use crate::{overlay, task};
use std::collections::BTreeMap;
use std::sync::Arc;
use weft_desired::Desired;
use weft_kernel::netns::Netns;
use weft_proto::object::VipBackend;
use weft_proto::{NetworkId, TaskId};

#[derive(Debug)]
pub(super) struct OverlayHandle {
    pub(super) joined: OverlayDevices,
    /// The configuration applied last; `None` after a partial failure, or when it may be stale.
    pub(super) applied: Option<Overlay>,
    /// True if the network may also have ports of tasks that no manager had sent.
    pub(super) has_unknown: bool,
    guard: TableSync,
}

impl OverlayHandle {
    pub(super) fn new(joined: OverlayDevices, applied: Option<Overlay>, has_unknown: bool) -> Self {
        Self { joined, applied, has_unknown, guard: TableSync::default() }
    }

    /// Applies what differs from the last configuration. Returns false if the network has to be
    /// read instead, which also reports an error that persists.
    pub(super) async fn update(&mut self, wanted: &Overlay) -> bool {
        let Some(applied) = self.applied.take().filter(|_| !self.has_unknown) else {
            return false;
        };
        let updated = overlay::update(&self.joined, &mut self.guard, &applied, wanted).await;
        self.applied = updated.unwrap_or(false).then(|| wanted.clone());
        self.applied.is_some()
    }

    /// Returns the configuration applied last, if the network has nothing else.
    pub(super) fn exactly(&self) -> Option<&Overlay> {
        self.applied.as_ref().filter(|_| !self.has_unknown)
    }
}

#[derive(Debug)]
pub(super) struct TaskNetHandle {
    pub(super) netns: Netns,
    pub(super) gateway: Option<Gateway>,
    pub(super) resolver: Option<Resolver>,
    /// The configuration applied last; `None` after a partial failure, or when it may be stale.
    pub(super) applied: Option<TaskNet>,
    pub(super) balancer: Balancer,
}

impl TaskNetHandle {
    pub(super) fn new(netns: Netns, gateway: Option<Gateway>, backend: VipBackend) -> Self {
        let balancer = Balancer::new(netns.clone(), backend);
        Self { netns, gateway, resolver: None, applied: None, balancer }
    }

    /// Returns true if nothing but services can differ from `net`. They change with each task that
    /// starts or stops anywhere on its networks.
    fn is_attached(&self, net: &TaskNet) -> bool {
        let is_alike = |it: &TaskNet| it.links == net.links && it.gateway == net.gateway;
        self.balancer.is_synced() && self.applied.as_ref().is_some_and(is_alike)
    }

    /// Returns the namespace that gets the task's link to the routing mesh.
    pub(super) fn mesh_netns(&self) -> &Netns {
        self.gateway.as_ref().map_or(&self.netns, Gateway::netns)
    }

    /// Has its gateway serve the IPv6 clients of the task's ports.
    pub(super) fn relay_ports(&mut self, desired: &Desired) -> Result<(), RelayError> {
        if let (Some(gateway), Some(net)) = (&mut self.gateway, &self.applied)
            && let (Some(plan), Some(task)) = (&net.gateway, desired.tasks.get(&net.id))
        {
            gateway.relay(plan, &desired.targets(task))?;
        }
        Ok(())
    }
}

/// Applies the changes of virtual IPs to all tasks together. Must precede [`attach`].
pub(super) async fn update_vips(
    tasks: &mut BTreeMap<TaskId, TaskNetHandle>,
    wanted: &NodeNetworks,
) {
    let mut balancers = Vec::new();
    for (id, held) in tasks {
        if let Some(Ok(net)) = wanted.tasks.get(id) {
            balancers.push((&mut held.balancer, net));
        }
    }
    update_balancers(balancers).await;
}

/// Applies the desired configuration to one task's network namespace.
pub(super) async fn attach(
    held: &mut TaskNetHandle,
    net: &TaskNet,
    overlays: &BTreeMap<NetworkId, OverlayDevices>,
    upstreams: &Arc<Upstreams>,
    backend: VipBackend,
) -> (TaskId, Result<(), NetworkError>) {
    (net.id, apply(held, net, overlays, upstreams, backend).await)
}

async fn apply(
    held: &mut TaskNetHandle,
    net: &TaskNet,
    overlays: &BTreeMap<NetworkId, OverlayDevices>,
    upstreams: &Arc<Upstreams>,
    backend: VipBackend,
) -> Result<(), NetworkError> {
    if let Some(resolver) = &mut held.resolver {
        resolver.update(net);
    }
    if !held.is_attached(net) {
        held.applied = None;
        // Boxed, because most calls do not get here, and the future is large.
        let (netns, gateway) = (&held.netns, held.gateway.as_ref());
        Box::pin(task::attach(netns, gateway, &mut held.balancer, net, overlays, backend)).await?;
    }
    held.applied = Some(net.clone());
    if held.resolver.is_none() {
        held.resolver = Some(Resolver::start(&held.netns, net, upstreams)?);
    }
    Ok(())
}
