//! Reads the traffic of the routing mesh between this node and others.

use std::path::Path;

use tracing::debug;
use weft_kernel::netlink::{Counters, IfName, Netlink};
use weft_kernel::netns::Netns;
use weft_proto::error_chain::error_chain;

use super::error::MeshError;
use super::names::{VXI, netns_path};

/// Returns the traffic of the mesh; `None` while there is no mesh, or where it cannot be read.
pub async fn traffic(run_dir: &Path) -> Option<Counters> {
    let path = netns_path(run_dir);
    if !Netns::exists(&path) {
        return None;
    }
    read(&path).await.unwrap_or_else(|error| {
        debug!(problem = error_chain(&error), "cannot read the mesh's traffic");
        None
    })
}

async fn read(path: &Path) -> Result<Option<Counters>, MeshError> {
    let inner = Netns::open(path).map_err(MeshError::Namespace)?;
    let device = Netlink::open(&inner)?.link(&IfName::new(VXI)?).await?;
    Ok(device.map(|device| device.counters))
}
