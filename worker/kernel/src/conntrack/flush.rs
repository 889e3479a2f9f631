//! Has the kernel delete the flows of one backend by itself. A dump locks each of the hash table's
//! buckets, of which there are hundreds of thousands; a flush skips the empty ones, and copies
//! nothing.

use super::{
    BY_PROTOCOL, ConntrackError, DELETE, FILTER, FILTER_ORIGINAL, GET, ORIGINAL, PROTOCOL_NUMBER,
    REPLY, SEEN_REPLY, STATUS, STATUS_MASK, SUBSYSTEM, TUPLE_PROTOCOL, open, open_in, send_request,
};
use crate::netns::{Netns, run_in_new};
use crate::nft::wire;
use crate::nft::wire::Wire;
use netlink_sys::Socket;
use nix::errno::Errno;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::OnceLock;

const NEW: u16 = SUBSYSTEM;
/// Attribute with the lifetime of a flow, in seconds.
const TIMEOUT: u16 = 7;
/// Attributes of a tuple: its addresses, and its ports within the protocol.
const TUPLE_ADDRESSES: u16 = 1;
const SOURCE_PORT: u16 = 2;
const DESTINATION_PORT: u16 = 3;
/// Parts of the reply direction that a filter compares.
const FILTER_REPLY: u16 = 2;
const BY_SOURCE: u32 = 1;
const BY_SOURCE_PORT: u32 = 1 << 4;
const BY_DESTINATION_PORT: u32 = 1 << 5;
/// Status bit: the destination is rewritten (`IPS_DST_NAT`).
const DESTINATION_NAT: u32 = 1 << 5;

/// The protocols whose ports a filter compares.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Transport {
    /// Selects only connections that have seen no reply.
    Tcp = 6,
    /// Selects all flows.
    Udp = 17,
}

/// Selects the flows to a port that destination NAT sends to one backend.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Translation {
    /// Their protocol.
    pub transport: Transport,
    /// Port that clients send to.
    pub port: u16,
    /// Where their packets go.
    pub backend: SocketAddr,
}

/// Deletes the flows of these translations, except established connections. Returns false, and
/// deletes nothing, if the kernel cannot select them.
///
/// # Errors
/// Fails if a request cannot be sent or the kernel rejects it.
pub fn flush_translations(netns: &Netns, all: &[Translation]) -> Result<bool, ConntrackError> {
    static FILTERS_WORK: OnceLock<bool> = OnceLock::new();
    if !*FILTERS_WORK.get_or_init(filters_work) {
        return Ok(false);
    }
    let socket = open_in(netns)?;
    all.iter().try_for_each(|translation| flush(&socket, translation, DESTINATION_NAT))?;
    Ok(true)
}

/// Deletes the flows of a translation that have these status bits.
fn flush(socket: &Socket, of: &Translation, status: u32) -> Result<(), ConntrackError> {
    let filter = |wire: &mut Wire| {
        wire.nest(ORIGINAL, |tuple| ports(tuple, of.transport, &[(DESTINATION_PORT, of.port)]));
        wire.nest(REPLY, |tuple| {
            addresses(tuple, &[of.backend.ip()]);
            ports(tuple, of.transport, &[(SOURCE_PORT, of.backend.port())]);
        });
        let unset = match of.transport {
            Transport::Tcp => SEEN_REPLY,
            Transport::Udp => 0,
        };
        wire.number(STATUS, status);
        wire.number(STATUS_MASK, status | unset);
        wire.nest(FILTER, |filter| {
            filter.bytes(FILTER_ORIGINAL, &(BY_PROTOCOL | BY_DESTINATION_PORT).to_ne_bytes());
            filter.bytes(FILTER_REPLY, &(BY_PROTOCOL | BY_SOURCE | BY_SOURCE_PORT).to_ne_bytes());
        });
    };
    request(socket, DELETE, 0, of, filter)
}

/// Tries the filter on flows in a namespace of its own. Older kernels reject it, and one that
/// compared only a part of it would delete the flows of other backends.
fn filters_work() -> bool {
    let Ok(Ok(socket)) = run_in_new(open) else {
        return false;
    };
    let families: [[IpAddr; 2]; 2] = [
        [1, 2].map(|n| Ipv4Addr::new(192, 0, 2, n).into()),
        [1, 2].map(|n| Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, n).into()),
    ];
    families.into_iter().all(|ips| deletes_only_the_selected(&socket, ips).unwrap_or(false))
}

fn deletes_only_the_selected(
    socket: &Socket,
    [one, other]: [IpAddr; 2],
) -> Result<bool, ConntrackError> {
    let flows = [(1, one, 1), (2, one, 1), (1, other, 1), (1, one, 2)].map(|(port, ip, target)| {
        Translation { transport: Transport::Tcp, port, backend: SocketAddr::new(ip, target) }
    });
    let tuple = |wire: &mut Wire, direction, [from, to]: [SocketAddr; 2]| {
        wire.nest(direction, |tuple| {
            addresses(tuple, &[from.ip(), to.ip()]);
            let both = [(SOURCE_PORT, from.port()), (DESTINATION_PORT, to.port())];
            ports(tuple, Transport::Tcp, &both);
        });
    };
    let clients = || (100..).map(|port| SocketAddr::new(other, port)).zip(&flows);
    for (client, flow) in clients() {
        request(socket, NEW, wire::CREATE, flow, |wire| {
            tuple(wire, ORIGINAL, [client, SocketAddr::new(one, flow.port)]);
            tuple(wire, REPLY, [flow.backend, client]);
            wire.number(TIMEOUT, 60);
        })?;
    }
    let left = || {
        let exists = |(client, flow): (_, &Translation)| {
            let name = |wire: &mut Wire| tuple(wire, REPLY, [flow.backend, client]);
            match request(socket, GET, 0, flow, name) {
                Err(ConntrackError::Refused(Errno::ENOENT)) => Ok(false),
                found => found.map(|()| true),
            }
        };
        clients().map(exists).collect::<Result<Vec<_>, _>>()
    };
    // None of these flows has the status.
    flush(socket, &flows[0], DESTINATION_NAT)?;
    let untouched = left()? == [true; 4];
    flush(socket, &flows[0], 0)?;
    Ok(untouched && left()? == [false, true, true, true])
}

/// Sends a request in the address family of a translation, and waits for its acknowledgement.
fn request(
    socket: &Socket,
    kind: u16,
    flags: u16,
    of: &Translation,
    attributes: impl FnOnce(&mut Wire),
) -> Result<(), ConntrackError> {
    let family = super::FAMILIES[usize::from(of.backend.is_ipv6())];
    send_request(socket, kind, wire::ACK | flags, 1, family, attributes, |_| {})
}

/// Writes the source address of a tuple, and its destination if there is a second one.
fn addresses(tuple: &mut Wire, ips: &[IpAddr]) {
    tuple.nest(TUPLE_ADDRESSES, |wire| {
        for (at, ip) in (0..).zip(ips) {
            match ip {
                IpAddr::V4(ip) => wire.bytes(1 + at, &ip.octets()),
                IpAddr::V6(ip) => wire.bytes(3 + at, &ip.octets()),
            }
        }
    });
}

fn ports(tuple: &mut Wire, transport: Transport, ports: &[(u16, u16)]) {
    tuple.nest(TUPLE_PROTOCOL, |wire| {
        wire.bytes(PROTOCOL_NUMBER, &[transport as u8]);
        for (kind, port) in ports {
            wire.bytes(*kind, &port.to_be_bytes());
        }
    });
}
