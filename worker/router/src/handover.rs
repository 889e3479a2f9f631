//! Hands the listening sockets from one router process to the next, so that no connection is refused.
//!
//! The next process asks for them once it has its routes. The earlier one serves until then, and stops
//! accepting when the next one says that it has begun.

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

/// Sockets in one message.
const BATCH: usize = 32;
/// What a message says: sockets, the end of the sockets, or that they were taken over.
const SOCKETS: u8 = b's';
const LAST: u8 = b'l';
const TAKEN: u8 = b't';
/// Time limit for the other process, which does nothing else meanwhile.
const PATIENCE: Duration = Duration::from_secs(2);

/// The process that served before this one, and may still have open connections.
#[derive(Debug)]
pub(crate) struct Predecessor(UnixStream);

impl Predecessor {
    /// Tells it to stop accepting.
    pub(crate) async fn relieve(&mut self) -> io::Result<()> {
        self.0.write_all(&[TAKEN]).await
    }

    /// Returns when it has ended.
    pub(crate) async fn ended(&mut self) {
        // An error is an end, too.
        while self.0.read(&mut [0]).await.is_ok_and(|read| read > 0) {}
    }
}

/// Asks the process that listens at `path` for its sockets; `None`: there is none.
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
            let (said, batch) = stream.async_io(Interest::READABLE, || receive(&stream)).await?;
            sockets.extend(batch.into_iter().map(TcpListener::from));
            match said {
                SOCKETS => {}
                LAST => return Ok(sockets),
                _ => return Err(io::Error::from(io::ErrorKind::InvalidData)),
            }
        }
    };
    let sockets = timeout(PATIENCE, receiving).await??;
    Ok(Some((sockets, Predecessor(stream))))
}

/// Gives sockets to the next process. Returns when that one accepts connections.
pub(crate) async fn give(next: &mut UnixStream, sockets: &[BorrowedFd<'_>]) -> io::Result<()> {
    // So few bytes always fit into the buffer of a new connection.
    for batch in sockets.chunks(BATCH) {
        send(next, SOCKETS, batch)?;
    }
    send(next, LAST, &[])?;
    match timeout(PATIENCE, next.read_u8()).await?? {
        TAKEN => Ok(()),
        _ => Err(io::ErrorKind::InvalidData.into()),
    }
}

fn send(to: &UnixStream, said: u8, sockets: &[BorrowedFd<'_>]) -> io::Result<()> {
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(BATCH))];
    let mut control = SendAncillaryBuffer::new(&mut space);
    if !sockets.is_empty() && !control.push(SendAncillaryMessage::ScmRights(sockets)) {
        return Err(io::Error::other("too many sockets in a message"));
    }
    rustix::net::sendmsg(to, &[IoSlice::new(&[said])], &mut control, SendFlags::NOSIGNAL)?;
    Ok(())
}

/// Receives one byte, and the sockets that came with it.
fn receive(from: &UnixStream) -> io::Result<(u8, Vec<OwnedFd>)> {
    let mut said = [0];
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(BATCH))];
    let mut control = RecvAncillaryBuffer::new(&mut space);
    let received = rustix::net::recvmsg(
        from,
        &mut [IoSliceMut::new(&mut said)],
        &mut control,
        RecvFlags::CMSG_CLOEXEC,
    )?;
    let mut sockets = Vec::new();
    for message in control.drain() {
        if let RecvAncillaryMessage::ScmRights(some) = message {
            sockets.extend(some);
        }
    }
    let [said] = said;
    match received.bytes {
        0 => Err(io::ErrorKind::UnexpectedEof.into()),
        _ => Ok((said, sockets)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::Ipv4Addr;
    use std::os::fd::AsFd;
    use tokio::net::UnixListener;

    #[tokio::test]
    async fn sockets_go_over_in_several_messages_and_keep_their_ports() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("h.sock");
        let listener = UnixListener::bind(&path).unwrap();
        let bind = || TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let sockets: Vec<TcpListener> = (0..BATCH + 3).map(|_| bind()).collect();
        let giving = async {
            let (mut next, _) = listener.accept().await.unwrap();
            let fds: Vec<BorrowedFd<'_>> = sockets.iter().map(AsFd::as_fd).collect();
            give(&mut next, &fds).await.unwrap();
        };
        let taking = async {
            let (taken, mut earlier) = take(&path).await.unwrap().unwrap();
            earlier.relieve().await.unwrap();
            // The other end is dropped with the future above.
            earlier.ended().await;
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
    async fn without_an_earlier_process_there_is_nothing_to_take() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("h.sock");
        assert!(take(&path).await.unwrap().is_none());
        drop(UnixListener::bind(&path).unwrap());
        assert!(take(&path).await.unwrap().is_none());
    }
}
