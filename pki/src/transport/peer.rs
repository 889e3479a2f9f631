//! Identifies the peer of an accepted connection.

use std::io;
use std::net::SocketAddr;
use std::os::fd::AsFd;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio_rustls::server::TlsStream;
use tonic::transport::server::Connected;

use crate::transport::disconnect::Disconnect;
use crate::transport::handshake_queue::Purpose;
use crate::{NodeIdentity, UserProof};

/// The peer of the connection that a call came in on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerIdentity {
    /// The node, authenticated by its certificate; `None` for a client without one, such as a
    /// joining node.
    pub node: Option<NodeIdentity>,
    /// The user, authenticated by their certificate; the cluster's state says whether the user
    /// still exists.
    pub user: Option<Arc<UserProof>>,
    /// Remote address of the connection.
    pub remote: SocketAddr,
    /// The node was revoked: the server must only report that to it, and do nothing else.
    pub revoked: bool,
}

/// Returns the peer of the call whose request has these extensions; `None` when the call did not
/// come in over [`serve_incoming`](crate::serve_incoming), for example over the local socket.
pub fn peer_of(extensions: &http::Extensions) -> Option<PeerIdentity> {
    extensions.get::<PeerIdentity>().cloned()
}

/// An accepted connection after its handshake.
#[derive(Debug)]
pub struct ServerStream {
    pub(super) tls: TlsStream<TcpStream>,
    pub(super) peer: PeerIdentity,
    pub(super) purpose: Purpose,
    pub(super) congested: bool,
    pub(super) disconnect: Disconnect,
    /// Remaining bytes that the peer may send; `None`: unlimited.
    pub(super) left: Option<usize>,
}

impl ServerStream {
    /// Returns true if the peer has opened this as a [`consensus_channel`](crate::consensus_channel).
    pub fn is_for_consensus(&self) -> bool {
        self.purpose == Purpose::Consensus
    }

    /// Returns true if so many clients were connecting that others may not have got through.
    pub fn was_congested(&self) -> bool {
        self.congested
    }

    /// Moves the connection to the current runtime. Otherwise it would get its events only when the
    /// one that accepted it has time.
    ///
    /// # Errors
    /// No file descriptor is left.
    pub fn rebind(mut self) -> io::Result<Self> {
        let socket = self.tls.get_mut().0;
        *socket = TcpStream::from_std(socket.as_fd().try_clone_to_owned()?.into())?;
        Ok(self)
    }

    /// Returns the peer.
    pub fn peer(&self) -> PeerIdentity {
        self.peer.clone()
    }
}

/// Returns the error for a client without a certificate that sent more than allowed.
fn byte_limit_error() -> io::Error {
    io::Error::new(
        io::ErrorKind::QuotaExceeded,
        "a client without a certificate sent too much data",
    )
}

impl Connected for ServerStream {
    type ConnectInfo = PeerIdentity;

    fn connect_info(&self) -> PeerIdentity {
        self.peer.clone()
    }
}

impl AsyncRead for ServerStream {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        this.disconnect.check(context)?;
        let before = buffer.filled().len();
        let read = Pin::new(&mut this.tls).poll_read(context, buffer);
        if let Some(left) = &mut this.left {
            let came = buffer.filled().len().saturating_sub(before);
            *left = left.checked_sub(came).ok_or_else(byte_limit_error)?;
        }
        read
    }
}

impl AsyncWrite for ServerStream {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.get_mut().tls).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.get_mut().tls).poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.tls.is_write_vectored()
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().tls).poll_flush(context)
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().tls).poll_shutdown(context)
    }
}
