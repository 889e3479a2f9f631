//! Relays data between a process in a task and the client's frames, with flow control in both
//! directions.

use futures::{Stream, StreamExt};
use std::pin::pin;
use tokio::io::{AsyncWrite, AsyncWriteExt};
use tokio::sync::mpsc;
use tonic::Status;
use weft_proto::access::{Taken, WINDOW};
use weft_proto::send_queue::{Packing, SendQueue};
use weft_proto::wire;
use weft_proto::wire::AccessFrame;
use weft_proto::wire::access_frame::Kind;
use weft_runtime::access::Ending;
use weft_runtime::{OpenProgram, ProgramEvent};

type Input = Box<dyn AsyncWrite + Send + Unpin>;

/// Relays data until the process exits, and returns how it exited. Returns `None` if the client
/// disconnected, which terminates the process.
pub(super) async fn relay(
    open: OpenProgram,
    packing: Packing,
    mut down: impl Stream<Item = Result<AccessFrame, Status>> + Unpin,
    up: &mpsc::Sender<AccessFrame>,
) -> Option<Ending> {
    let begun = wire::AccessBegun {
        source: open.source.as_ref().map(Into::into),
        ..wire::AccessBegun::default()
    };
    up.send(Kind::Begun(begun).into()).await.ok()?;
    let mut program = open.program;
    // The client may send a full window of chunks before the process has read any.
    let (chunks, queue) = mpsc::channel(WINDOW as usize);
    let mut chunks = Some(chunks);
    let mut writing = pin!(write_input(open.input, queue, up.clone()));
    let (mut written, mut output_ended) = (false, false);
    let mut output = SendQueue::new(packing);
    let mut ending = None;
    loop {
        while let Some(frame) = output.pop() {
            output_ended |= matches!(frame, Kind::End(_));
            up.send(frame.into()).await.ok()?;
        }
        // A connection ends when both of its directions are closed.
        if output.is_empty() && (ending.is_some() || (written && output_ended)) {
            return Some(ending.unwrap_or_default());
        }
        // Every arm is cancel-safe. Output is not read while the queue is full, which blocks the
        // process (backpressure).
        tokio::select! {
            () = &mut writing, if !written => written = true,
            event = program.next(), if output.has_room() && ending.is_none() => match event {
                ProgramEvent::Output(data) => output.push(Kind::Data(data)),
                ProgramEvent::Errors(data) => output.push(Kind::Errors(data)),
                ProgramEvent::OutputEnd => output.push(Kind::End(true)),
                ProgramEvent::Ended(ended) => ending = Some(ended),
            },
            frame = down.next() => match frame?.ok()?.kind {
                Some(Kind::Data(chunk)) => {
                    let sent = chunks.as_ref().map(|chunks| chunks.try_send(chunk));
                    if let Some(Err(mpsc::error::TrySendError::Full(_))) = sent {
                        // The client exceeded the window.
                        return None;
                    }
                }
                Some(Kind::End(_)) => chunks = None,
                Some(Kind::Credit(granted)) => output.grant(granted),
                Some(Kind::Size(size)) => program.resize(size.into()).await,
                Some(Kind::Signal(signal)) => program.signal(signal).await,
                Some(
                    Kind::Start(_)
                    | Kind::NodeId(_)
                    | Kind::Request(_)
                    | Kind::Begun(_)
                    | Kind::Errors(_)
                    | Kind::Ended(_),
                )
                | None => {}
            },
        }
    }
}

/// Writes chunks to the input of a process, and grants credit for more. Once the process has closed
/// its input, chunks are discarded so that the client does not block.
async fn write_input(
    mut input: Option<Input>,
    mut queue: mpsc::Receiver<bytes::Bytes>,
    up: mpsc::Sender<AccessFrame>,
) {
    let mut taken = Taken::default();
    while let Some(chunk) = queue.recv().await {
        if let Some(open) = &mut input
            && (open.write_all(&chunk).await.is_err() || open.flush().await.is_err())
        {
            input = None;
        }
        if let Some(credit) = taken.add() {
            // An error means that the client has disconnected.
            let _ = up.send(Kind::Credit(credit).into()).await;
        }
    }
    if let Some(mut input) = input {
        // The process may have just exited.
        let _ = input.shutdown().await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use async_trait::async_trait;
    use std::collections::VecDeque;
    use std::future::pending;
    use tokio::io::AsyncReadExt;
    use tokio_stream::wrappers::ReceiverStream;
    use weft_proto::access::FRAMES;
    use weft_runtime::Program;

    /// Emits these events, then nothing more.
    struct Script(VecDeque<ProgramEvent>);

    #[async_trait]
    impl Program for Script {
        async fn next(&mut self) -> ProgramEvent {
            match self.0.pop_front() {
                Some(event) => event,
                None => pending().await,
            }
        }
    }

    struct Bed {
        send_down: mpsc::Sender<Result<AccessFrame, Status>>,
        hear: mpsc::Receiver<AccessFrame>,
        input: tokio::io::DuplexStream,
        driven: tokio::task::JoinHandle<Option<Ending>>,
    }

    /// Sets up a fake process whose input pipe holds `room` bytes.
    fn bed(room: usize, events: Vec<ProgramEvent>) -> Bed {
        let (send_down, down) = mpsc::channel(FRAMES);
        let (up, hear) = mpsc::channel(FRAMES);
        let (theirs, input) = tokio::io::duplex(room);
        let open = OpenProgram {
            input: Some(Box::new(theirs)),
            program: Box::new(Script(events.into())),
            source: None,
        };
        let driven = tokio::spawn(async move {
            relay(open, Packing::Bytes, ReceiverStream::new(down), &up).await
        });
        Bed { send_down, hear, input, driven }
    }

    fn output(n: u32) -> ProgramEvent {
        ProgramEvent::Output(n.to_string().into())
    }

    #[tokio::test(start_paused = true)]
    async fn output_is_flow_controlled_and_the_exit_status_comes_last() {
        let ending = Ending { code: 3, message: String::new() };
        let count = WINDOW + 5;
        let mut events: Vec<_> = (0..count).map(output).collect();
        events.push(ProgramEvent::Ended(ending.clone()));
        let mut bed = bed(1, events);
        assert!(matches!(bed.hear.recv().await.unwrap().kind, Some(Kind::Begun(_))));
        for n in 0..WINDOW {
            let expected = Kind::Data(n.to_string().into());
            assert_eq!(bed.hear.recv().await.unwrap().kind, Some(expected));
        }
        // The paused clock advances only once the relay has nothing left to do.
        tokio::time::sleep(std::time::Duration::from_secs(1)).await;
        assert!(!bed.driven.is_finished());
        assert!(bed.hear.is_empty(), "the window is used up");
        bed.send_down.send(Ok(Kind::Credit(8).into())).await.unwrap();
        // What has waited for credit shares a chunk.
        let rest: Vec<_> = (WINDOW..count).map(|n| n.to_string()).collect();
        assert_eq!(bed.hear.recv().await.unwrap().kind, Some(Kind::Data(rest.concat().into())));
        assert_eq!(bed.driven.await.unwrap(), Some(ending));
    }

    #[tokio::test]
    async fn input_and_eof_reach_the_process_and_grant_credit() {
        let mut bed = bed(1 << 20, Vec::new());
        for _ in 0..8 {
            bed.send_down.send(Ok(Kind::Data("ab".into()).into())).await.unwrap();
        }
        bed.send_down.send(Ok(Kind::End(true).into())).await.unwrap();
        let mut read = String::new();
        bed.input.read_to_string(&mut read).await.unwrap();
        assert_eq!(read, "ab".repeat(8));
        assert!(matches!(bed.hear.recv().await.unwrap().kind, Some(Kind::Begun(_))));
        assert_eq!(bed.hear.recv().await.unwrap().kind, Some(Kind::Credit(8)));
        drop(bed.send_down);
        assert_eq!(bed.driven.await.unwrap(), None, "the user left");
    }

    #[tokio::test]
    async fn a_client_that_exceeds_the_window_is_disconnected() {
        let bed = bed(1, Vec::new());
        // One chunk is being written, and a window waits.
        for _ in 0..WINDOW + 2 {
            // The client may already be disconnected.
            let _ = bed.send_down.send(Ok(Kind::Data("ab".into()).into())).await;
            tokio::task::yield_now().await;
        }
        assert_eq!(bed.driven.await.unwrap(), None);
    }

    #[tokio::test]
    async fn a_connection_closes_when_both_directions_are_closed() {
        let mut bed = bed(1, vec![output(1), ProgramEvent::OutputEnd]);
        for _ in 0..2 {
            bed.hear.recv().await.unwrap();
        }
        assert_eq!(bed.hear.recv().await.unwrap().kind, Some(Kind::End(true)));
        assert!(!bed.driven.is_finished());
        bed.send_down.send(Ok(Kind::End(true).into())).await.unwrap();
        assert_eq!(bed.driven.await.unwrap(), Some(Ending::default()));
    }
}
