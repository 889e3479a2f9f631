//! Implements clients of `weft whoami` with a fixed source port, and persistent connections.

use anyhow::{Context, bail};
use nix::sys::socket::sockopt::ReuseAddr;
use nix::sys::socket::{
    AddressFamily, SockFlag, SockType, SockaddrStorage, bind, connect, setsockopt, socket,
};
use std::io::{Read, Write};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpStream, UdpSocket};
use std::os::fd::AsRawFd;
use std::time::Duration;
use weft_rig::Host;

/// Timeout of a response.
const TIMEOUT: Duration = Duration::from_secs(30);

/// An open connection.
#[derive(Debug)]
pub struct FixedPortClient(TcpStream);

impl FixedPortClient {
    /// Connects from a source port that other connections of the host may share.
    ///
    /// # Errors
    /// The connection is refused.
    pub fn from(host: &Host, port: u16, to: SocketAddr) -> anyhow::Result<FixedPortClient> {
        let created = host.netns().run(|| -> nix::Result<TcpStream> {
            let family = match to {
                SocketAddr::V4(_) => AddressFamily::Inet,
                SocketAddr::V6(_) => AddressFamily::Inet6,
            };
            let fd = socket(family, SockType::Stream, SockFlag::SOCK_CLOEXEC, None)?;
            setsockopt(&fd, ReuseAddr, &true)?;
            let own = SocketAddr::new(any(to), port);
            bind(fd.as_raw_fd(), &SockaddrStorage::from(own))?;
            connect(fd.as_raw_fd(), &SockaddrStorage::from(to))?;
            Ok(TcpStream::from(fd))
        });
        let stream = created?.with_context(|| format!("from port {port} to {to}"))?;
        stream.set_read_timeout(Some(TIMEOUT))?;
        Ok(FixedPortClient(stream))
    }

    /// Sends another request on the same connection.
    ///
    /// # Errors
    /// The connection failed.
    pub fn page(&mut self) -> anyhow::Result<String> {
        write!(self.0, "GET / HTTP/1.1\r\nHost: whoami\r\n\r\n")?;
        let mut response = Vec::new();
        let mut bytes = [0; 4096];
        loop {
            if let Some(page) = complete_body(&String::from_utf8_lossy(&response)) {
                return Ok(page.to_owned());
            }
            match self.0.read(&mut bytes)? {
                0 => bail!("the connection was closed after {} bytes", response.len()),
                length => response.extend(&bytes[..length]),
            }
        }
    }
}

/// Sends a UDP datagram from this source port and returns the response; 0 picks a free port.
///
/// # Errors
/// There is no response.
pub fn datagram(host: &Host, port: u16, to: SocketAddr) -> anyhow::Result<String> {
    let own = SocketAddr::new(any(to), port);
    let socket = host.netns().run(|| UdpSocket::bind(own))??;
    socket.set_read_timeout(Some(TIMEOUT))?;
    socket.connect(to)?;
    socket.send(b"?")?;
    let mut page = [0; 1024];
    let length = socket.recv(&mut page).with_context(|| format!("{to}/udp"))?;
    Ok(String::from_utf8_lossy(&page[..length]).into_owned())
}

fn any(to: SocketAddr) -> IpAddr {
    match to {
        SocketAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
        SocketAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
    }
}

/// The body of a response, once it is complete.
fn complete_body(response: &str) -> Option<&str> {
    let (head, page) = response.split_once("\r\n\r\n")?;
    let length = head.lines().find_map(|line| {
        let (name, length) = line.split_once(':')?;
        let is_length = name.eq_ignore_ascii_case("content-length");
        is_length.then(|| length.trim().parse::<usize>().ok())?
    })?;
    page.get(..length)
}
