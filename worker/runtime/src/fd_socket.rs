//! Sends messages with file descriptors between the daemon and the processes that it starts.
//!
//! The kernel never restarts a call on a socket with a timeout after a signal, such as the SIGCHLD of
//! any other process, so these calls retry by themselves.

use rustix::io::retry_on_intr;
use rustix::net::{
    RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SendAncillaryBuffer,
    SendAncillaryMessage, SendFlags,
};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::io;
use std::io::{IoSlice, IoSliceMut, Read, Write};
use std::mem::MaybeUninit;
use std::os::fd::{BorrowedFd, OwnedFd};
use std::os::unix::net::UnixStream;

/// Maximum number of file descriptors in a message: stdin, stdout and stderr.
const MAX_FDS: usize = 3;
/// Maximum message size in bytes: enough for an escaped command with its environment.
const MAX_BYTES: usize = 8 << 20;

/// Sends a message with up to three file descriptors.
pub(crate) fn send(
    socket: &UnixStream,
    message: &impl Serialize,
    fds: &[BorrowedFd<'_>],
) -> io::Result<()> {
    let bytes = encode(message)?;
    let (length, body) = bytes.split_at(4);
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(MAX_FDS))];
    let mut control = SendAncillaryBuffer::new(&mut space);
    if !fds.is_empty() && !control.push(SendAncillaryMessage::ScmRights(fds)) {
        return Err(io::Error::other("too many file descriptors"));
    }
    // These few bytes are never split by a short write.
    retry_on_intr(|| {
        rustix::net::sendmsg(socket, &[IoSlice::new(length)], &mut control, SendFlags::NOSIGNAL)
    })?;
    let mut socket = socket;
    socket.write_all(body)
}

/// Receives a message.
pub(crate) fn receive<T: DeserializeOwned>(socket: &UnixStream) -> io::Result<(T, Vec<OwnedFd>)> {
    let mut length = [0; 4];
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(MAX_FDS))];
    let mut control = RecvAncillaryBuffer::new(&mut space);
    let received = retry_on_intr(|| {
        rustix::net::recvmsg(
            socket,
            &mut [IoSliceMut::new(&mut length)],
            &mut control,
            RecvFlags::CMSG_CLOEXEC | RecvFlags::WAITALL,
        )
    })?;
    let mut fds = Vec::new();
    for message in control.drain() {
        if let RecvAncillaryMessage::ScmRights(some) = message {
            fds.extend(some);
        }
    }
    if received.bytes < length.len() {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    let length = usize::try_from(u32::from_le_bytes(length)).map_err(io::Error::other)?;
    if length > MAX_BYTES {
        return Err(io::ErrorKind::InvalidData.into());
    }
    let mut body = vec![0; length];
    let mut socket = socket;
    socket.read_exact(&mut body)?;
    Ok((serde_json::from_slice(&body)?, fds))
}

/// Encodes a message with its length.
fn encode(message: &impl Serialize) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; 4];
    serde_json::to_writer(&mut bytes, message)?;
    let length = u32::try_from(bytes.len() - 4).map_err(io::Error::other)?;
    let (head, _) = bytes.split_at_mut(4);
    head.copy_from_slice(&length.to_le_bytes());
    Ok(bytes)
}

/// Decodes a complete message; `None` if it is incomplete or invalid.
pub(crate) fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Option<T> {
    let (_, body) = bytes.split_first_chunk::<4>()?;
    serde_json::from_slice(body).ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use nix::sys::signal::{Signal, kill};
    use std::fs::File;
    use std::os::fd::AsFd;
    use std::thread;
    use std::time::Duration;
    use tokio::signal::unix::{SignalKind, signal};

    const TIMEOUT: Option<Duration> = Some(Duration::from_secs(60));

    /// Runs `blocked` while its thread receives signals, and `unblock` after the last of them.
    fn under_signals<T>(blocked: impl FnOnce() -> T, unblock: impl FnOnce() + Send) -> T {
        let _handler = signal(SignalKind::child()).unwrap();
        let waiter = nix::unistd::gettid();
        thread::scope(|scope| {
            scope.spawn(move || {
                for _ in 0..20 {
                    thread::sleep(Duration::from_millis(5));
                    kill(waiter, Signal::SIGCHLD).unwrap();
                }
                unblock();
            });
            blocked()
        })
    }

    #[tokio::test]
    async fn a_signal_does_not_end_the_wait_for_a_message() {
        let (here, there) = UnixStream::pair().unwrap();
        here.set_read_timeout(TIMEOUT).unwrap();
        let received = under_signals(|| receive::<u8>(&here), || send(&there, &7, &[]).unwrap());
        assert_eq!(received.unwrap().0, 7);
    }

    #[tokio::test]
    async fn a_signal_does_not_end_the_wait_for_room_to_send() {
        let (here, there) = UnixStream::pair().unwrap();
        here.set_write_timeout(TIMEOUT).unwrap();
        let fill = || rustix::net::send(&here, &[0; 4096], SendFlags::DONTWAIT).ok();
        let mut queued = vec![0; std::iter::from_fn(fill).sum()];
        under_signals(|| send(&here, &7, &[]), || (&there).read_exact(&mut queued).unwrap())
            .unwrap();
        assert_eq!(receive::<u8>(&there).unwrap().0, 7);
    }

    #[test]
    fn a_message_arrives_with_its_descriptors() {
        let (here, there) = UnixStream::pair().unwrap();
        let (mut reader, writer) = io::pipe().unwrap();
        send(&here, &"hello".to_owned(), &[writer.as_fd()]).unwrap();
        drop(writer);
        let (text, fds) = receive::<String>(&there).unwrap();
        assert_eq!((text.as_str(), fds.len()), ("hello", 1));
        for fd in fds {
            File::from(fd).write_all(b"from there").unwrap();
        }
        let mut read = String::new();
        reader.read_to_string(&mut read).unwrap();
        assert_eq!(read, "from there");
    }

    #[test]
    fn a_closed_socket_or_a_wrong_length_is_an_error() {
        let (here, there) = UnixStream::pair().unwrap();
        (&here).write_all(&u32::MAX.to_le_bytes()).unwrap();
        assert!(receive::<String>(&there).is_err());
        drop(here);
        assert!(receive::<String>(&there).is_err());
        assert_eq!(decode::<String>(b"\x04\0\0\0\"a"), None);
    }
}
