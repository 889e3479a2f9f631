//! Test support: captures the packets on a node's link for replay.

use nix::sys::socket::{AddressFamily, MsgFlags, SockFlag, SockProtocol, SockType, recv, socket};
use std::net::{IpAddr, SocketAddr};
use std::os::fd::{AsRawFd, OwnedFd};
use weft_kernel::netns::Netns;

/// Length of an Ethernet header, and of an IPv4 one without options.
const ETHERNET: usize = 14;
const IP: usize = 20;
const UDP: usize = 8;

/// Captures every frame of a host, provided that it is read in time.
pub(super) struct Recorder(OwnedFd);

impl Recorder {
    pub(super) fn on(host: &Netns) -> Recorder {
        let every = || {
            let (raw, flags) = (SockType::Raw, SockFlag::SOCK_NONBLOCK);
            socket(AddressFamily::Packet, raw, flags, SockProtocol::EthAll)
        };
        Recorder(host.run_in(every).unwrap().unwrap())
    }

    /// Returns the UDP payloads that were sent to this IPv4 address and port.
    pub(super) fn packets(&self, to: SocketAddr) -> Vec<Vec<u8>> {
        let mut frame = [0; 2048];
        let mut packets = Vec::new();
        while let Ok(length) = recv(self.0.as_raw_fd(), &mut frame, MsgFlags::empty()) {
            packets.extend(payload(&frame[..length], to));
        }
        packets
    }
}

fn payload(frame: &[u8], to: SocketAddr) -> Option<Vec<u8>> {
    let ip = frame.get(ETHERNET..)?;
    let (udp, payload) = (ip.get(IP..)?, ip.get(IP + UDP..)?);
    let [.., a, b, c, d] = ip.first_chunk::<IP>()?;
    let is_udp = frame[12..ETHERNET] == [8, 0] && ip[0] == 0x45 && ip[9] == 17;
    let port = u16::from_be_bytes([udp[2], udp[3]]);
    let there = SocketAddr::new(IpAddr::from([*a, *b, *c, *d]), port) == to;
    (is_udp && there).then(|| payload.to_vec())
}
