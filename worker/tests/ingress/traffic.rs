//! Test support: servers that report their name and the client's address, and their clients.

use std::io::{BufRead, BufReader, Write};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::time::Duration;
use std::{io, thread};

use nix::sys::socket::sockopt::ReuseAddr;
use nix::sys::socket::{
    AddressFamily, SockFlag, SockType, SockaddrIn, bind, connect, setsockopt, socket,
};
use std::os::fd::AsRawFd;
use weft_kernel::netns::Netns;

/// Timeout of calls that should succeed.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(10);
/// Timeout of calls that should fail.
pub(crate) const SHORT_TIMEOUT: Duration = Duration::from_millis(1500);

/// Serves TCP and UDP on a port: reports its name and the peer's address, then echoes.
pub(crate) fn serve(netns: &Netns, port: u16, name: &str) {
    // Dual-stack socket.
    let any = SocketAddr::from((Ipv6Addr::UNSPECIFIED, port));
    let (tcp, udp) =
        netns.run_in(|| (TcpListener::bind(any).unwrap(), UdpSocket::bind(any).unwrap())).unwrap();
    let output = name.to_owned();
    thread::spawn(move || {
        for stream in tcp.incoming() {
            let Ok(stream) = stream else { return };
            let output = output.clone();
            thread::spawn(move || converse(stream, &output));
        }
    });
    let output = name.to_owned();
    thread::spawn(move || {
        let mut buffer = [0; 2048];
        while let Ok((_, from)) = udp.recv_from(&mut buffer) {
            let seen = plain(from);
            _ = udp.send_to(format!("{output} {seen}").as_bytes(), from);
        }
    });
}

/// Returns a client's address as the client writes it (without IPv4-mapped IPv6).
fn plain(seen: SocketAddr) -> SocketAddr {
    SocketAddr::new(seen.ip().to_canonical(), seen.port())
}

fn converse(stream: TcpStream, name: &str) -> io::Result<()> {
    let mut out = stream.try_clone()?;
    writeln!(out, "{name} {}", plain(stream.peer_addr()?))?;
    for line in BufReader::new(stream).lines() {
        writeln!(out, "{name}:{}", line?)?;
    }
    Ok(())
}

/// Open connection, and the server's report about it.
pub(crate) struct Connection {
    pub(crate) server: String,
    pub(crate) seen: SocketAddr,
    pub(crate) local: SocketAddr,
    stream: BufReader<TcpStream>,
}

impl Connection {
    /// Returns true if the connection still carries data in both directions, from the same server.
    pub(crate) fn alive(&mut self, word: &str) -> bool {
        let mut answer = String::new();
        let output = writeln!(self.stream.get_mut(), "{word}");
        output.is_ok()
            && self.stream.read_line(&mut answer).is_ok()
            && answer == format!("{}:{word}\n", self.server)
    }

    fn begin(stream: TcpStream) -> io::Result<Self> {
        stream.set_read_timeout(Some(TIMEOUT))?;
        let local = stream.local_addr()?;
        let mut stream = BufReader::new(stream);
        let mut banner = String::new();
        stream.read_line(&mut banner)?;
        let (server, seen) = split(&banner)?;
        Ok(Self { server, seen, local, stream })
    }
}

fn split(banner: &str) -> io::Result<(String, SocketAddr)> {
    let odd = || io::Error::other(format!("odd banner {banner:?}"));
    let (server, seen) = banner.trim().split_once(' ').ok_or_else(odd)?;
    Ok((server.to_owned(), seen.parse().map_err(|_| odd())?))
}

pub(crate) fn to(ip: impl Into<IpAddr>, port: u16) -> SocketAddr {
    SocketAddr::new(ip.into(), port)
}

/// Connects, expecting success.
pub(crate) fn call(from: &Netns, to: SocketAddr) -> io::Result<Connection> {
    call_within(from, to, TIMEOUT)
}

/// Connects with a timeout.
pub(crate) fn call_within(from: &Netns, to: SocketAddr, wait: Duration) -> io::Result<Connection> {
    let stream = from.run_in(|| TcpStream::connect_timeout(&to, wait)).unwrap()?;
    Connection::begin(stream)
}

/// Connects from a chosen source port, which several connections may share.
pub(crate) fn call_from(from: &Netns, port: u16, to: SocketAddr) -> io::Result<Connection> {
    let SocketAddr::V4(to) = to else {
        return Err(io::Error::other("IPv4 only"));
    };
    let made = from.run_in(|| -> io::Result<TcpStream> {
        let stream = SockFlag::SOCK_CLOEXEC;
        let fd = socket(AddressFamily::Inet, SockType::Stream, stream, None)?;
        setsockopt(&fd, ReuseAddr, &true)?;
        bind(fd.as_raw_fd(), &SockaddrIn::new(0, 0, 0, 0, port))?;
        connect(fd.as_raw_fd(), &SockaddrIn::from(to))?;
        Ok(TcpStream::from(fd))
    });
    Connection::begin(made.unwrap()?)
}

/// Sends one UDP packet and returns the server's name and the client address that it saw.
pub(crate) fn ask(
    from: &Netns,
    to: SocketAddr,
    wait: Duration,
) -> io::Result<(String, SocketAddr)> {
    let any: IpAddr = match to {
        SocketAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
        SocketAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
    };
    let socket = from.run_in(|| UdpSocket::bind((any, 0))).unwrap()?;
    socket.connect(to)?;
    socket.set_read_timeout(Some(wait))?;
    socket.send(b"?")?;
    let mut buffer = [0; 128];
    let length = socket.recv(&mut buffer)?;
    split(&String::from_utf8_lossy(&buffer[..length]))
}
