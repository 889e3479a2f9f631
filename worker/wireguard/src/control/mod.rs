//! Controls a device through a Unix socket between processes of the same machine and the same user.
//!
//! The device's process may be older than its client, so requests are only ever added.

mod client;
mod frame;
mod server;

pub use client::{Client, ControlError};
pub use server::serve;

use crate::engine::Status;
use crate::spec::DeviceSpec;
use serde::{Deserialize, Serialize};
use std::net::SocketAddr;

/// The version of the control protocol.
const VERSION: u32 = 1;

/// The first message to a new client.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Greeting {
    /// The version of the control protocol.
    pub version: u32,
    /// Address and port for encrypted packets.
    pub listen: SocketAddr,
}

#[derive(Debug, Serialize, Deserialize)]
enum Request {
    /// Apply this configuration.
    Configure(DeviceSpec),
    /// Return the status.
    Status,
    /// Stop the process, and with it the device.
    End,
}

#[derive(Debug, Serialize, Deserialize)]
enum Answer {
    Greeting(Greeting),
    Status(Status),
    /// The request is unknown to this version.
    Unknown,
}
