//! Tunnels upgraded connections, such as WebSockets.

use crate::proxy::request_context::RequestContext;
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
    mut context: Box<RequestContext>,
    client: OnUpgrade,
    task: OnUpgrade,
    idle: Duration,
) {
    let Ok((client, task)) = tokio::try_join!(client, task) else {
        context.error = "client-gone";
        return;
    };
    let [client_activity, task_activity] = [Activity::default(), Activity::default()];
    let mut client = Tracked(TokioIo::new(client), &client_activity);
    let mut task = Tracked(TokioIo::new(task), &task_activity);
    let timer = context.client.worker.timers.timer(idle);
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
            if context.client.http2 && client_activity.shut_down.get() {
                return Poll::Ready(());
            }
            while timer.poll(cx).is_ready() {
                let all = client_activity.read.get() + task_activity.read.get();
                if all == seen {
                    return Poll::Ready(());
                }
                seen = all;
                timer.set(idle);
            }
            Poll::Pending
        })
        .await;
    }
    context.sent = task_activity.read.get();
}

/// The activity at one end of the tunnel.
#[derive(Default)]
struct Activity {
    /// Bytes read from this end.
    read: Cell<u64>,
    /// True once the write side has been shut down.
    shut_down: Cell<bool>,
}

/// A stream that records its activity.
struct Tracked<'a, I>(I, &'a Activity);

impl<I: AsyncRead + Unpin> AsyncRead for Tracked<'_, I> {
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

impl<I: AsyncWrite + Unpin> AsyncWrite for Tracked<'_, I> {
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
