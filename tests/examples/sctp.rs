//! A server and a client of SCTP, for guests: their kernel speaks it, and few programs do.
//!
//! `sctp serve PORT` tells each caller from which address it was called, and `sctp ask ADDRESS` prints that.
#![forbid(unsafe_code)]

use anyhow::bail;
use socket2::{Domain, Protocol, Socket, Type};
use std::io::Write;
use std::net::{Ipv6Addr, SocketAddr, TcpListener, TcpStream};

fn main() -> anyhow::Result<()> {
    let words: Vec<String> = std::env::args().skip(1).collect();
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    match words[..] {
        ["serve", port] => serve(port.parse()?),
        ["ask", to] => ask(to.parse()?),
        _ => bail!("write: sctp serve PORT, or sctp ask ADDRESS:PORT"),
    }
}

/// To the library one with one association at a time is like a socket of TCP.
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
    let said = std::io::read_to_string(TcpStream::from(socket))?;
    println!("{}", said.trim());
    Ok(())
}
