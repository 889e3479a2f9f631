//! Implements WireGuard in userspace, for kernels without it. It is Linux-specific and independent
//! of clusters.
//!
//! - [`spec`]: the desired configuration of a device.
//! - [`engine`]: the protocol, between packets and datagrams. It has no clock or socket (sans-I/O),
//!   so tests can connect two engines.
//! - [`device`]: connects an engine to a TUN device and a UDP socket.
//! - [`control`]: the control socket; the device lives in a process of its own, which outlives the
//!   daemon.
#![forbid(unsafe_code)]

pub mod control;
pub mod device;
pub mod engine;
pub mod key;
pub mod spec;
