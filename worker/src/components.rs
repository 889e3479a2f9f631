//! Runs the components of a worker together: if one exits, all do.

use tokio::task::{JoinError, JoinSet};
use tokio_util::sync::{CancellationToken, DropGuard};

/// Reasons why a worker exits unexpectedly.
#[derive(Debug, thiserror::Error)]
pub enum RunError {
    /// A component exited.
    #[error("the worker's {0} exited unexpectedly")]
    Ended(&'static str),
    /// A component panicked.
    #[error("a component of the worker panicked")]
    Panicked(#[source] JoinError),
}

/// The running components. Dropping it aborts them.
#[derive(Debug)]
pub struct Components {
    running: JoinSet<&'static str>,
    shutdown: CancellationToken,
    end: CancellationToken,
    _end_on_drop: DropGuard,
}

impl Components {
    /// Creates an empty set, which runs until `shutdown`.
    pub fn new(shutdown: CancellationToken) -> Self {
        let end = shutdown.child_token();
        Components {
            running: JoinSet::new(),
            shutdown,
            _end_on_drop: end.clone().drop_guard(),
            end,
        }
    }

    /// Returns the token that tells a component to exit.
    pub(crate) fn end(&self) -> CancellationToken {
        self.end.clone()
    }

    /// Starts a component.
    pub(crate) fn spawn(
        &mut self,
        name: &'static str,
        component: impl Future<Output = ()> + Send + 'static,
    ) {
        self.running.spawn(async move {
            component.await;
            name
        });
    }

    /// Runs one more component on this task, until any exits. Then waits for the others.
    pub(crate) async fn run_with(
        mut self,
        name: &'static str,
        component: impl Future,
    ) -> Result<(), RunError> {
        let first_exit = tokio::select! {
            _ = component => RunError::Ended(name),
            Some(ended) = self.running.join_next() => {
                ended.map_or_else(RunError::Panicked, RunError::Ended)
            }
        };
        // After a shutdown request, the components exit in any order.
        let is_requested = self.shutdown.is_cancelled();
        self.end.cancel();
        while self.running.join_next().await.is_some() {}
        if is_requested { Ok(()) } else { Err(first_exit) }
    }
}
