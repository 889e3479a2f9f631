//! Defines the public DNS names whose addresses follow the nodes.

use crate::id::{CommandId, NodeId};
use crate::named_enum::named_enum;
use crate::time::Timestamp;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::IpAddr;
use std::str::FromStr;

/// Maximum length of a name: DNS allows 253 characters, and that of its owner mark is longer.
const MAX_NAME: usize = 230;
/// Maximum length of a label (RFC 1035, 2.3.4).
const MAX_LABEL: usize = 63;

/// The names that a cluster manages.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PublicDns {
    /// The names.
    pub names: BTreeMap<PublicName, ManagedName>,
    /// The nodes that cannot serve, or recently could not.
    pub absences: BTreeMap<NodeId, NodeAbsence>,
    /// The last recovery. It owns the names in place of the cluster's ID, which a copy shares.
    pub recovery: Option<CommandId>,
}

/// A host name or a wildcard, in lowercase and without the final dot.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct PublicName(String);

impl PublicName {
    /// Returns its text.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl FromStr for PublicName {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let name = text.strip_suffix('.').unwrap_or(text).to_ascii_lowercase();
        let host = name.strip_prefix("*.").unwrap_or(&name);
        let is_label = |label: &str| {
            (1..=MAX_LABEL).contains(&label.len())
                && label.trim_matches('-') == label
                && label.chars().all(|c| c.is_ascii_alphanumeric() || c == '-')
        };
        let is_valid = name.len() <= MAX_NAME
            && host.contains('.')
            && host.split('.').all(is_label)
            && host.parse::<IpAddr>().is_err();
        is_valid
            .then_some(Self(name))
            .ok_or("expected a host name in ASCII, as in example.com or *.example.com")
    }
}

impl fmt::Display for PublicName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.0)
    }
}

/// What a name should list, and what is known about its records.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ManagedName {
    /// TTL of its records in seconds.
    pub ttl: u32,
    /// When it was last added or resumed.
    pub claimed_at: Timestamp,
    /// Why nothing is written.
    pub pause: Option<DnsPause>,
    /// The addresses that it should list. They are stored before they are written.
    pub wanted: BTreeSet<IpAddr>,
    /// The addresses that any of the zone's servers had when they were last asked.
    pub served: BTreeSet<IpAddr>,
    /// Former addresses, and until when caches may have them; `None` while a server may.
    pub leaving: BTreeMap<IpAddr, Option<Timestamp>>,
    /// Until when caches may have records that had a longer TTL.
    pub former_ttl_ends: Timestamp,
    /// Since when the servers are not known to have exactly the wanted addresses.
    pub differs_since: Option<Timestamp>,
    /// Why the last attempt to read or write its records failed.
    pub failure: Option<DnsFailure>,
}

named_enum! {
    /// Why a cluster leaves a name alone until it is resumed.
    DnsPause {
        /// The cluster was recovered, and may be a rehearsal.
        Recovered = "recovered",
        /// Another cluster has put its mark on the name.
        OtherOwner = "other-owner",
    }
}

/// A failed attempt to read or write records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DnsFailure {
    /// The error, without credentials.
    pub error: String,
    /// The provider has refused the credentials, so waiting does not help.
    pub refused: bool,
}

/// Remembers that a node could not serve, so that one which flaps stays out of the names.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct NodeAbsence {
    /// How often it has failed in quick succession.
    pub failures: u32,
    /// The leader cannot connect to its public address.
    pub port_closed: bool,
    /// Since when it can serve again.
    pub healthy_since: Option<Timestamp>,
}

named_enum! {
    /// Why names leave a node out.
    Omission {
        /// It serves no published ports, or not the cluster's routes.
        NoIngress = "no-ingress",
        /// It has no public address.
        NoAddress = "no-address",
        /// It is drained.
        Drained = "drained",
        /// It is not ready.
        Down = "down",
        /// It reaches no other node.
        Isolated = "isolated",
        /// The leader cannot connect to its public address.
        PortClosed = "port-closed",
        /// It has not been healthy for long enough.
        Returning = "returning",
        /// Enough other nodes are listed.
        Spare = "spare",
    }
}
