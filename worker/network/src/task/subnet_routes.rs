//! Routes the other subnets of a network that has grown. They are on the same link as the task's
//! own, so its address stays, and so do its connections.

use crate::error::NetworkError;
use crate::node_networks::{TaskLink, TaskNet};
use weft_kernel::netlink::{Device, Netlink, NetlinkError, Route};
use weft_kernel::netns::Netns;

/// Adds the routes of a link that is up. Networks never lose a subnet, so none is ever stale.
pub(super) async fn add(eth: &Device, link: &TaskLink) -> Result<(), NetlinkError> {
    for subnet in &link.other_subnets {
        eth.netlink().replace_route(&Route::to(*subnet).by(eth).source(link.port.ip)).await?;
    }
    Ok(())
}

/// Adds new routes to the links that a running task has. This comes before its load balancing
/// rules: a packet for a backend without a route would take the default route.
pub(super) async fn add_to_running(netns: &Netns, net: &TaskNet) -> Result<(), NetworkError> {
    let failed =
        |cause| NetworkError::Link { of: format!("task {}", net.id), cause: Box::new(cause) };
    for link in net.links.iter().filter(|link| !link.other_subnets.is_empty()) {
        let inside = Netlink::open(netns).map_err(failed)?;
        let owner = inside.owner_of(link.port.ip).await.map_err(failed)?;
        // Any other link gets its routes when it is created or repaired.
        if let Some(eth) = owner.filter(|eth| eth.up && eth.mac == Some(link.port.mac)) {
            add(&inside.device(&eth.name).await.map_err(failed)?, link).await.map_err(failed)?;
        }
    }
    Ok(())
}
