//! Implements a minimal TCP server for connection benchmarks.

use anyhow::Context;
use nix::sys::socket::{Backlog, Shutdown, listen, shutdown};
use std::io::{ErrorKind, Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::os::fd::AsRawFd;
use std::thread;
use std::thread::JoinHandle;
use weft_kernel::netns::Netns;

/// Listen backlog: the kernel's maximum.
const BACKLOG: i32 = 4096;

/// A TCP server in a namespace, which handles one connection after the other. Stopped when dropped.
#[derive(Debug)]
pub(crate) struct Server {
    listener: TcpListener,
    thread: Option<JoinHandle<()>>,
}

impl Server {
    /// Closes each connection immediately.
    pub(crate) fn closing(netns: &Netns, port: u16) -> anyhow::Result<Server> {
        Server::new(netns, port, drop)
    }

    /// Echoes each byte.
    pub(crate) fn echoing(netns: &Netns, port: u16) -> anyhow::Result<Server> {
        Server::new(netns, port, |mut stream| {
            let mut byte = [0];
            let ready = stream.set_nodelay(true).is_ok();
            while ready && stream.read_exact(&mut byte).is_ok() && stream.write_all(&byte).is_ok() {
            }
        })
    }

    fn new(netns: &Netns, port: u16, serve: fn(TcpStream)) -> anyhow::Result<Server> {
        let bind = || TcpListener::bind(SocketAddr::from((Ipv4Addr::UNSPECIFIED, port)));
        let listener = netns.run_in(bind)?.context("listen")?;
        // A full backlog would delay clients by a second.
        listen(&listener, Backlog::new(BACKLOG)?)?;
        let own = listener.try_clone()?;
        let thread = thread::Builder::new().spawn(move || {
            loop {
                match own.accept() {
                    Ok((stream, _)) => serve(stream),
                    // Shut down.
                    Err(error) if error.kind() == ErrorKind::InvalidInput => return,
                    // The client gave up.
                    Err(_) => {}
                }
            }
        })?;
        Ok(Server { listener, thread: Some(thread) })
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let ended = shutdown(self.listener.as_raw_fd(), Shutdown::Both);
        if let (Ok(()), Some(thread)) = (ended, self.thread.take()) {
            drop(thread.join());
        }
    }
}
