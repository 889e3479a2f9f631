//! Runs a WireGuard device standalone, for benchmarks: `device encryptor DIRECTORY`, with the
//! configuration file and the socket that the daemon's process uses.
#![forbid(unsafe_code)]

use std::error::Error;
use std::net::SocketAddr;
use std::os::unix::net::UnixListener;
use std::path::PathBuf;
use weft_kernel::netns::Netns;
use weft_wireguard::control::serve;
use weft_wireguard::device::{Device, Underlay};

fn main() -> Result<(), Box<dyn Error>> {
    let dir = std::env::args_os().nth(2).ok_or("which directory?")?;
    let dir = PathBuf::from(dir);
    let order: serde_json::Value = serde_json::from_slice(&std::fs::read(dir.join("order.json"))?)?;
    let text = |key: &str| order[key].as_str().ok_or(format!("no {key} in the configuration"));
    let listen: SocketAddr = text("listen")?.parse()?;
    let device = Device::start(&Netns::open(text("netns")?)?, "wg0", listen, Underlay::Network)?;
    let listener = UnixListener::bind(dir.join("control.sock"))?;
    Ok(serve(&listener, &device.handle(), listen)?)
}
