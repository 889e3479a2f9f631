//! Errors of overlay networks and of tasks' attachments.

use crate::dns::{BindError, StartError};
use crate::task::vip::IpvsFault;
use weft_kernel::conntrack::ConntrackError;
use weft_kernel::netlink::{BadName, NetlinkError};
use weft_kernel::netns::NetnsError;
use weft_kernel::nft::NftError;
use weft_kernel::sysctl::SysctlError;

/// Error while connecting a network or a task. Every one is retried in the next round.
#[derive(Debug, thiserror::Error)]
pub enum NetworkError {
    /// A link could not be named.
    #[error("failed to name a link of {of}")]
    Name {
        /// Owner of the link.
        of: String,
        /// Reason why the name is invalid.
        #[source]
        cause: BadName,
    },
    /// A namespace could not be created, opened or deleted.
    #[error("failed to prepare the namespace of {of}")]
    Namespace {
        /// Owner of the namespace.
        of: String,
        /// The cause.
        #[source]
        cause: NetnsError,
    },
    /// A link, address or entry could not be set.
    #[error("failed to connect {of}")]
    Link {
        /// Network or task that was being connected.
        of: String,
        /// The cause.
        #[source]
        cause: Box<NetlinkError>,
    },
    /// A link got no carrier.
    #[error("the link of {of} has no carrier")]
    NoCarrier {
        /// Network or task that was being connected.
        of: String,
    },
    /// The packet rules could not be set.
    #[error("failed to set the packet rules of {of}")]
    Rules {
        /// Owner of the rules.
        of: String,
        /// The cause.
        #[source]
        cause: NftError,
    },
    /// Conntrack entries of removed backends could not be deleted.
    #[error("failed to move the flows of {of} to other backends")]
    Flows {
        /// Owner of the flows.
        of: String,
        /// The cause.
        #[source]
        cause: ConntrackError,
    },
    /// A sysctl could not be set.
    #[error("failed to configure the namespace of {of}")]
    Sysctl {
        /// Owner of the namespace.
        of: String,
        /// The cause.
        #[source]
        cause: SysctlError,
    },
    /// The resolver's sockets could not be created.
    #[error("failed to open the resolver of {of}")]
    ResolverSockets {
        /// Owner of the resolver.
        of: String,
        /// The cause.
        #[source]
        cause: BindError,
    },
    /// The resolver did not start.
    #[error("failed to start the resolver of {of}")]
    Resolver {
        /// Owner of the resolver.
        of: String,
        /// The cause.
        #[source]
        cause: StartError,
    },
    /// IPVS could not be configured for a task's virtual IPs.
    #[error("failed to balance the virtual addresses of {of}")]
    Balancer {
        /// Owner of the namespace.
        of: String,
        /// The cause.
        #[source]
        cause: Box<IpvsFault>,
    },
    /// A network the task attaches to cannot be encrypted now.
    #[error("network {network} is encrypted, and its tunnel does not work: {why}")]
    NoTunnel {
        /// Identifier of the network.
        network: weft_proto::NetworkId,
        /// The cause.
        why: String,
    },
    /// A network that the task attaches to is not set up.
    #[error("network {network} is not ready on this node")]
    NoOverlay {
        /// Identifier of the network.
        network: weft_proto::NetworkId,
    },
}
