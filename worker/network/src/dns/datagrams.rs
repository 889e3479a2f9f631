//! Receives the queries that wait on a UDP socket with one system call, and sends their responses
//! with as few.

use std::cell::RefCell;
use std::io::{IoSlice, IoSliceMut};
use std::net::{Ipv4Addr, SocketAddrV4, UdpSocket};
use std::os::fd::AsRawFd;
use std::{array, io};

use nix::sys::socket::{ControlMessage, MsgFlags, MultiHeaders, SockaddrIn, recvmmsg, sendmsg};
use rustix::net::addr::SocketAddrArg;
use rustix::net::{MMsgHdr, SendAncillaryBuffer, SendFlags, sendmmsg};

/// Maximum number of queries in a batch. The kernel splits a packet into at most 64 datagrams.
pub(super) const BATCH: usize = 32;

/// Largest accepted query, in bytes. Real ones have under 300; the kernel truncates a longer one,
/// which is then rejected as malformed.
const MAX_QUERY_BYTES: usize = 4096;

thread_local! {
    /// A batch never waits, so all resolvers on a thread share the buffers.
    static BUFFERS: RefCell<Buffers> = RefCell::new(Buffers {
        headers: MultiHeaders::preallocate(BATCH, None),
        queries: vec![[0; MAX_QUERY_BYTES]; BATCH],
        responses: [Response::EMPTY; BATCH],
    });
}

struct Buffers {
    headers: MultiHeaders<SockaddrIn>,
    queries: Vec<[u8; MAX_QUERY_BYTES]>,
    responses: [Response; BATCH],
}

struct Response {
    client: SocketAddrV4,
    bytes: Vec<u8>,
}

impl Response {
    const EMPTY: Self =
        Self { client: SocketAddrV4::new(Ipv4Addr::UNSPECIFIED, 0), bytes: Vec::new() };

    /// Responses with the same key can be sent as one packet.
    fn key(&self) -> (SocketAddrV4, usize) {
        (self.client, self.bytes.len())
    }
}

/// Serves one batch on a non-blocking socket, and returns the number of its queries. `respond` gets
/// a query and its client, and returns true if it has written a response.
pub(super) fn exchange(
    socket: &UdpSocket,
    mut respond: impl FnMut(&[u8], SocketAddrV4, &mut Vec<u8>) -> bool,
) -> io::Result<usize> {
    BUFFERS.with_borrow_mut(|Buffers { headers, queries, responses }| {
        let mut buffers = queries.iter_mut();
        let mut slices: [_; BATCH] =
            array::from_fn(|_| [IoSliceMut::new(buffers.next().map_or(&mut [], |it| it))]);
        let (mut received, mut answered) = (0, 0);
        let fd = socket.as_raw_fd();
        for message in recvmmsg(fd, headers, &mut slices, MsgFlags::empty(), None)? {
            received += 1;
            let Some(client) = message.address else { continue };
            let query = message.iovs().next().unwrap_or_default();
            let response = &mut responses[answered];
            response.client = client.into();
            answered += usize::from(respond(query, response.client, &mut response.bytes));
        }
        send(socket, &mut responses[..answered]);
        Ok(received)
    })
}

/// Never has to wait: on loopback, a packet leaves the socket's buffer during the call.
fn send(socket: &UdpSocket, responses: &mut [Response]) {
    responses.sort_unstable_by_key(Response::key);
    let empty = Response::EMPTY;
    let (mut separate, mut count) = ([&empty; BATCH], 0);
    for alike in responses.chunk_by(|one, next| one.key() == next.key()) {
        if alike.len() == 1 || send_as_one(socket, alike).is_err() {
            for response in alike {
                separate[count] = response;
                count += 1;
            }
        }
    }
    if count > 0 {
        send_separately(socket, &separate, count);
    }
}

/// Sends responses of one size to one client as a single packet, which passes routing and the
/// firewall once and is split at the client's socket (`UDP_SEGMENT`). Fails above 64 KiB.
fn send_as_one(socket: &UdpSocket, alike: &[Response]) -> io::Result<()> {
    let (client, size) = alike[0].key();
    let size = u16::try_from(size).map_err(io::Error::other)?;
    let slices: [_; BATCH] =
        array::from_fn(|at| IoSlice::new(alike.get(at).map_or(&[], |it| &it.bytes)));
    let (split, client) = ([ControlMessage::UdpGsoSegments(&size)], SockaddrIn::from(client));
    sendmsg(socket.as_raw_fd(), &slices[..alike.len()], &split, MsgFlags::empty(), Some(&client))?;
    Ok(())
}

/// Sends the first `count` responses.
fn send_separately(socket: &UdpSocket, responses: &[&Response; BATCH], count: usize) {
    let mut parts = responses.map(|response| {
        (response.client.as_any(), [IoSlice::new(&response.bytes)], SendAncillaryBuffer::default())
    });
    let mut messages = parts
        .each_mut()
        .map(|(client, bytes, control)| MMsgHdr::new_with_addr(client, bytes, control));
    let mut next = 0;
    while next < count {
        // The kernel stops at a response that it cannot send. Its client will ask again.
        next += sendmmsg(socket, &mut messages[next..count], SendFlags::empty()).unwrap_or_else(
            |error| {
                tracing::debug!(client = %responses[next].client, %error, "cannot send dns response");
                1
            },
        );
    }
}
