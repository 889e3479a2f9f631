//! Puts hosts behind routers with NAT, and injects the faults of routers.

use std::net::Ipv4Addr;

use ipnet::Ipv4Net;

use crate::error::RigError;
use crate::host::Host;
use crate::rig::{BRIDGE, HOST_LINK, Rig};

/// Prefix length of the networks on both sides of a router.
const BITS: u8 = 24;

/// How a router translates addresses. None has hairpin NAT: its hosts cannot reach each other at
/// its outer addresses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Nat {
    /// A cloud: a host has the public address that [`Router::map`] gives it, with all ports open.
    OneToOne,
    /// Keeps source ports if they are free, and drops packets that nobody asked for.
    KeepsPorts,
    /// Keeps source ports, but takes such packets as its own, which occupies their port.
    AcceptsForItself,
    /// Chooses a random source port for each destination.
    RandomPorts,
}

impl Nat {
    fn rules(self) -> String {
        let (unasked, translation) = match self {
            Nat::OneToOne => ("drop", "snat to ip saddr map @outer"),
            Nat::KeepsPorts => ("drop", "masquerade"),
            Nat::AcceptsForItself => ("accept", "masquerade"),
            Nat::RandomPorts => ("drop", "masquerade fully-random"),
        };
        format!(
            "table ip router {{
                map outer {{ type ipv4_addr : ipv4_addr; }}
                map inner {{ type ipv4_addr : ipv4_addr; }}
                chain arriving {{
                    type nat hook prerouting priority -100;
                    iifname {HOST_LINK} dnat to ip daddr map @inner
                }}
                chain leaving {{
                    type nat hook postrouting priority 100;
                    oifname {HOST_LINK} {translation}
                }}
                chain own {{
                    type filter hook input priority 0; policy {unasked};
                    ct state established,related accept
                }}
                chain passing {{
                    type filter hook forward priority 0; policy drop;
                    iifname {BRIDGE} accept
                    ct state established,related accept
                    ct status dnat accept
                }}
                chain blocked {{ type filter hook forward priority -1; }}
            }}"
        )
    }
}

/// A host that connects a private network to the rig's, or to another router's.
#[derive(Debug)]
pub struct Router {
    host: Host,
    outer_addr: Ipv4Addr,
    inner_addr: Ipv4Addr,
    gateway: Ipv4Addr,
}

impl Rig {
    /// Creates a router that has `inner_addr` in a /24 of its own, which other routers may use too.
    /// `behind` is as in [`Rig::routed_host`], which also adds hosts to that network.
    ///
    /// # Errors
    /// As [`Rig::routed_host`].
    pub fn router(
        &self,
        name: &str,
        nat: Nat,
        inner_addr: Ipv4Addr,
        behind: Option<(&Router, u8)>,
    ) -> Result<Router, RigError> {
        let host = self.routed_host(name, None, behind)?;
        let gateway = self.gateway(behind.map(|(router, _)| router));
        let router = Router { outer_addr: host.addr(), host, inner_addr, gateway };
        // Otherwise it takes the lowest MAC address of its ports, which changes as hosts are added.
        router.run(&format!("ip link add {BRIDGE} address 02:01:00:00:00:01 up type bridge"))?;
        router.run(&format!("ip address add {inner_addr}/{BITS} dev {BRIDGE}"))?;
        router.run("sysctl -qw net.ipv4.ip_forward=1")?;
        router.host.sh_ok(&["nft", &nat.rules()])?;
        Ok(router)
    }
}

impl Router {
    /// The router as a host, from which its private network can be reached.
    pub fn host(&self) -> &Host {
        &self.host
    }

    /// Its current address on the outside.
    pub fn outer_addr(&self) -> Ipv4Addr {
        self.outer_addr
    }

    /// Its address on its private network.
    pub fn inner_addr(&self) -> Ipv4Addr {
        self.inner_addr
    }

    pub(crate) fn subnet(&self) -> Ipv4Net {
        Ipv4Net::new_assert(self.inner_addr, BITS).trunc()
    }

    /// Gives a host behind [`Nat::OneToOne`] its public address.
    ///
    /// # Errors
    /// As [`Host::sh_ok`].
    pub fn map(&self, host: &Host, public: Ipv4Addr) -> Result<(), RigError> {
        let private = host.addr();
        self.run(&format!("ip address add {public}/32 dev {HOST_LINK}"))?;
        self.run(&format!("nft add element ip router outer {{ {private} : {public} }}"))?;
        self.run(&format!("nft add element ip router inner {{ {public} : {private} }}"))
    }

    /// Replaces its outer address, as a provider does. It forgets all connections.
    ///
    /// # Errors
    /// As [`Host::sh_ok`].
    pub fn change_outer_addr(&mut self, addr: Ipv4Addr) -> Result<(), RigError> {
        self.run(&format!("ip address del {}/{BITS} dev {HOST_LINK}", self.outer_addr))?;
        self.run(&format!("ip address add {addr}/{BITS} dev {HOST_LINK}"))?;
        self.outer_addr = addr;
        self.run(&format!("ip route replace default via {}", self.gateway))?;
        self.run("conntrack -F")
    }

    /// Makes it forget UDP flows that are idle for this long.
    ///
    /// # Errors
    /// As [`Host::sh_ok`].
    pub fn set_udp_timeout(&self, seconds: u32) -> Result<(), RigError> {
        let name = "net.netfilter.nf_conntrack_udp_timeout";
        self.run(&format!("sysctl -qw {name}={seconds} {name}_stream={seconds}"))
    }

    /// Limits the size of the packets that it forwards, in both directions, as PPPoE does. It
    /// fragments larger ones, or answers with an ICMP error.
    ///
    /// # Errors
    /// As [`Host::sh_ok`].
    pub fn set_mtu(&self, bytes: u32) -> Result<(), RigError> {
        let outside = Ipv4Net::new_assert(self.outer_addr, BITS).trunc();
        // On routes, because a link would silently drop the larger frames that it receives.
        self.run(&format!("ip route replace {outside} dev {HOST_LINK} mtu lock {bytes}"))?;
        self.run(&format!("ip route replace {} dev {BRIDGE} mtu lock {bytes}", self.subnet()))?;
        self.run(&format!("ip route replace default via {} mtu lock {bytes}", self.gateway))
    }

    /// Drops UDP between its hosts and this outside address, or all addresses.
    ///
    /// # Errors
    /// As [`Host::sh_ok`].
    pub fn block_udp(&self, with: Option<Ipv4Addr>) -> Result<(), RigError> {
        let with = with.map_or_else(|| "0.0.0.0/0".to_owned(), |addr| addr.to_string());
        let add = "nft add rule ip router blocked ip protocol udp";
        self.run(&format!("{add} oifname {HOST_LINK} ip daddr {with} drop"))?;
        self.run(&format!("{add} iifname {HOST_LINK} ip saddr {with} drop"))
    }

    /// Undoes [`Router::block_udp`].
    ///
    /// # Errors
    /// As [`Host::sh_ok`].
    pub fn unblock(&self) -> Result<(), RigError> {
        self.run("nft flush chain ip router blocked")
    }

    fn run(&self, line: &str) -> Result<(), RigError> {
        self.host.sh_ok(&line.split(' ').collect::<Vec<_>>()).map(drop)
    }
}
