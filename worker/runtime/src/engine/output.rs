//! Reads the output of a process in a container from its engine.
//!
//! The engine is read only as fast as the client reads, which slows the process down. But Docker
//! discards what it has not passed on two seconds after the exit, so from then on the rest is read
//! into memory.

use crate::ProgramEvent;
use crate::byte_source::ByteSource;
use crate::engine::attach::Multiplexed;
use crate::pidfd::Process;
use bytes::Bytes;
use std::collections::VecDeque;
use std::pin::pin;
use std::time::Duration;
use tokio::io::AsyncRead;
use tokio::sync::{mpsc, watch};
use tokio::time::timeout;

/// Bytes that are read ahead after the exit: several times what the engine's buffers hold.
const TAIL_BYTES: usize = 8 << 20;
/// Docker does not answer about a process while it waits to pass its output on. So if it takes this
/// long, the process may have exited.
const PID_TIMEOUT: Duration = Duration::from_millis(500);
/// How much later than the end of the output the exit may be noticed.
const EXIT_TIMEOUT: Duration = Duration::from_secs(1);

/// What a client is told if the output is not complete.
pub(crate) const CLOSED_EARLY: &str =
    "the container engine closed the command's streams early, so its output is incomplete";

/// What is known about the process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Life {
    Unknown,
    Doubtful,
    Running { after_doubt: bool },
    Exited,
}

impl Life {
    /// Returns the number of bytes up to which output is read without a reader.
    fn read_ahead(self) -> usize {
        match self {
            Life::Unknown | Life::Running { after_doubt: false } => 1,
            Life::Doubtful | Life::Running { after_doubt: true } => TAIL_BYTES,
            Life::Exited => 2 * TAIL_BYTES,
        }
    }
}

/// The output of a process.
pub(crate) struct EngineOutput {
    /// `None` marks the end of the output of a process that has exited.
    chunks: mpsc::Receiver<Option<Bytes>>,
    /// Bytes that were received and not returned yet.
    received: Bytes,
    /// `None` with a terminal, whose output is one stream.
    streams: Option<Multiplexed>,
    exited: bool,
}

impl EngineOutput {
    /// Starts reading. `pid` resolves to the ID of the process, or to `None` if that has exited.
    pub(crate) fn read(
        stream: impl AsyncRead + Send + Unpin + 'static,
        terminal: bool,
        pid: impl Future<Output = Option<u32>> + Send + 'static,
    ) -> Self {
        let (sender, chunks) = mpsc::channel(1);
        tokio::spawn(async move {
            let (tell, life) = watch::channel(Life::Unknown);
            let following = async {
                follow(pid, &tell).await;
                std::future::pending().await
            };
            tokio::select! {
                () = following => {}
                () = pump(ByteSource::new(stream), sender, life) => {}
            }
        });
        let streams = (!terminal).then(Multiplexed::default);
        Self { chunks, received: Bytes::new(), streams, exited: false }
    }

    /// Returns the next output; `None` at the end. Cancel-safe.
    pub(crate) async fn next(&mut self) -> Option<ProgramEvent> {
        loop {
            let event = match &mut self.streams {
                None if !self.received.is_empty() => {
                    Some(ProgramEvent::Output(std::mem::take(&mut self.received)))
                }
                None => None,
                Some(streams) => streams.next(&mut self.received),
            };
            if event.is_some() {
                return event;
            }
            match self.chunks.recv().await? {
                Some(chunk) => self.received = chunk,
                None => self.exited = true,
            }
        }
    }

    /// Checks, at the end, that the engine did not close the stream early.
    pub(crate) fn is_complete(&self) -> bool {
        self.exited && !self.streams.as_ref().is_some_and(Multiplexed::is_in_frame)
    }
}

/// Publishes what is known about a process until it has exited.
async fn follow(pid: impl Future<Output = Option<u32>>, life: &watch::Sender<Life>) {
    let mut pid = pin!(pid);
    let (pid, after_doubt) = match timeout(PID_TIMEOUT, &mut pid).await {
        Ok(pid) => (pid, false),
        Err(_) => {
            life.send_replace(Life::Doubtful);
            (pid.await, true)
        }
    };
    if let Some(process) = pid.and_then(|pid| Process::open(pid).ok()?) {
        life.send_replace(Life::Running { after_doubt });
        // A process that cannot be watched is read ahead at once.
        let _ = process.ended().await;
    }
    life.send_replace(Life::Exited);
}

async fn pump(
    mut source: ByteSource<impl AsyncRead + Unpin>,
    chunks: mpsc::Sender<Option<Bytes>>,
    mut life: watch::Receiver<Life>,
) {
    let (mut queue, mut queued) = (VecDeque::<Bytes>::new(), 0);
    loop {
        let room = queued < life.borrow_and_update().read_ahead();
        // Every arm is cancel-safe.
        tokio::select! {
            _ = life.changed() => {}
            permit = chunks.reserve(), if !queue.is_empty() => {
                let chunk = queue.pop_front().unwrap_or_default();
                queued -= chunk.len();
                // Without a reader the output is discarded: Docker cannot stop a container whose
                // output is not read.
                if let Ok(permit) = permit {
                    permit.send(Some(chunk));
                }
            }
            read = source.read(), if room => {
                let Ok(Some(chunk)) = read else { break };
                queued += chunk.len();
                queue.push_back(chunk);
            }
        }
    }
    drop(life.wait_for(|life| !matches!(life, Life::Unknown | Life::Doubtful)).await);
    let exit = life.wait_for(|life| *life == Life::Exited);
    let exited = timeout(EXIT_TIMEOUT, exit).await.is_ok();
    for item in queue.into_iter().map(Some).chain(exited.then_some(None)) {
        if chunks.send(item).await.is_err() {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::AsyncWriteExt;

    async fn length(output: &mut EngineOutput) -> usize {
        let mut length = 0;
        while let Some(ProgramEvent::Output(data)) = output.next().await {
            length += data.len();
        }
        length
    }

    #[tokio::test]
    async fn the_output_of_an_exited_process_is_taken_from_the_engine_without_a_reader() {
        let (mut engine, stream) = tokio::io::duplex(1024);
        let mut output = EngineOutput::read(stream, true, async { None });
        engine.write_all(&vec![7; TAIL_BYTES]).await.unwrap();
        drop(engine);
        assert_eq!(length(&mut output).await, TAIL_BYTES);
        assert!(output.is_complete());
    }

    #[tokio::test]
    async fn output_that_ends_while_its_process_runs_is_incomplete() {
        let mut output = EngineOutput::read(&b"half"[..], true, async { Some(std::process::id()) });
        assert_eq!(length(&mut output).await, 4);
        assert!(!output.is_complete());
    }

    #[tokio::test]
    async fn output_that_ends_within_a_frame_is_incomplete() {
        let mut output =
            EngineOutput::read(&b"\x01\0\0\0\0\0\0\x09half"[..], false, async { None });
        assert_eq!(length(&mut output).await, 4);
        assert!(!output.is_complete());
    }
}
