//! Brings the body of an answer to the client, and notices when it has ended.

use crate::filter::Gzip;
use crate::proxy::Alarm;
use crate::proxy::flow::Flow;
use crate::upstream::{Reply, Transfer};
use bytes::Bytes;
use http_body::{Body, Frame, SizeHint};
use std::error::Error;
use std::io;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll};
use std::time::Duration;

/// Where the body of an answer comes from.
#[derive(Debug)]
pub(crate) enum Payload {
    /// The router.
    Text(Bytes),
    /// A task.
    Task(Download),
}

/// The body of a task's answer.
#[derive(Debug)]
pub(crate) struct Download {
    pub(crate) body: Box<Reply>,
    /// The body of the request, which may still be on its way.
    pub(crate) transfer: Option<Rc<Transfer>>,
    /// How long nothing may come in either direction.
    pub(crate) idle: Duration,
    pub(crate) gzip: Option<Box<Gzip>>,
}

/// The body of an answer.
#[derive(Debug)]
pub(crate) struct Answer {
    payload: Payload,
    flow: Option<Box<Flow>>,
    alarm: Option<Alarm>,
    /// A part was handed over, and nobody has asked for the next one.
    waits_for_client: bool,
    ended: bool,
}

impl Answer {
    /// Sends a body. `None`: the request is followed elsewhere.
    pub(crate) fn new(payload: Payload, flow: Option<Box<Flow>>) -> Self {
        Self { payload, flow, alarm: None, waits_for_client: false, ended: false }
    }

    /// A part goes to the client.
    fn hand_over(&mut self, frame: &Frame<Bytes>) {
        let ended = self.is_end_stream();
        let Some(flow) = &mut self.flow else {
            return;
        };
        flow.sent += frame.data_ref().map_or(0, Bytes::len) as u64;
        if !ended {
            let worker = &flow.client.worker;
            let stall = worker.limits.stall;
            let alarm = self.alarm.get_or_insert_with(|| worker.watch.alarm(stall));
            alarm.set_flag(stall, &flow.client.stuck);
            self.waits_for_client = true;
        }
    }

    /// Nothing came. Ready if that is so for too long.
    fn wait(&mut self, cx: &Context<'_>) -> Poll<()> {
        let (Payload::Task(download), Some(flow)) = (&self.payload, &self.flow) else {
            return Poll::Pending;
        };
        let watch = &flow.client.worker.watch;
        let alarm = self.alarm.get_or_insert_with(|| watch.alarm(download.idle));
        while alarm.poll(cx).is_ready() {
            let moved = download.transfer.as_ref().map(|transfer| transfer.silent());
            match moved.and_then(|silent| download.idle.checked_sub(silent)) {
                // The client is still sending.
                Some(left) if !left.is_zero() => alarm.set(left),
                Some(_) | None => return Poll::Ready(()),
            }
        }
        Poll::Pending
    }
}

impl Body for Answer {
    type Data = Bytes;
    type Error = Box<dyn Error + Send + Sync>;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Self::Error>>> {
        let this = &mut *self;
        if std::mem::take(&mut this.waits_for_client)
            && let (Some(alarm), Payload::Task(download)) = (&this.alarm, &this.payload)
        {
            alarm.set(download.idle);
        }
        let polled = match &mut this.payload {
            Payload::Text(text) if text.is_empty() => Poll::Ready(None),
            Payload::Text(text) => Poll::Ready(Some(Ok(Frame::data(std::mem::take(text))))),
            Payload::Task(download) => match &mut download.gzip {
                Some(gzip) => gzip.poll_frame(&mut download.body, cx),
                None => Pin::new(&mut download.body).poll_frame(cx),
            },
        };
        match polled {
            Poll::Ready(Some(Ok(frame))) => {
                this.hand_over(&frame);
                Poll::Ready(Some(Ok(frame)))
            }
            Poll::Ready(Some(Err(error))) => {
                if let Some(flow) = &mut this.flow {
                    flow.error = "broke-off";
                }
                Poll::Ready(Some(Err(error)))
            }
            Poll::Ready(None) => {
                this.ended = true;
                Poll::Ready(None)
            }
            Poll::Pending => this.wait(cx).map(|()| {
                if let Some(flow) = &mut this.flow {
                    flow.error = "timeout";
                }
                let error = io::Error::new(io::ErrorKind::TimedOut, "the task fell silent");
                Some(Err(error.into()))
            }),
        }
    }

    fn is_end_stream(&self) -> bool {
        match &self.payload {
            Payload::Text(text) => text.is_empty(),
            Payload::Task(download) => match &download.gzip {
                Some(gzip) => gzip.has_ended(),
                None => download.body.is_end_stream(),
            },
        }
    }

    fn size_hint(&self) -> SizeHint {
        match &self.payload {
            Payload::Text(text) => SizeHint::with_exact(text.len() as u64),
            Payload::Task(download) if download.gzip.is_some() => SizeHint::default(),
            Payload::Task(download) => download.body.size_hint(),
        }
    }
}

impl Drop for Answer {
    fn drop(&mut self) {
        let whole = self.ended || self.is_end_stream();
        if let Some(flow) = &mut self.flow
            && !whole
            && flow.error.is_empty()
        {
            flow.error = "client-gone";
        }
        if let Payload::Task(download) = &mut self.payload
            && whole
        {
            download.body.give_back();
        }
    }
}
