//! Borrows the network namespace of a standalone container from its engine, and gives it back.

use super::vip;
use super::vip::Vips;
use crate::error::NetworkError;
use crate::netns_paths::NetnsPaths;
use crate::rules;
use std::fs;
use weft_kernel::netlink::Netlink;
use weft_kernel::netns::{Netns, NetnsError};
use weft_kernel::sysctl;
use weft_proto::TaskId;

/// Mounts a container's namespace where that of its attachment is expected.
///
/// # Errors
/// Fails if it cannot be mounted or set up.
pub fn borrow(paths: &NetnsPaths, task: TaskId, netns: &Netns) -> Result<(), NetworkError> {
    let of = || format!("attachment {task}");
    // Docker turns IPv6 off in containers whose own networks have none.
    let settings =
        [("lo/disable_ipv6", "0"), ("default/disable_ipv6", "0"), ("default/accept_ra", "0")];
    for (key, value) in settings.into_iter().filter(|_| sysctl::has_ipv6()) {
        sysctl::set(netns, &format!("net/ipv6/conf/{key}"), value)
            .map_err(|cause| NetworkError::Sysctl { of: of(), cause })?;
    }
    let path = paths.borrowed_marker(task);
    fs::write(&path, "")
        .map_err(|cause| NetnsError::PreparePath { path, cause })
        .and_then(|()| netns.mount_at(paths.task(task)))
        .map_err(|cause| NetworkError::Namespace { of: of(), cause })
}

/// Removes the rules and routes from a namespace if it is borrowed: the container may keep running,
/// and needs the resolver of its engine again. The links are deleted with their bridge ports.
///
/// # Errors
/// Fails if the kernel rejects the request.
pub async fn give_back(paths: &NetnsPaths, task: TaskId) -> Result<(), NetworkError> {
    let marker = paths.borrowed_marker(task);
    if !marker.exists() {
        return Ok(());
    }
    let of = || format!("attachment {task}");
    let netns = Netns::open(paths.task(task))
        .map_err(|cause| NetworkError::Namespace { of: of(), cause })?;
    rules::remove(&netns, vip::table())
        .await
        .map_err(|cause| NetworkError::Rules { of: of(), cause })?;
    let inside = Netlink::open(&netns)
        .map_err(|cause| NetworkError::Link { of: of(), cause: cause.into() })?;
    vip::sync_local_routes(&inside, &Vips::new(), &[])
        .await
        .map_err(|cause| NetworkError::Balancer { of: of(), cause: cause.into() })?;
    // A leftover marker has no effect once the namespace is unmounted.
    drop(fs::remove_file(marker));
    Ok(())
}
