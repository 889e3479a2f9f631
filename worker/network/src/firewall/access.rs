//! Finds out who can reach a port through the machine's firewalls. Pure.

use super::ruleset::{Block, Firewall, Hook, Packet};
use crate::host_network::{HostNetwork, MESH_LINK, is_routable};
use ipnet::IpNet;
use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use weft_kernel::netlink::Family;
use weft_proto::ipv6::in_mesh;
use weft_proto::spec::Protocol;

/// Maximum number of networks that are tried as sources; block lists have thousands.
const SOURCES_MAX: usize = 256;
/// A port that no rule is expected to name: a source that reaches it is trusted altogether.
const UNUSED_PORT: u16 = 9;

/// A kind of connection that passes the machine's firewalls.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Flow {
    /// To a program on the node.
    Local(Protocol, u16),
    /// To a published port, and on to a task's address and port.
    Published(Protocol, u16, (Ipv4Addr, u16)),
    /// From a task with this address to the outside.
    Outbound(Ipv4Addr),
}

/// Who gets through to a port.
#[derive(Clone, Debug)]
pub struct Access<'a> {
    /// The chains that stop a client which no rule names; empty if the port is open to all.
    pub blocks: Vec<Block<'a>>,
    /// Networks that get through nevertheless.
    pub allowed: Vec<IpNet>,
    /// True if one of these is allowed for this port in particular: it was limited on purpose.
    pub limited: bool,
}

/// Returns an address on the internet that no rule is expected to name. Those for documentation
/// would not do, since lists of bogus sources have them.
pub fn stranger(family: Family) -> IpAddr {
    match family {
        Family::V4 => Ipv4Addr::new(44, 128, 0, 1).into(),
        Family::V6 => Ipv6Addr::new(0x2a0f, 0xffff, 0, 0, 0, 0, 0, 1).into(),
    }
}

impl Firewall {
    /// Lists the chains that drop a connection with the machine `other`; none if the host has no
    /// address of that family.
    pub fn between(&self, host: &HostNetwork, other: IpAddr, flow: Flow) -> Vec<Block<'_>> {
        let Some(own) = host.facing(other) else {
            return Vec::new();
        };
        let task = |addr| if other.is_ipv4() { IpAddr::V4(addr) } else { in_mesh(addr).into() };
        let arriving = |protocol, port| {
            let to = SocketAddr::new(own.net.addr(), port);
            Packet {
                hook: Hook::Arrival,
                protocol,
                source: other,
                destination: to,
                original: to,
                input: &own.link,
                output: "",
            }
        };
        let packets = match flow {
            Flow::Local(protocol, port) => {
                let first = arriving(protocol, port);
                vec![first, Packet { hook: Hook::Input, ..first }]
            }
            Flow::Published(protocol, port, (addr, target)) => {
                let (first, destination) = (arriving(protocol, port), (task(addr), target).into());
                vec![first, Packet { hook: Hook::Forward, destination, output: MESH_LINK, ..first }]
            }
            Flow::Outbound(addr) => vec![Packet {
                hook: Hook::Forward,
                protocol: Protocol::Tcp,
                source: task(addr),
                destination: (other, 443).into(),
                original: (other, 443).into(),
                input: MESH_LINK,
                output: &own.link,
            }],
        };
        let mut blocks: Vec<_> = packets.iter().flat_map(|packet| self.blocks(packet)).collect();
        if let Flow::Published(protocol, port, _) = flow {
            let obeyed = self.input_rules(protocol, port);
            let of_input = self.blocks(&Packet { hook: Hook::Input, ..arriving(protocol, port) });
            blocks.extend(of_input.into_iter().filter(|block| obeyed.obeys(block.deliberate)));
        }
        blocks
    }

    /// Finds out which clients of a family get through.
    pub fn access(&self, host: &HostNetwork, family: Family, flow: Flow) -> Access<'_> {
        let blocks = self.between(host, stranger(family), flow);
        let mut access = Access { blocks, allowed: Vec::new(), limited: false };
        if access.blocks.is_empty() {
            return access;
        }
        let unused = match flow {
            Flow::Local(protocol, _) => Flow::Local(protocol, UNUSED_PORT),
            Flow::Published(protocol, _, (addr, _)) => {
                Flow::Published(protocol, UNUSED_PORT, (addr, UNUSED_PORT))
            }
            Flow::Outbound(_) => return access,
        };
        let named: BTreeSet<IpNet> = self.sources().collect();
        // A rule may name a link instead of its network.
        let attached = host.addresses.iter().map(|own| own.net.trunc());
        let sources = attached.chain(named.iter().copied());
        let of_family = sources.filter(|net| Family::of(net.addr()) == family && is_routable(*net));
        for net in of_family.take(SOURCES_MAX) {
            let client = net.hosts().next_back().unwrap_or(net.addr());
            if !self.between(host, client, flow).is_empty() {
                continue;
            }
            let for_this_port = !self.between(host, client, unused).is_empty();
            access.limited |= for_this_port;
            if for_this_port || named.contains(&net) {
                access.allowed.push(net);
            }
        }
        // Where a rule names part of an attached network, only that part is allowed.
        let allowed = access.allowed.clone();
        let has_named_part =
            |net: &IpNet| allowed.iter().any(|part| part != net && net.contains(part));
        access.allowed.retain(|net| named.contains(net) || !has_named_part(net));
        access.allowed = IpNet::aggregate(&access.allowed);
        access
    }
}
