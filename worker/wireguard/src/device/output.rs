//! Sends the engine's output to the TUN device and the UDP socket.

use super::udp_socket::SendBatch;
use super::{Shared, wait_writable};
use crate::engine::{Endpoint, Sink};
use std::io;

/// Batches datagrams for the UDP socket, and writes packets to the TUN device immediately.
pub(super) struct Output<'a> {
    shared: &'a Shared,
    batch: SendBatch,
}

impl<'a> Output<'a> {
    pub(super) fn new(shared: &'a Shared) -> Self {
        Output { shared, batch: SendBatch::default() }
    }

    /// Sends the batched datagrams.
    pub(super) fn flush(&mut self) {
        self.shared.datagrams.send(&mut self.batch);
    }
}

impl Sink for Output<'_> {
    fn datagram(&mut self, to: Endpoint, bytes: &[u8]) {
        if !self.batch.add(to, bytes, self.shared.datagrams.batch_max()) {
            self.flush();
            self.batch.begin(to, bytes);
        }
    }

    fn packet(&mut self, bytes: &[u8]) {
        let tun = &self.shared.tun;
        // Packets are dropped while the device is down or stays full, as with any network card.
        while let Err(error) = tun.send(bytes) {
            if error.kind() != io::ErrorKind::WouldBlock || !wait_writable(tun) {
                break;
            }
        }
    }
}
