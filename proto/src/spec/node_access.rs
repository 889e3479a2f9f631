//! Defines how a task asks for connections to the programs that run on nodes.

use crate::label::KnownLabel;
use crate::spec::ContainerOptions;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::net::{AddrParseError, IpAddr};
use std::str::FromStr;

/// Stands for the task's own node in an entry of `/etc/hosts`, as in Docker.
pub const HOST_GATEWAY: &str = "host-gateway";

/// Container label: `true` asks for access to all nodes, and `false` declines the cluster's setting.
pub const NODE_ACCESS_LABEL: &str = KnownLabel::NodeAccess.key();

/// The nodes on which a task reaches more than published ports and HTTP routes. Each includes the
/// ones before it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum NodeAccess {
    /// No node.
    #[default]
    None,
    /// The node that it runs on.
    Own,
    /// Every node.
    All,
}

impl NodeAccess {
    /// Whether it opens no node.
    pub fn is_none(&self) -> bool {
        *self == Self::None
    }
}

/// The address in an entry of `/etc/hosts`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub enum HostAddress {
    /// A fixed address.
    Ip(IpAddr),
    /// The node that the task runs on.
    Gateway,
}

impl FromStr for HostAddress {
    type Err = AddrParseError;

    /// Accepts an IPv6 address with or without brackets.
    fn from_str(text: &str) -> Result<Self, AddrParseError> {
        if text == HOST_GATEWAY {
            return Ok(Self::Gateway);
        }
        text.trim_matches(['[', ']']).parse().map(Self::Ip)
    }
}

impl fmt::Display for HostAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Ip(addr) => addr.fmt(f),
            Self::Gateway => f.write_str(HOST_GATEWAY),
        }
    }
}

impl From<HostAddress> for String {
    fn from(addr: HostAddress) -> String {
        addr.to_string()
    }
}

impl TryFrom<String> for HostAddress {
    type Error = AddrParseError;

    fn try_from(text: String) -> Result<Self, AddrParseError> {
        text.parse()
    }
}

impl ContainerOptions {
    /// The value of [`NODE_ACCESS_LABEL`], if it has a valid one.
    pub fn node_access_label(&self) -> Option<bool> {
        self.labels.get(NODE_ACCESS_LABEL)?.parse().ok()
    }

    /// Whether it declines the cluster's setting. An unreadable value may have been meant to.
    pub fn declines_node_access(&self) -> bool {
        self.labels.contains_key(NODE_ACCESS_LABEL) && self.node_access_label() != Some(true)
    }

    /// The access that these options ask for.
    pub fn requested_node_access(&self) -> NodeAccess {
        if self.node_access_label() == Some(true) {
            NodeAccess::All
        } else if self.extra_hosts.iter().any(|host| host.addr == HostAddress::Gateway) {
            NodeAccess::Own
        } else {
            NodeAccess::None
        }
    }
}
