//! Describes links as observed.

use std::fmt;
use std::net::IpAddr;

use super::{Alias, IfName, Mac, PortFlags, Vni};

/// Index of a link in its namespace. It is valid only while the link exists, although the kernel
/// does not reuse it soon.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct LinkIndex(pub u32);

impl fmt::Display for LinkIndex {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// Type of a link, with the options that are fixed at its creation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LinkKind {
    /// A device with no kind: hardware, or `lo`.
    Plain,
    /// One end of a pair.
    Veth,
    /// A software switch.
    Bridge {
        /// True if it snoops multicast groups. Ours do not: their groups are never flooded.
        mcast_snooping: bool,
    },
    /// A VXLAN endpoint.
    Vxlan(VxlanState),
    /// A kernel WireGuard device.
    Wireguard,
    /// A TUN or TAP device.
    Tun,
    /// Any other kind, with the kernel's name for it.
    Other(String),
}

impl fmt::Display for LinkKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Plain => "plain device",
            Self::Veth => "veth",
            Self::Bridge { .. } => "bridge",
            Self::Vxlan(_) => "vxlan",
            Self::Wireguard => "wireguard",
            Self::Tun => "tun",
            Self::Other(kind) => kind,
        })
    }
}

/// The options of an existing VXLAN device.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct VxlanState {
    /// The network identifier.
    pub vni: Vni,
    /// The address outer packets are sent from, if one was given.
    pub local: Option<IpAddr>,
    /// UDP port at both ends.
    pub port: u16,
    /// True if it learns peers from traffic.
    pub learning: bool,
}

/// Operational state (RFC 2863), reduced to what matters here.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OperState {
    /// Ready to carry traffic.
    Up,
    /// Not reported by the driver. Most virtual devices are in this state when up.
    Unknown,
    /// The lower layer is down, e.g. on a veth whose peer is down.
    LowerDown,
    /// Not ready for another reason.
    Down,
}

/// Traffic counters since the link was created.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counters {
    /// Frames received.
    pub rx_packets: u64,
    /// Frames sent.
    pub tx_packets: u64,
    /// Bytes received.
    pub rx_bytes: u64,
    /// Bytes sent.
    pub tx_bytes: u64,
    /// Incoming frames dropped.
    pub rx_dropped: u64,
    /// Outgoing frames dropped.
    pub tx_dropped: u64,
    /// Damaged frames received.
    pub rx_errors: u64,
    /// Frames that could not be sent.
    pub tx_errors: u64,
}

/// A link as observed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Link {
    /// Interface index in its namespace.
    pub index: LinkIndex,
    /// Interface name.
    pub name: IfName,
    /// Type of the link.
    pub kind: LinkKind,
    /// Largest packet in bytes, without the Ethernet header.
    pub mtu: u32,
    /// Ethernet address; absent on devices without one.
    pub mac: Option<Mac>,
    /// The raw alias, whether or not we set it.
    pub alias: Option<String>,
    /// True if it is set up administratively.
    pub up: bool,
    /// Operational state.
    pub oper: OperState,
    /// The bridge it is a port of.
    pub master: Option<LinkIndex>,
    /// The lower link or veth peer; in another namespace if `peer_netns` is set.
    pub peer: Option<LinkIndex>,
    /// Local ID (nsid) of the namespace of the peer, or of a VXLAN device's socket.
    pub peer_netns: Option<i32>,
    /// True if the kernel adds automatic IPv6 addresses; `None` without IPv6.
    pub generates_addresses: Option<bool>,
    /// Port flags, if it is a port of a bridge.
    pub port: Option<PortFlags>,
    /// Traffic counters.
    pub counters: Counters,
}

impl Link {
    /// Returns the alias without its prefix `weft:`; `None` if the link is not ours.
    #[must_use]
    pub fn purpose(&self) -> Option<&str> {
        self.alias.as_deref()?.strip_prefix(Alias::PREFIX)
    }
}
