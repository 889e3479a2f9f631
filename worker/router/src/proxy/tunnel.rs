//! Tunnels upgraded connections, such as WebSockets.

use crate::proxy::request_context::Flow;
use hyper::upgrade::OnUpgrade;
use hyper_util::rt::TokioIo;
use std::cell::Cell;
use std::io;
use std::pin::{Pin, pin};
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf, copy_bidirectional};

/// Copies bytes between a client and a task until they close, or the tunnel is idle for `idle`.
pub(crate) async fn tunnel(
    mut flow: Box<Flow>,
    client: OnUpgrade,
    task: OnUpgrade,
    idle: Duration,
) {
    let Ok((client, task)) = tokio::try_join!(client, task) else {
        flow.error = "client-gone";
        return;
    };
    let [of_client, of_task] = [Seen::default(), Seen::default()];
    let mut client = Watched(TokioIo::new(client), &of_client);
    let mut task = Watched(TokioIo::new(task), &of_task);
    let alarm = flow.client.worker.watch.alarm(idle);
    let mut seen = 0;
    {
        let mut copied = pin!(copy_bidirectional(&mut client, &mut task));
        std::future::poll_fn(|cx| {
            // Errors are normal here: many clients simply reset the connection.
            if copied.as_mut().poll(cx).is_ready() {
                return Poll::Ready(());
            }
            // Chromium never closes its side of a stream, which would count against its stream
            // limit.
            if flow.client.http2 && of_client.shut_down.get() {
                return Poll::Ready(());
            }
            while alarm.poll(cx).is_ready() {
                let all = of_client.read.get() + of_task.read.get();
                if all == seen {
                    return Poll::Ready(());
                }
                seen = all;
                alarm.set(idle);
            }
            Poll::Pending
        })
        .await;
    }
    flow.sent = of_task.read.get();
}

/// The activity at one end of the tunnel.
#[derive(Default)]
struct Seen {
    /// Bytes read from this end.
    read: Cell<u64>,
    /// True once the write side has been shut down.
    shut_down: Cell<bool>,
}

/// A stream that records its activity.
struct Watched<'a, I>(I, &'a Seen);

impl<I: AsyncRead + Unpin> AsyncRead for Watched<'_, I> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buf.remaining();
        ready!(Pin::new(&mut self.0).poll_read(cx, buf))?;
        let read = before - buf.remaining();
        self.1.read.set(self.1.read.get() + read as u64);
        Poll::Ready(Ok(()))
    }
}

impl<I: AsyncWrite + Unpin> AsyncWrite for Watched<'_, I> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(cx, buf)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(Pin::new(&mut self.0).poll_shutdown(cx))?;
        self.1.shut_down.set(true);
        Poll::Ready(Ok(()))
    }
}
