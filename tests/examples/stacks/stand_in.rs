//! The program of all images: answers on the ports of the stack files, whatever it was told to do.

use std::io::{Read, Write};
use std::net::{Ipv6Addr, TcpListener, TcpStream, UdpSocket};
use std::process::ExitCode;
use std::time::Duration;

/// Variable of the images with the ports.
pub(crate) const PORTS: &str = "STAND_IN_PORTS";

/// A client that says nothing must not keep others waiting for ever.
const PATIENCE: Duration = Duration::from_secs(2);

/// The ports of this container, if it is one.
#[expect(clippy::disallowed_methods, reason = "files replace the arguments of their images")]
pub(crate) fn ports() -> Option<String> {
    std::env::var(PORTS).ok()
}

/// Answers with the number of the port, until it is killed.
pub(crate) fn serve(ports: &str) -> ExitCode {
    let ports = ports.split(',').filter_map(|port| port.parse::<u16>().ok());
    std::thread::scope(|scope| {
        for port in ports {
            scope.spawn(move || {
                if let Err(error) = listen(port) {
                    eprintln!("port {port}: {error}");
                }
            });
            // A task counts as running when all of its published ports are open, those of UDP too.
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
        // Some only look whether anybody is there.
        let _ = answer(client?, port);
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

fn answer(mut client: TcpStream, port: u16) -> std::io::Result<()> {
    client.set_read_timeout(Some(PATIENCE))?;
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
