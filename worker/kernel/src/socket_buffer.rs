//! Enlarges the buffers of sockets. Only the machine's root may exceed the system's limit, so in a
//! user namespace they grow up to that limit.

use nix::sys::socket::setsockopt;
use nix::sys::socket::sockopt::{RcvBuf, RcvBufForce, SndBuf, SndBufForce};
use std::os::fd::AsFd;

/// Asks for a receive buffer of so many bytes.
pub fn request_receive(socket: &impl AsFd, bytes: usize) {
    if setsockopt(socket, RcvBufForce, &bytes).is_err() {
        let _ = setsockopt(socket, RcvBuf, &bytes);
    }
}

/// Asks for a send buffer of so many bytes.
pub fn request_send(socket: &impl AsFd, bytes: usize) {
    if setsockopt(socket, SndBufForce, &bytes).is_err() {
        let _ = setsockopt(socket, SndBuf, &bytes);
    }
}
