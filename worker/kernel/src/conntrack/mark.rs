//! Sets the mark of tracked connections, so that a rule can tell them from later ones between the same
//! addresses.

use super::{
    ANY_FAMILY, ConntrackError, FlowKind, GET, ORIGINAL, REPLY, SUBSYSTEM, address, name, open_in,
    port, read, send_request,
};
use crate::netns::Netns;
use crate::nft::wire::{self, Attributes, Wire};
use crate::tcp_challenge::Connection;
use nix::errno::Errno;
use std::net::{IpAddr, SocketAddr};

/// `IPCTNL_MSG_CT_NEW`, which changes a flow that exists.
const UPDATE: u16 = SUBSYSTEM;
/// `CTA_MARK`
const MARK: u16 = 8;

/// Marks the TCP connections in `netns` of which one end `is_peer`, whatever address NAT shows for it.
/// Returns them with the addresses that the packets of that end have.
///
/// # Errors
/// Fails if the request cannot be sent or the kernel rejects it.
pub fn mark_connections(
    netns: &Netns,
    mark: u32,
    is_peer: impl Fn(IpAddr) -> bool,
) -> Result<Vec<Connection>, ConntrackError> {
    let socket = open_in(netns)?;
    let picked = pick(&socket, is_peer)?;
    let mut marked = Vec::new();
    for (seq, (family, tuple, connection)) in (2..).zip(picked) {
        let change = |wire: &mut Wire| {
            name(wire, ORIGINAL, &tuple);
            wire.number(MARK, mark);
        };
        match send_request(&socket, UPDATE, wire::ACK, seq, family, change, |_| {}) {
            Ok(()) => marked.push(connection),
            // The flow expired meanwhile.
            Err(ConntrackError::Refused(Errno::ENOENT)) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(marked)
}

/// Lists the connections that [`mark_connections`] would mark.
///
/// # Errors
/// Fails if the request cannot be sent or the kernel rejects it.
pub fn list_connections(
    netns: &Netns,
    is_peer: impl Fn(IpAddr) -> bool,
) -> Result<Vec<Connection>, ConntrackError> {
    let picked = pick(&open_in(netns)?, is_peer)?;
    Ok(picked.into_iter().map(|(_, _, connection)| connection).collect())
}

/// Returns each connection with its address family and its original tuple.
fn pick(
    socket: &netlink_sys::Socket,
    is_peer: impl Fn(IpAddr) -> bool,
) -> Result<Vec<(u8, Vec<u8>, Connection)>, ConntrackError> {
    let mut picked = Vec::new();
    send_request(
        socket,
        GET,
        wire::DUMP,
        1,
        ANY_FAMILY,
        |_| {},
        |message| {
            if let Some((family, flow)) = message.object()
                && read(flow).is_some_and(|it| it.protocol == FlowKind::Unanswered.protocol())
                && let Some(tuple) = flow.get(ORIGINAL)
            {
                let directions = [ORIGINAL, REPLY].into_iter();
                let mut both = directions.filter_map(|kind| as_received(flow.nested(kind)?));
                picked.extend(
                    both.find(|it| is_peer(it.peer.ip())).map(|it| (family, tuple.to_vec(), it)),
                );
            }
        },
    )?;
    Ok(picked)
}

fn as_received(tuple: Attributes<'_>) -> Option<Connection> {
    Some(Connection {
        own: SocketAddr::new(address(tuple, 2, 4)?, port(tuple, 3)),
        peer: SocketAddr::new(address(tuple, 1, 3)?, port(tuple, 2)),
    })
}
