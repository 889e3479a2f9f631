//! Simulates a TCP connection.

use crate::net::{Net, SimAddr};
use bytes::{Buf, Bytes};
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker, ready};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Instant, Sleep, sleep_until};
use tonic::transport::server::Connected;

/// Both directions of a connection.
#[derive(Debug)]
pub(super) struct Connection {
    net: Net,
    /// Machines of the two ends: the client, the server.
    places: [SimAddr; 2],
    /// Data sent by each end.
    from: [Mutex<Direction>; 2],
}

#[derive(Debug, Default)]
struct Direction {
    packets: VecDeque<(Instant, Bytes)>,
    last: Option<Instant>,
    /// The sender has closed its direction.
    ended: bool,
    /// The sender's process is dead.
    dead: bool,
    reader: Option<Waker>,
}

impl Direction {
    fn wake(&mut self) {
        if let Some(reader) = self.reader.take() {
            reader.wake();
        }
    }
}

impl Connection {
    /// Marks the side of a dead process; the other side gets a reset.
    pub(super) fn die(&self, place: SimAddr) {
        for (end, whose) in self.places.iter().enumerate() {
            if *whose == place {
                let mut outgoing = self.from[end].lock();
                outgoing.dead = true;
                outgoing.ended = true;
                outgoing.wake();
                let mut incoming = self.from[1 - end].lock();
                incoming.packets.clear();
                incoming.wake();
            }
        }
    }

    /// Wakes the readers and writers of both ends.
    pub(super) fn wake(&self) {
        for direction in &self.from {
            direction.lock().wake();
        }
    }
}

/// One end of a connection.
#[derive(Debug)]
pub struct SimStream {
    line: Arc<Connection>,
    end: usize,
    sleep: Option<Pin<Box<Sleep>>>,
}

pub(super) fn pair(
    net: Net,
    opener: SimAddr,
    acceptor: SimAddr,
) -> (SimStream, SimStream, Arc<Connection>) {
    let line = Arc::new(Connection {
        net,
        places: [opener, acceptor],
        from: [Mutex::default(), Mutex::default()],
    });
    let end = |end| SimStream { line: Arc::clone(&line), end, sleep: None };
    (end(0), end(1), Arc::clone(&line))
}

impl SimStream {
    fn outgoing(&self) -> &Mutex<Direction> {
        &self.line.from[self.end]
    }

    fn incoming(&self) -> &Mutex<Direction> {
        &self.line.from[1 - self.end]
    }

    fn is_dead(&self) -> bool {
        self.outgoing().lock().dead
    }
}

fn broken() -> io::Error {
    io::Error::from(io::ErrorKind::BrokenPipe)
}

impl AsyncRead for SimStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        loop {
            if self.is_dead() {
                return Poll::Ready(Err(broken()));
            }
            if let Some(sleep) = &mut self.sleep {
                ready!(sleep.as_mut().poll(context));
                self.sleep = None;
            }
            let line = Arc::clone(&self.line);
            let [from, to] = [line.places[1 - self.end], line.places[self.end]];
            let cut = line.net.is_cut(from, to);
            let mut incoming = self.incoming().lock();
            let arrives = incoming.packets.front().map(|(at, _)| *at);
            let now = Instant::now();
            match arrives {
                Some(at) if !cut && at <= now => {
                    if let Some((_, bytes)) = incoming.packets.front_mut() {
                        let len = bytes.len().min(buffer.remaining());
                        buffer.put_slice(&bytes[..len]);
                        bytes.advance(len);
                        if bytes.is_empty() {
                            incoming.packets.pop_front();
                        }
                    }
                    return Poll::Ready(Ok(()));
                }
                Some(at) if !cut => {
                    // A reset arrives before the remaining data.
                    incoming.reader = Some(context.waker().clone());
                    drop(incoming);
                    self.sleep = Some(Box::pin(sleep_until(at)));
                }
                None if !cut && incoming.dead => {
                    return Poll::Ready(Err(io::Error::from(io::ErrorKind::ConnectionReset)));
                }
                None if !cut && incoming.ended => return Poll::Ready(Ok(())),
                Some(_) | None => {
                    incoming.reader = Some(context.waker().clone());
                    return Poll::Pending;
                }
            }
        }
    }
}

impl AsyncWrite for SimStream {
    fn poll_write(
        self: Pin<&mut Self>,
        _: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let gone = {
            let incoming = self.incoming().lock();
            incoming.dead && incoming.packets.is_empty()
        };
        let delay = self.line.net.delay();
        let mut outgoing = self.outgoing().lock();
        if outgoing.ended || gone {
            return Poll::Ready(Err(broken()));
        }
        let now = Instant::now();
        let at = outgoing.last.map_or(now + delay, |last| last.max(now + delay));
        outgoing.last = Some(at);
        outgoing.packets.push_back((at, Bytes::copy_from_slice(bytes)));
        outgoing.wake();
        Poll::Ready(Ok(bytes.len()))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        let mut outgoing = self.outgoing().lock();
        outgoing.ended = true;
        outgoing.wake();
        Poll::Ready(Ok(()))
    }
}

impl Drop for SimStream {
    fn drop(&mut self) {
        let mut outgoing = self.outgoing().lock();
        outgoing.ended = true;
        outgoing.wake();
    }
}

/// Peer address that a server sees.
impl Connected for SimStream {
    type ConnectInfo = SimAddr;

    fn connect_info(&self) -> SimAddr {
        self.line.places[1 - self.end]
    }
}
