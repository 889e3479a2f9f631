//! Turns Ctrl-C into an error that says what was left undone.

use crate::error::Interrupted;
use std::io;
use std::time::Duration;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::time::timeout;

/// The runtime reports a signal only in its next turn, and so may report the death of a child first.
const SIGNAL_DELAY: Duration = Duration::from_millis(50);

/// Remembers a Ctrl-C from its creation on. From then on, Ctrl-C no longer ends the process.
#[derive(Debug)]
pub(crate) struct Interrupt(Signal);

impl Interrupt {
    pub(crate) fn listen() -> io::Result<Self> {
        signal(SignalKind::interrupt()).map(Interrupt)
    }

    /// Runs `work` until it ends, or fails with `note` when the user interrupts it.
    pub(crate) async fn during<T>(
        &mut self,
        note: &str,
        work: impl Future<Output = anyhow::Result<T>>,
    ) -> anyhow::Result<T> {
        let failure = tokio::select! {
            biased;
            _ = self.0.recv() => None,
            result = work => match result {
                Ok(done) => return Ok(done),
                // A child process dies of the same signal, which is no failure of its own.
                Err(error) => timeout(SIGNAL_DELAY, self.0.recv()).await.is_err().then_some(error),
            },
        };
        Err(failure.unwrap_or_else(|| Interrupted(format!("\nInterrupted: {note}")).into()))
    }
}
