//! An SCTP server and client for tests in guests, whose kernel supports SCTP. Few standard tools
//! do.
//!
//! `sctp serve PORT` responds with the address of each client, and `sctp ask ADDRESS` prints that
//! response.
#![forbid(unsafe_code)]

use anyhow::bail;
use socket2::{Domain, Protocol, Socket, Type};
use std::io::Write;
use std::net::{Ipv6Addr, SocketAddr, TcpListener, TcpStream};

fn main() -> anyhow::Result<()> {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let args: Vec<&str> = args.iter().map(String::as_str).collect();
    match args[..] {
        ["serve", port] => serve(port.parse()?),
        ["ask", to] => ask(to.parse()?),
        _ => bail!("usage: sctp serve PORT, or sctp ask ADDRESS:PORT"),
    }
}

/// The standard library can use a one-to-one SCTP socket like a TCP socket.
fn socket(at: SocketAddr) -> std::io::Result<Socket> {
    Socket::new(Domain::for_address(at), Type::STREAM, Some(Protocol::SCTP))
}

fn serve(port: u16) -> anyhow::Result<()> {
    let at = SocketAddr::from((Ipv6Addr::UNSPECIFIED, port));
    let listener = socket(at)?;
    listener.bind(&at.into())?;
    listener.listen(16)?;
    let listener = TcpListener::from(listener);
    loop {
        let (mut stream, from) = listener.accept()?;
        writeln!(stream, "{}", from.ip().to_canonical())?;
    }
}

fn ask(to: SocketAddr) -> anyhow::Result<()> {
    let socket = socket(to)?;
    socket.connect(&to.into())?;
    let output = std::io::read_to_string(TcpStream::from(socket))?;
    println!("{}", output.trim());
    Ok(())
}
