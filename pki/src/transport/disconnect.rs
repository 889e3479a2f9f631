//! Closes an open connection on an event, such as a revocation or an expired certificate.

use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::{fmt, io};

/// The event that closes a connection.
pub(super) enum Disconnect {
    Awaited(Pin<Box<dyn Future<Output = io::ErrorKind> + Send>>),
    Happened(io::ErrorKind),
}

impl Disconnect {
    pub(super) fn new(event: impl Future<Output = io::ErrorKind> + Send + 'static) -> Self {
        Self::Awaited(Box::pin(event))
    }

    /// Fails once the connection must be closed. Call it before every read: HTTP/2 always has a
    /// read outstanding, so the task is woken immediately.
    pub(super) fn check(&mut self, context: &mut Context<'_>) -> io::Result<()> {
        if let Self::Awaited(event) = self
            && let Poll::Ready(kind) = event.as_mut().poll(context)
        {
            *self = Self::Happened(kind);
        }
        match self {
            Self::Awaited(_) => Ok(()),
            Self::Happened(kind) => Err((*kind).into()),
        }
    }
}

impl fmt::Debug for Disconnect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Awaited(_) => f.write_str("Awaited"),
            Self::Happened(kind) => write!(f, "Happened({kind})"),
        }
    }
}
