//! Errors of IPVS.

use std::io;

use nix::errno::Errno;

use super::{Change, ServiceKey};
use crate::netns::NetnsError;

/// Error of IPVS: one variant per operation.
#[derive(Debug, thiserror::Error)]
#[allow(missing_docs, reason = "each variant is described by its error message")]
pub enum IpvsError {
    #[error("cannot enter the network namespace to configure IPVS")]
    Namespace(#[source] NetnsError),
    #[error("cannot open a generic netlink socket")]
    Open(#[source] io::Error),
    #[error("this kernel has no IPVS (module ip_vs): {0}")]
    Missing(#[source] Errno),
    #[error("cannot communicate with IPVS")]
    Io(#[source] io::Error),
    #[error("invalid response from IPVS: {0}")]
    Shape(&'static str),
    #[error("IPVS refused to list {what}")]
    List {
        what: String,
        #[source]
        source: Errno,
    },
    #[error("IPVS refused to {change}")]
    Refused {
        change: Change,
        #[source]
        source: Errno,
    },
}

impl IpvsError {
    /// Error while listing the backends of a service.
    pub(super) fn backends(of: ServiceKey, source: Errno) -> Self {
        let what = format!("the backends of service {of}");
        Self::List { what, source }
    }
}
