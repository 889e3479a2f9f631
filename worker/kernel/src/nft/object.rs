//! Defines tables, chains, sets, maps and their elements.

use super::field::Field;
use super::value::Value;
use std::fmt;

/// Address family of a table: the packets that it sees.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Family {
    /// IPv4 and IPv6 together.
    Inet,
    /// IPv4.
    Ip,
    /// Frames at one device.
    Netdev,
    /// Frames crossing a bridge.
    Bridge,
    /// IPv6.
    Ip6,
}

impl Family {
    /// Returns the kernel's number for the family.
    pub(super) fn number(self) -> u8 {
        match self {
            Self::Inet => 1,
            Self::Ip => 2,
            Self::Netdev => 5,
            Self::Bridge => 7,
            Self::Ip6 => 10,
        }
    }

    /// Returns the family with this number; `None` for families that we never use (ARP).
    pub(super) fn from_number(number: u8) -> Option<Self> {
        [Self::Inet, Self::Ip, Self::Netdev, Self::Bridge, Self::Ip6]
            .into_iter()
            .find(|family| family.number() == number)
    }
}

impl fmt::Display for Family {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Inet => "inet",
            Self::Ip => "ip",
            Self::Netdev => "netdev",
            Self::Bridge => "bridge",
            Self::Ip6 => "ip6",
        })
    }
}

/// A table's full name; everything else lives inside one.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Table {
    /// Packets that it sees.
    pub family: Family,
    /// Unique within the family and namespace.
    pub name: String,
}

impl Table {
    /// Identifies a table without creating it.
    pub fn new(family: Family, name: impl Into<String>) -> Self {
        Self { family, name: name.into() }
    }
}

impl fmt::Display for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.family, self.name)
    }
}

/// Type of a base chain.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ChainType {
    /// Filters packets.
    Filter,
    /// Rewrites addresses; sees only the first packet of a connection.
    Nat,
    /// Filters locally generated packets and routes them again if their mark changed.
    Route,
}

/// Hook of a base chain.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Hook {
    /// Before routing.
    Prerouting,
    /// To this host.
    Input,
    /// Through this host.
    Forward,
    /// From this host.
    Output,
    /// After routing.
    Postrouting,
    /// Packets entering the named device (family netdev). For missing devices, see
    /// [`Egress`](Self::Egress).
    Ingress(String),
    /// Packets leaving the named device (family netdev; Linux 5.16 and later).
    ///
    /// Older kernels reject a missing device, and remove the chain together with its device; newer
    /// ones (seen with 6.18) keep the chain and attach it whenever the device appears.
    Egress(String),
}

/// Policy of a base chain for packets without a verdict.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Policy {
    /// Accept the packet.
    Accept,
    /// Drop the packet.
    Drop,
}

/// Hook, type, priority and policy of a base chain.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct HookSpec {
    /// Type of the chain.
    pub chain_type: ChainType,
    /// Hook that calls it.
    pub hook: Hook,
    /// Lower runs earlier: -300 is before conntrack, -100 is DNAT, 100 is SNAT.
    pub priority: i32,
    /// Policy for packets without a verdict.
    pub policy: Policy,
}

/// A chain of rules.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Chain {
    /// Unique within the table.
    pub name: String,
    /// `None`: reached only by jump or goto.
    pub hook_spec: Option<HookSpec>,
}

impl Chain {
    /// Creates a regular chain, the target of a jump or goto.
    pub fn regular(name: impl Into<String>) -> Self {
        Self { name: name.into(), hook_spec: None }
    }

    /// Creates a base chain with policy accept.
    pub fn base(name: impl Into<String>, chain_type: ChainType, hook: Hook, priority: i32) -> Self {
        let hook_spec = HookSpec { chain_type, hook, priority, policy: Policy::Accept };
        Self { name: name.into(), hook_spec: Some(hook_spec) }
    }

    /// Sets the policy to drop. Has no effect on a regular chain, which has no policy.
    #[must_use]
    pub fn dropping(mut self) -> Self {
        if let Some(hook_spec) = &mut self.hook_spec {
            hook_spec.policy = Policy::Drop;
        }
        self
    }
}

/// A named set, or a map when it has a value.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Set {
    /// Unique within the table, also among maps.
    pub name: String,
    /// Parts of the key.
    pub key: Vec<Field>,
    /// Parts of a map's value.
    pub value: Option<Vec<Field>>,
}

impl Set {
    /// A set of keys.
    pub fn new(name: impl Into<String>, key: impl Into<Vec<Field>>) -> Self {
        Self { name: name.into(), key: key.into(), value: None }
    }

    /// A map from keys to data.
    pub fn map(
        name: impl Into<String>,
        key: impl Into<Vec<Field>>,
        value: impl Into<Vec<Field>>,
    ) -> Self {
        Self { name: name.into(), key: key.into(), value: Some(value.into()) }
    }
}

/// One element of a set or map.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Element {
    /// One value per part of the key.
    pub key: Vec<Value>,
    /// One value per part of the data; empty in a set, and when only the key matters (removal).
    pub value: Vec<Value>,
}

impl Element {
    /// An element of a set, or a map's element by its key alone.
    pub fn key(key: impl Into<Vec<Value>>) -> Self {
        Self { key: key.into(), value: Vec::new() }
    }

    /// An element of a map.
    pub fn pair(key: impl Into<Vec<Value>>, value: impl Into<Vec<Value>>) -> Self {
        Self { key: key.into(), value: value.into() }
    }
}
