//! Turns Ctrl-C into an error that says what was left undone.

use crate::error::Interrupted;
use std::io;
use tokio::signal::unix::{Signal, SignalKind, signal};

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
        tokio::select! {
            // A child process dies of the same signal, which is no failure of its own.
            biased;
            _ = self.0.recv() => Err(Interrupted(format!("\nInterrupted: {note}")).into()),
            result = work => result,
        }
    }
}
