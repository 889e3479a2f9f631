//! Sends and receives UDP datagrams in batches, several per system call (GSO and GRO).

use super::{Underlay, wait_writable};
use crate::engine::Endpoint;
use quinn_udp::{RecvMeta, Transmit, UdpSocketState};
use rustix::net::sockopt::{Ipv4PathMtuDiscovery, set_ip_mtu_discover};
use std::io;
use std::io::IoSliceMut;
use std::net::{SocketAddr, UdpSocket};
use std::os::fd::{AsFd, BorrowedFd};
use weft_kernel::socket_buffer;

/// Size of the socket's send and receive buffers in bytes: about 20 ms at 1 Gbit/s.
const KERNEL_BUFFER: usize = 4 << 20;

/// Maximum size of a batch to send, in bytes, before the kernel splits it into datagrams (GSO).
const GSO_BYTES: usize = 60_000;

/// Maximum number of batches received by one system call.
const GRO_BATCHES: usize = 16;

/// Maximum size of a received batch, in bytes: datagrams that the kernel merged (GRO).
const GRO_BYTES: usize = 64 << 10;

pub(super) struct UdpBatchSocket {
    socket: UdpSocket,
    state: UdpSocketState,
    underlay: Underlay,
}

impl UdpBatchSocket {
    pub(super) fn bind(listen: SocketAddr, underlay: Underlay) -> io::Result<Self> {
        let socket = UdpSocket::bind(listen)?;
        let state = UdpSocketState::new((&socket).into())?;
        if listen.is_ipv4() {
            // Like the kernel's WireGuard, let a narrower link such as PPPoE fragment datagrams.
            // Nothing inside the tunnel would learn that they are too large.
            set_ip_mtu_discover(&socket, Ipv4PathMtuDiscovery::OMIT)?;
        }
        socket_buffer::request_receive(&socket, KERNEL_BUFFER);
        socket_buffer::request_send(&socket, KERNEL_BUFFER);
        Ok(Self { socket, state, underlay })
    }

    /// Returns the maximum number of datagrams in a batch.
    pub(super) fn batch_max(&self) -> usize {
        match self.underlay {
            Underlay::Network => self.state.max_gso_segments(),
            // The kernel refuses a batch of datagrams that it has to fragment.
            Underlay::Tunnel => 1,
        }
    }

    /// Sends a batch, and empties it.
    pub(super) fn send(&self, batch: &mut SendBatch) {
        let Some(to) = batch.to.take() else {
            return;
        };
        let transmit = Transmit {
            destination: to.remote,
            ecn: None,
            contents: &batch.bytes,
            segment_size: (batch.count > 1).then_some(batch.segment),
            src_ip: to.local,
        };
        let socket = || (&self.socket).into();
        while let Err(error) = self.state.try_send(socket(), &transmit) {
            if error.kind() != io::ErrorKind::WouldBlock || !wait_writable(self) {
                break;
            }
        }
    }

    /// Receives the datagrams that are available, at most a few batches, and calls `each` for every
    /// one.
    pub(super) fn receive(
        &self,
        buffers: &mut ReceiveBuffers,
        mut each: impl FnMut(Endpoint, &[u8]),
    ) -> io::Result<()> {
        let mut slices: Vec<_> = buffers.bytes.chunks_mut(GRO_BYTES).map(IoSliceMut::new).collect();
        let received = self.state.recv((&self.socket).into(), &mut slices, &mut buffers.meta)?;
        drop(slices);
        let batches = buffers.bytes.chunks(GRO_BYTES).zip(&buffers.meta);
        for (bytes, meta) in batches.take(received) {
            let bytes = bytes.get(..meta.len).unwrap_or_default();
            for datagram in bytes.chunks(meta.stride.max(1)) {
                each(Endpoint { remote: meta.addr, local: meta.dst_ip }, datagram);
            }
        }
        Ok(())
    }
}

impl AsFd for UdpBatchSocket {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.socket.as_fd()
    }
}

/// Buffers for received datagrams.
pub(super) struct ReceiveBuffers {
    bytes: Vec<u8>,
    meta: Vec<RecvMeta>,
}

impl ReceiveBuffers {
    pub(super) fn new() -> Self {
        Self {
            bytes: vec![0; GRO_BATCHES * GRO_BYTES],
            meta: vec![RecvMeta::default(); GRO_BATCHES],
        }
    }
}

/// A batch of datagrams of the same length to one address; only the last may be shorter. The kernel
/// sends it by one system call (GSO).
#[derive(Default)]
pub(super) struct SendBatch {
    bytes: Vec<u8>,
    to: Option<Endpoint>,
    segment: usize,
    count: usize,
}

impl SendBatch {
    /// Adds a datagram. Returns false if it does not fit: the batch must be sent first.
    pub(super) fn add(&mut self, to: Endpoint, bytes: &[u8], batch_max: usize) -> bool {
        if self.to.is_none() {
            self.begin(to, bytes);
            return true;
        }
        let whole = self.bytes.len() == self.segment * self.count;
        let fits = self.to == Some(to)
            && whole
            && bytes.len() <= self.segment
            && self.count < batch_max
            && self.bytes.len() + bytes.len() <= GSO_BYTES;
        if fits {
            self.bytes.extend_from_slice(bytes);
            self.count += 1;
        }
        fits
    }

    /// Starts a new batch with a datagram.
    pub(super) fn begin(&mut self, to: Endpoint, bytes: &[u8]) {
        self.bytes.clear();
        self.bytes.extend_from_slice(bytes);
        self.to = Some(to);
        self.segment = bytes.len();
        self.count = 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use nix::poll::{PollFd, PollFlags, PollTimeout, poll};

    #[test]
    fn datagrams_arrive_as_they_were_sent_whatever_their_sizes() {
        let local = SocketAddr::from(([127, 0, 0, 1], 0));
        let (one, two) = (
            UdpBatchSocket::bind(local, Underlay::Network).unwrap(),
            UdpBatchSocket::bind(local, Underlay::Network).unwrap(),
        );
        let to = two.socket.local_addr().unwrap().into();
        let sizes = [1400, 1400, 1400, 20, 1400, 900, 900, 1000, 1];
        let mut batch = SendBatch::default();
        for (number, size) in (0u8..).zip(sizes) {
            let datagram = vec![number; size];
            if !batch.add(to, &datagram, one.batch_max()) {
                one.send(&mut batch);
                batch.begin(to, &datagram);
            }
        }
        one.send(&mut batch);
        let mut got = Vec::new();
        let mut buffers = ReceiveBuffers::new();
        while got.len() < sizes.len() {
            let mut polled = [PollFd::new(two.as_fd(), PollFlags::POLLIN)];
            poll(&mut polled, PollTimeout::from(10_000u16)).unwrap();
            two.receive(&mut buffers, |from, bytes| {
                assert_eq!(from.remote, one.socket.local_addr().unwrap());
                got.push((bytes[0], bytes.len()));
            })
            .unwrap();
        }
        assert_eq!(got, (0u8..).zip(sizes).collect::<Vec<_>>());
    }
}
