//! Errors of IPVS.

use std::io;

use nix::errno::Errno;

use super::{Change, ServiceKey};
use crate::netns::NetnsError;

/// Error of IPVS: one variant per operation.
#[derive(Debug, thiserror::Error)]
#[allow(missing_docs, reason = "the message of each variant says what it is and names its fields")]
pub enum IpvsError {
    #[error("cannot enter the namespace whose balancer is asked for")]
    Namespace(#[source] NetnsError),
    #[error("cannot open a generic netlink socket")]
    Open(#[source] io::Error),
    #[error("this kernel has no IPVS (module ip_vs): {0}")]
    Missing(#[source] Errno),
    #[error("cannot talk to IPVS")]
    Talk(#[source] io::Error),
    #[error("IPVS answered something that cannot be read: {0}")]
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
