//! Passes the listening sockets from one router process to the next, so that no connection is
//! refused (hot restart).
//!
//! The new process requests the sockets once it has its routes. The old one keeps serving until
//! then, and stops accepting when the new one confirms that it has started.

use rustix::net::{
    RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SendAncillaryBuffer,
    SendAncillaryMessage, SendFlags,
};
use std::io;
use std::io::{IoSlice, IoSliceMut};
use std::mem::MaybeUninit;
use std::net::TcpListener;
use std::os::fd::{BorrowedFd, OwnedFd};
use std::path::Path;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt, Interest};
use tokio::net::UnixStream;
use tokio::time::timeout;

/// Maximum number of sockets per message.
const SOCKETS_PER_MESSAGE: usize = 32;
/// Message types: a batch of sockets, the end of the sockets, and the confirmation of the takeover.
const SOCKETS: u8 = b's';
const LAST: u8 = b'l';
const TAKEN: u8 = b't';
/// Timeout for the peer process, which does nothing else during the handover.
const TIMEOUT: Duration = Duration::from_secs(2);

/// The previous router process, which may still have open connections.
#[derive(Debug)]
pub(crate) struct Predecessor(UnixStream);

impl Predecessor {
    /// Confirms the takeover, so that the previous process stops accepting.
    pub(crate) async fn confirm_takeover(&mut self) -> io::Result<()> {
        self.0.write_all(&[TAKEN]).await
    }

    /// Waits for the previous process to exit.
    pub(crate) async fn exited(&mut self) {
        // A read error also means that it has exited.
        while self.0.read(&mut [0]).await.is_ok_and(|read| read > 0) {}
    }
}

/// Requests the sockets of the process listening at `path`; `None` if there is no such process.
pub(crate) async fn take(path: &Path) -> io::Result<Option<(Vec<TcpListener>, Predecessor)>> {
    let stream = match UnixStream::connect(path).await {
        Ok(stream) => stream,
        Err(error) => {
            let none = [io::ErrorKind::NotFound, io::ErrorKind::ConnectionRefused];
            return none.contains(&error.kind()).then_some(None).ok_or(error);
        }
    };
    let receiving = async {
        let mut sockets = Vec::new();
        loop {
            let (kind, batch) = stream.async_io(Interest::READABLE, || receive(&stream)).await?;
            sockets.extend(batch.into_iter().map(TcpListener::from));
            match kind {
                SOCKETS => {}
                LAST => return Ok(sockets),
                _ => return Err(io::Error::from(io::ErrorKind::InvalidData)),
            }
        }
    };
    let sockets = timeout(TIMEOUT, receiving).await??;
    Ok(Some((sockets, Predecessor(stream))))
}

/// Sends the sockets to the next process, and waits until it accepts connections.
pub(crate) async fn give(next: &mut UnixStream, sockets: &[BorrowedFd<'_>]) -> io::Result<()> {
    // These few bytes always fit into the send buffer of a new connection.
    for batch in sockets.chunks(SOCKETS_PER_MESSAGE) {
        send(next, SOCKETS, batch)?;
    }
    send(next, LAST, &[])?;
    match timeout(TIMEOUT, next.read_u8()).await?? {
        TAKEN => Ok(()),
        _ => Err(io::ErrorKind::InvalidData.into()),
    }
}

fn send(to: &UnixStream, kind: u8, sockets: &[BorrowedFd<'_>]) -> io::Result<()> {
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(SOCKETS_PER_MESSAGE))];
    let mut control = SendAncillaryBuffer::new(&mut space);
    if !sockets.is_empty() && !control.push(SendAncillaryMessage::ScmRights(sockets)) {
        return Err(io::Error::other("too many sockets in a message"));
    }
    rustix::net::sendmsg(to, &[IoSlice::new(&[kind])], &mut control, SendFlags::NOSIGNAL)?;
    Ok(())
}

/// Receives one byte, and the sockets that came with it.
fn receive(from: &UnixStream) -> io::Result<(u8, Vec<OwnedFd>)> {
    let mut kind = [0];
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(SOCKETS_PER_MESSAGE))];
    let mut control = RecvAncillaryBuffer::new(&mut space);
    let received = rustix::net::recvmsg(
        from,
        &mut [IoSliceMut::new(&mut kind)],
        &mut control,
        RecvFlags::CMSG_CLOEXEC,
    )?;
    let mut sockets = Vec::new();
    for message in control.drain() {
        if let RecvAncillaryMessage::ScmRights(some) = message {
            sockets.extend(some);
        }
    }
    let [kind] = kind;
    match received.bytes {
        0 => Err(io::ErrorKind::UnexpectedEof.into()),
        _ => Ok((kind, sockets)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::Ipv4Addr;
    use std::os::fd::AsFd;
    use tokio::net::UnixListener;

    #[tokio::test]
    async fn sockets_are_sent_in_batches_and_keep_their_ports() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("h.sock");
        let listener = UnixListener::bind(&path).unwrap();
        let bind = || TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let sockets: Vec<TcpListener> = (0..SOCKETS_PER_MESSAGE + 3).map(|_| bind()).collect();
        let giving = async {
            let (mut next, _) = listener.accept().await.unwrap();
            let fds: Vec<BorrowedFd<'_>> = sockets.iter().map(AsFd::as_fd).collect();
            give(&mut next, &fds).await.unwrap();
        };
        let taking = async {
            let (taken, mut earlier) = take(&path).await.unwrap().unwrap();
            earlier.confirm_takeover().await.unwrap();
            // The other end is dropped with the future above.
            earlier.exited().await;
            taken
        };
        let ((), taken) = tokio::join!(giving, taking);
        let ports = |sockets: &[TcpListener]| -> Vec<u16> {
            let port = |socket: &TcpListener| socket.local_addr().unwrap().port();
            sockets.iter().map(port).collect()
        };
        assert_eq!(ports(&taken), ports(&sockets));
    }

    #[tokio::test]
    async fn without_a_previous_process_there_are_no_sockets() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("h.sock");
        assert!(take(&path).await.unwrap().is_none());
        drop(UnixListener::bind(&path).unwrap());
        assert!(take(&path).await.unwrap().is_none());
    }
}
