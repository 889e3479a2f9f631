//! Sends and receives ICMP echo messages (ping, RFC 792). Replies come from the remote kernel, not
//! from a process, so a reply shows that the host is up and the path works in both directions, even
//! under load.

use crate::netlink::LinkIndex;
use crate::netns::{Netns, NetnsError};
use nix::errno::Errno;
use nix::libc::{in_addr, in_pktinfo};
use nix::sys::socket::{
    AddressFamily, ControlMessage, MsgFlags, SockFlag, SockProtocol, SockType, SockaddrIn,
    recvfrom, sendmsg, sendto, socket,
};
use socket2::{SockFilter, SockRef};
use std::io::{self, IoSlice};
use std::net::{Ipv4Addr, SocketAddrV4};
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd, RawFd};

/// ICMP message types.
const REPLY: u8 = 0;
const REQUEST: u8 = 8;

/// Bytes before the payload: type, code, checksum, identifier and sequence number.
const HEADER: usize = 8;

/// Receive buffer in bytes: the largest IP header, the ICMP header and a small payload.
const RECEIVE_BUFFER: usize = 512;

/// Error while opening a socket.
#[derive(Debug, thiserror::Error)]
pub enum EchoError {
    /// The namespace cannot be entered.
    #[error("cannot enter the network namespace to send ICMP echo requests")]
    Namespace(#[source] NetnsError),
    /// The raw socket cannot be opened.
    #[error("cannot open a raw socket for ICMP: the daemon needs CAP_NET_RAW")]
    Open(#[source] Errno),
}

/// Received message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Echo {
    /// Reply to a request of this socket, with its sequence number.
    Reply(u16),
    /// Request of another host, with its payload. The kernel has replied already.
    Request(Vec<u8>),
}

/// Raw ICMP socket that sends requests and receives requests and replies. No call blocks.
#[derive(Debug)]
pub struct EchoSocket {
    socket: OwnedFd,
    identifier: u16,
}

impl EchoSocket {
    /// Opens a socket in `netns`. `identifier` distinguishes replies to this socket from replies to
    /// other programs.
    ///
    /// # Errors
    /// Fails if the namespace cannot be entered or raw sockets are not permitted.
    pub fn open(netns: &Netns, identifier: u16) -> Result<Self, EchoError> {
        let open = || {
            socket(
                AddressFamily::Inet,
                SockType::Raw,
                SockFlag::SOCK_NONBLOCK | SockFlag::SOCK_CLOEXEC,
                SockProtocol::Icmp,
            )
        };
        let socket = netns.run_in(open).map_err(EchoError::Namespace)?.map_err(EchoError::Open)?;
        Ok(Self { socket, identifier })
    }

    /// Has the kernel drop all but the replies to this socket, and requests if they are wanted. A raw
    /// socket otherwise wakes its reader for every ICMP message of the namespace.
    ///
    /// # Errors
    /// Fails if the kernel has no memory for the filter. The previous one then stays.
    pub fn filter(&self, requests: bool) -> io::Result<()> {
        // Opcodes of classic BPF, from linux/bpf_common.h.
        const SKIP_IP_HEADER: u16 = 0xb1;
        const LOAD_BYTE: u16 = 0x50;
        const LOAD_HALF: u16 = 0x48;
        const JUMP_IF_EQUAL: u16 = 0x15;
        const KEEP_BYTES: u16 = 0x06;
        SockRef::from(&self.socket).attach_filter(&[
            SockFilter::new(SKIP_IP_HEADER, 0, 0, 0),
            SockFilter::new(LOAD_BYTE, 0, 0, 0),
            SockFilter::new(JUMP_IF_EQUAL, 0, 1, REQUEST.into()),
            SockFilter::new(KEEP_BYTES, 0, 0, if requests { u32::MAX } else { 0 }),
            SockFilter::new(LOAD_HALF, 0, 0, 4),
            SockFilter::new(JUMP_IF_EQUAL, 0, 1, self.identifier.into()),
            SockFilter::new(KEEP_BYTES, 0, 0, u32::MAX),
            SockFilter::new(KEEP_BYTES, 0, 0, 0),
        ])
    }

    /// Sends an echo request with a sequence number and a payload.
    ///
    /// # Errors
    /// Fails if nothing was sent: there is no route, or the buffer is full.
    pub fn send_request(
        &self,
        destination: Ipv4Addr,
        number: u16,
        payload: &[u8],
    ) -> Result<(), Errno> {
        let message = request(self.identifier, number, payload);
        let to = SockaddrIn::from(SocketAddrV4::new(destination, 0));
        sendto(self.socket.as_raw_fd(), &message, &to, MsgFlags::empty()).map(drop)
    }

    /// Sends an echo request through `link`, even if a more specific route leads elsewhere.
    ///
    /// # Errors
    /// Fails if nothing was sent: the link is gone, or the buffer is full.
    pub fn send_request_by(
        &self,
        link: LinkIndex,
        destination: Ipv4Addr,
        number: u16,
    ) -> Result<(), Errno> {
        let message = request(self.identifier, number, &[]);
        let to = SockaddrIn::from(SocketAddrV4::new(destination, 0));
        let any = in_addr { s_addr: 0 };
        let ipi_ifindex = link.0.try_into().map_err(|_| Errno::ENODEV)?;
        let info = in_pktinfo { ipi_ifindex, ipi_spec_dst: any, ipi_addr: any };
        let (data, control) = ([IoSlice::new(&message)], [ControlMessage::Ipv4PacketInfo(&info)]);
        sendmsg(self.as_raw_fd(), &data, &control, MsgFlags::empty(), Some(&to)).map(drop)
    }

    /// Returns the next pending message and its sender, if any.
    ///
    /// # Errors
    /// Fails if the socket is no longer usable.
    pub fn receive(&self) -> Result<Option<(Ipv4Addr, Echo)>, Errno> {
        let mut packet = [0; RECEIVE_BUFFER];
        loop {
            let received = recvfrom::<SockaddrIn>(self.socket.as_raw_fd(), &mut packet);
            let (length, from) = match received {
                Ok((length, Some(from))) => (length, from.ip()),
                // An ICMP error about an earlier request does not affect the socket.
                Ok((_, None))
                | Err(
                    Errno::EINTR | Errno::EHOSTUNREACH | Errno::ENETUNREACH | Errno::ECONNREFUSED,
                ) => {
                    continue;
                }
                Err(Errno::EAGAIN) => return Ok(None),
                Err(error) => return Err(error),
            };
            let packet = packet.get(..length).unwrap_or_default();
            if let Some(echo) = read(packet, self.identifier) {
                return Ok(Some((from, echo)));
            }
        }
    }
}

impl AsFd for EchoSocket {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.socket.as_fd()
    }
}

impl AsRawFd for EchoSocket {
    fn as_raw_fd(&self) -> RawFd {
        self.socket.as_raw_fd()
    }
}

fn request(identifier: u16, number: u16, payload: &[u8]) -> Vec<u8> {
    let mut message = vec![REQUEST, 0, 0, 0];
    message.extend(identifier.to_be_bytes());
    message.extend(number.to_be_bytes());
    message.extend(payload);
    let [high, low] = checksum(&message).to_be_bytes();
    if let Some(place) = message.get_mut(2..4) {
        place.copy_from_slice(&[high, low]);
    }
    message
}

/// Internet checksum (RFC 1071).
pub(crate) fn checksum(bytes: &[u8]) -> u16 {
    let mut sum: u32 = bytes
        .chunks(2)
        .map(|pair| {
            let [high, low] = [0, 1].map(|at| pair.get(at).copied().unwrap_or(0));
            u32::from(u16::from_be_bytes([high, low]))
        })
        .sum();
    while sum > 0xffff {
        sum = (sum & 0xffff) + (sum >> 16);
    }
    !u16::try_from(sum).unwrap_or_default()
}

/// Parses an IP packet; `None` unless it is an echo message for us. The kernel has verified the
/// checksums.
fn read(packet: &[u8], identifier: u16) -> Option<Echo> {
    // The length of the IP header, in words of four bytes.
    let header = usize::from(packet.first()? & 0xf) * 4;
    let message = packet.get(header..)?;
    let payload = message.get(HEADER..)?;
    let number = |at: usize| Some(u16::from_be_bytes(message.get(at..at + 2)?.try_into().ok()?));
    match *message.first()? {
        REPLY if number(4)? == identifier => Some(Echo::Reply(number(6)?)),
        REQUEST => Some(Echo::Request(payload.to_vec())),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use nix::poll::{PollFd, PollFlags, PollTimeout, poll};

    #[test]
    fn the_kernel_replies_to_a_request_and_other_sockets_see_the_request() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("ns");
        let netns = Netns::create(&path).unwrap();
        let socket = EchoSocket::open(&netns, 0xbeef).unwrap();
        let other = EchoSocket::open(&netns, 0xcafe).unwrap();
        assert_eq!(socket.receive(), Ok(None));
        socket.send_request(Ipv4Addr::LOCALHOST, 7, b"odd").unwrap();
        let hear = |socket: &EchoSocket, count: usize| {
            let mut heard = Vec::new();
            while heard.len() < count {
                let mut polled = [PollFd::new(socket.as_fd(), PollFlags::POLLIN)];
                poll(&mut polled, PollTimeout::from(20_000_u16)).unwrap();
                heard.extend(socket.receive().unwrap());
            }
            heard
        };
        let question = (Ipv4Addr::LOCALHOST, Echo::Request(b"odd".to_vec()));
        let response = (Ipv4Addr::LOCALHOST, Echo::Reply(7));
        assert_eq!(hear(&socket, 2), [question.clone(), response]);
        assert_eq!(hear(&other, 1), [question]);
        assert_eq!(other.receive(), Ok(None), "an answer to somebody else");

        socket.filter(true).unwrap();
        other.filter(false).unwrap();
        socket.send_request(Ipv4Addr::LOCALHOST, 8, b"").unwrap();
        assert_eq!(hear(&socket, 2)[1].1, Echo::Reply(8));
        assert_eq!(
            poll(&mut [PollFd::new(other.as_fd(), PollFlags::POLLIN)], PollTimeout::ZERO),
            Ok(0)
        );
        other.send_request(Ipv4Addr::LOCALHOST, 9, b"").unwrap();
        assert_eq!(hear(&other, 1)[0].1, Echo::Reply(9));
        drop((socket, other));
        Netns::delete(&path).unwrap();
    }

    #[test]
    fn sending_without_a_route_fails() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("ns");
        let netns = Netns::create(&path).unwrap();
        let socket = EchoSocket::open(&netns, 1).unwrap();
        let result = socket.send_request(Ipv4Addr::new(192, 0, 2, 1), 1, b"");
        assert_eq!(result, Err(Errno::ENETUNREACH));
        drop(socket);
        Netns::delete(&path).unwrap();
    }
}
