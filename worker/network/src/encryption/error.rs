//! Defines the errors of the encrypted tunnel.

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use weft_kernel::netlink::{BadName, NetlinkError};
use weft_kernel::netns::NetnsError;
use weft_kernel::nft::NftError;
use weft_kernel::sysctl::SysctlError;
use weft_kernel::wireguard::WireguardError;
use weft_wireguard::control::ControlError;

/// Errors of the encrypted tunnel. The next round retries after each of them.
#[derive(Debug, thiserror::Error)]
pub enum EncryptionError {
    /// No WireGuard backend works on this node.
    #[error("this node cannot encrypt: {0}")]
    Unable(String),
    /// The network namespace cannot be created, opened or deleted.
    #[error("failed to prepare the namespace of the tunnel")]
    Namespace(#[source] NetnsError),
    /// The tunnel was used before it was opened.
    #[error("the namespace of the tunnel is not open")]
    Unprepared,
    /// A link, address or route cannot be configured.
    #[error("failed to set up the tunnel")]
    Link(#[source] Box<NetlinkError>),
    /// Another program uses the port.
    #[error("another program listens on {0}/udp")]
    Taken(SocketAddr),
    /// A link name is invalid.
    #[error("failed to name the tunnel")]
    Name(#[from] BadName),
    /// The packet filter cannot be configured.
    #[error("failed to set the packet filter of the tunnel")]
    Filter(#[source] NftError),
    /// The kernel's WireGuard refused the configuration.
    #[error("failed to configure the tunnel's keys in the kernel")]
    Kernel(#[from] WireguardError),
    /// The WireGuard process cannot be started.
    #[error("failed to start the tunnel's process in {}", dir.display())]
    Start {
        /// The directory of its files.
        dir: PathBuf,
        /// The underlying I/O error.
        #[source]
        source: io::Error,
    },
    /// The WireGuard process exited immediately.
    #[error("the tunnel's process exited: {0}")]
    Ended(String),
    /// The WireGuard process cannot be controlled.
    #[error(transparent)]
    Control(#[from] ControlError),
    /// A sysctl of the namespace cannot be set.
    #[error("failed to prepare the tunnel for relays")]
    Sysctl(#[from] SysctlError),
    /// The socket for probes cannot be opened.
    #[error("failed to probe the paths to other nodes")]
    Probes(#[source] io::Error),
    /// A background thread panicked or was cancelled.
    #[error("configuring the tunnel's process was interrupted")]
    Lost,
}

impl From<NetlinkError> for EncryptionError {
    fn from(cause: NetlinkError) -> Self {
        EncryptionError::Link(Box::new(cause))
    }
}
