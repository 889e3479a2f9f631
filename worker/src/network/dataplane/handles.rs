//! Keeps handles to the networks and task namespaces that exist, each with the configuration
//! applied last.

use crate::network::dns::Upstreams;
use crate::network::node_networks::{Overlay, TaskNet};
use crate::network::overlay::OverlayDevices;
use crate::network::task::Resolver;
use crate::network::{NetworkError, task};
use std::collections::BTreeMap;
use std::sync::Arc;
use weft_kernel::netns::Netns;
use weft_proto::object::VipBackend;
use weft_proto::{NetworkId, TaskId};

#[derive(Debug)]
pub(super) struct OverlayHandle {
    pub(super) joined: OverlayDevices,
    /// The configuration applied last; `None` after a partial failure, or when it may be stale.
    pub(super) applied: Option<Overlay>,
}

#[derive(Debug)]
pub(super) struct TaskNetHandle {
    pub(super) netns: Netns,
    pub(super) resolver: Option<Resolver>,
    /// The configuration applied last; `None` after a partial failure, or when it may be stale.
    pub(super) applied: Option<TaskNet>,
    /// True while removed backends are draining connections.
    pub(super) draining: bool,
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
        resolver.update(net, upstreams);
    }
    if held.draining || held.applied.as_ref() != Some(net) {
        let before = held.applied.take();
        held.draining = task::attach(&held.netns, before.as_ref(), net, overlays, backend).await?;
        // An earlier daemon may have left anything there.
        if before.is_none_or(|before| task::flows_may_be_stale(&before, net)) {
            task::drop_stale_flows(&held.netns, net, backend).await?;
        }
        held.applied = Some(net.clone());
    }
    if held.resolver.is_none() {
        held.resolver = Some(Resolver::start(&held.netns, net, upstreams)?);
    }
    Ok(())
}
