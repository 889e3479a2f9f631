//! The stub server in all images: responds on the ports of the stack files, and ignores its
//! arguments.

use std::io::{Read, Write};
use std::net::{Ipv6Addr, TcpListener, TcpStream, UdpSocket};
use std::process::ExitCode;
use std::time::Duration;

/// Environment variable of the images that lists the ports.
pub(crate) const PORTS: &str = "STAND_IN_PORTS";

/// An idle client must not block the others forever.
const TIMEOUT: Duration = Duration::from_secs(2);

/// Returns the ports to serve, if this process runs in a container.
#[expect(clippy::disallowed_methods, reason = "stack files override the arguments of their images")]
pub(crate) fn ports() -> Option<String> {
    std::env::var(PORTS).ok()
}

/// Responds with the port number, until it is killed.
pub(crate) fn serve(ports: &str) -> ExitCode {
    let ports = ports.split(',').filter_map(|port| port.parse::<u16>().ok());
    std::thread::scope(|scope| {
        for port in ports {
            scope.spawn(move || {
                if let Err(error) = listen(port) {
                    eprintln!("port {port}: {error}");
                }
            });
            // A task counts as running once all of its published ports are open, including UDP
            // ports.
            scope.spawn(move || {
                if let Err(error) = echo(port) {
                    eprintln!("port {port}/udp: {error}");
                }
            });
        }
    });
    ExitCode::FAILURE
}

fn listen(port: u16) -> std::io::Result<()> {
    let listener = TcpListener::bind((Ipv6Addr::UNSPECIFIED, port))?;
    for client in listener.incoming() {
        // Some clients only check that the port is open.
        let _ = respond(client?, port);
    }
    Ok(())
}

fn echo(port: u16) -> std::io::Result<()> {
    let socket = UdpSocket::bind((Ipv6Addr::UNSPECIFIED, port))?;
    let mut datagram = [0; 1500];
    loop {
        let (length, client) = socket.recv_from(&mut datagram)?;
        socket.send_to(&datagram[..length], client)?;
    }
}

fn respond(mut client: TcpStream, port: u16) -> std::io::Result<()> {
    client.set_read_timeout(Some(TIMEOUT))?;
    let mut request = Vec::new();
    let mut part = [0; 1024];
    while !request.windows(4).any(|end| end == b"\r\n\r\n") {
        match client.read(&mut part)? {
            0 => return Ok(()),
            read => request.extend_from_slice(&part[..read]),
        }
    }
    write!(client, "HTTP/1.1 200 OK\r\nconnection: close\r\n\r\nport {port}\n")
}
