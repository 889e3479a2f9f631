//! Errors of the routing mesh.

use std::io;
use std::net::IpAddr;
use std::path::PathBuf;

use tokio::task::JoinError;
use weft_kernel::conntrack::ConntrackError;
use weft_kernel::netlink::{BadName, IfName, NetlinkError};
use weft_kernel::netns::NetnsError;
use weft_kernel::nft::NftError;
use weft_kernel::sysctl::SysctlError;

use super::mesh::NoMesh;

/// Error while opening the ingress.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum OpenError {
    /// The directory for namespaces cannot be created.
    #[error("failed to create the directory {} for network namespaces", path.display())]
    Directory {
        /// Path of the directory.
        path: PathBuf,
        /// The cause.
        #[source]
        cause: io::Error,
    },
    /// The host's namespace is not reachable.
    #[error("failed to open the host's network namespace")]
    Host {
        /// The cause.
        #[source]
        cause: NetnsError,
    },
    /// The host's links cannot be changed.
    #[error("failed to connect to the host's network")]
    Connect {
        /// The cause.
        #[source]
        cause: NetlinkError,
    },
}

/// Error that aborted a reconciliation of the mesh.
#[derive(Debug, thiserror::Error)]
pub(super) enum MeshError {
    #[error("there is no routing mesh on this node yet")]
    NoMesh(#[source] NoMesh),
    #[error("no interface of this host has the data address {0}")]
    NoUnderlay(IpAddr),
    #[error("interface {0} has no carrier")]
    NoCarrier(IfName),
    #[error("the ingress namespace cannot be used")]
    Namespace(#[source] NetnsError),
    #[error("cannot configure the mesh's interfaces")]
    Links(#[from] NetlinkError),
    #[error("invalid interface name in the mesh")]
    Name(#[from] BadName),
    #[error("cannot configure the mesh's sysctls")]
    Setting(#[from] SysctlError),
    #[error("cannot turn on forwarding")]
    Forwarding(#[source] std::io::Error),
    #[error("cannot delete the host's conntrack entries")]
    Flows(#[source] ConntrackError),
    #[error("the thread that deletes conntrack entries failed")]
    Lost(#[source] JoinError),
    #[error("cannot apply the rules in the host's namespace")]
    HostRules(#[source] NftError),
    #[error("cannot apply the rules in the ingress namespace")]
    NetnsRules(#[source] NftError),
}
