//! Turns Ctrl-C into an error that says what was left undone.

use crate::error::Interrupted;
use futures::future::select_all;
use std::io;
use std::io::IsTerminal;
use std::time::Duration;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::time::timeout;

/// The runtime reports a signal only in its next turn, and so may report the death of a child first.
const SIGNAL_DELAY: Duration = Duration::from_millis(50);

/// Remembers a Ctrl-C from its creation on. From then on, Ctrl-C no longer ends the process.
#[derive(Debug)]
pub(crate) struct Interrupt(Vec<Signal>);

impl Interrupt {
    pub(crate) fn listen() -> io::Result<Self> {
        Ok(Interrupt(vec![signal(SignalKind::interrupt())?]))
    }

    /// Treats SIGTERM and the loss of the terminal like Ctrl-C, for work that has to be undone.
    pub(crate) fn include_termination(&mut self) -> io::Result<()> {
        self.0.push(signal(SignalKind::terminate())?);
        // `nohup` redirects it, and wants the signal ignored.
        if io::stderr().is_terminal() {
            self.0.push(signal(SignalKind::hangup())?);
        }
        Ok(())
    }

    async fn received(&mut self) {
        select_all(self.0.iter_mut().map(|signal| Box::pin(signal.recv()))).await;
    }

    /// Runs `work` until it ends, or fails with `note` when the user interrupts it.
    pub(crate) async fn during<T>(
        &mut self,
        note: &str,
        work: impl Future<Output = anyhow::Result<T>>,
    ) -> anyhow::Result<T> {
        let failure = tokio::select! {
            biased;
            _ = self.received() => None,
            result = work => match result {
                Ok(done) => return Ok(done),
                // A child process dies of the same signal, which is no failure of its own.
                Err(error) => timeout(SIGNAL_DELAY, self.received()).await.is_err().then_some(error),
            },
        };
        Err(failure.unwrap_or_else(|| Interrupted(format!("\nInterrupted: {note}")).into()))
    }
}
