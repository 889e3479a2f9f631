//! Creates TUN devices: a process reads the packets that the kernel sends through the device, and
//! the kernel receives the packets that the process writes.
//!
//! The only crate with `unsafe`: a device is created by two ioctls. Existing libraries create
//! devices too, but without merged packets (NAPI) and a bounded queue.
#![deny(unsafe_code)]

mod device_node;
mod ioctl;

use std::fs::File;
use std::io;
use std::io::{Read, Write};
use std::os::fd::{AsFd, BorrowedFd};

/// TUN device, removed with its last handle. Calls never block.
#[derive(Debug)]
pub struct Tun {
    file: File,
}

impl Tun {
    /// Creates device `name` in the network namespace of the calling thread.
    ///
    /// The kernel receives packets as from a NIC: from a queue of `capacity` bytes, metadata included,
    /// merging consecutive packets of one TCP stream.
    ///
    /// # Errors
    /// Fails if the name is too long or taken, the kernel has no TUN support, or permission is
    /// denied.
    pub fn create(name: &str, capacity: i32) -> io::Result<Tun> {
        let file = device_node::open()?;
        ioctl::set_interface(file.as_fd(), name)?;
        ioctl::set_send_buffer(file.as_fd(), capacity)?;
        Ok(Tun { file })
    }

    /// Reads a packet that the kernel sent; returns its length.
    ///
    /// # Errors
    /// [`io::ErrorKind::WouldBlock`] while there is none; others when the device is gone.
    pub fn receive(&self, packet: &mut [u8]) -> io::Result<usize> {
        (&self.file).read(packet)
    }

    /// Writes a packet, which the kernel receives.
    ///
    /// # Errors
    /// [`io::ErrorKind::WouldBlock`] while the queue is full; others when the device is down or
    /// gone, or the packet is invalid.
    pub fn send(&self, packet: &[u8]) -> io::Result<()> {
        (&self.file).write(packet).map(|_all_of_it| ())
    }
}

impl AsFd for Tun {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.file.as_fd()
    }
}
