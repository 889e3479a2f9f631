//! Defines how changes are proposed to the replicated state.

#[cfg(test)]
pub(crate) mod fake;
pub mod retry;

use std::future::Future;
use std::pin::Pin;
use weft_core::store::View;
use weft_proto::CommandId;
use weft_proto::command::{Change, Conflict};

/// Boxed future, which keeps [`Proposer`] usable as `dyn`.
pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// Explains why a transaction was not committed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProposeError {
    /// The state rejects it. Read again and decide again.
    #[error(transparent)]
    Conflict(#[from] Conflict),
    /// No leader was reached before the timeout. The outcome is unknown: the transaction may still
    /// be committed.
    #[error(
        "no leader ({0}): a majority of the managers must be up and reach each other; services \
         keep running. To see what a manager still knows, add --stale, as in \"weft node ls \
         --stale\"; if the other managers are permanently lost, run \"weft cluster init \
         --force-new-cluster\" on one that is left"
    )]
    NoLeader(String),
    /// The transaction is committed, but the local state did not catch up before the timeout.
    #[error(
        "the change was committed, but this manager lags too far behind the others to show it: \
         check again soon, or use another manager"
    )]
    Unseen,
    /// The local state did not catch up with the read index before the timeout.
    #[error(
        "this manager lags too far behind the others to respond: try again soon, or use another \
         manager"
    )]
    Behind,
    /// The transaction exceeds [`weft_core::store::max_transaction_bytes`].
    #[error("the request is too large for the log: {0}")]
    TooLarge(String),
    /// This manager is shutting down.
    #[error("this manager is stopping")]
    Stopping,
}

/// Proposes transactions. Works on every manager: followers forward to the leader.
pub trait Proposer: Send + Sync {
    /// Commits the changes atomically. On return they are durable on a majority and applied
    /// locally; the result is their revision.
    fn propose(&self, changes: Vec<Change>) -> BoxFuture<'_, Result<u64, ProposeError>>;

    /// Like [`Proposer::propose`], but idempotent: of all transactions with the same `id` at most
    /// one is committed, and the others return its result. Rejected ones do not count.
    fn propose_as(
        &self,
        id: CommandId,
        changes: Vec<Change>,
    ) -> BoxFuture<'_, Result<u64, ProposeError>>;

    /// Returns the local state, which may be stale.
    fn local_view(&self) -> View;

    /// Returns a linearizable view: a state with everything that any manager acknowledged before
    /// the call.
    fn fresh_view(&self) -> BoxFuture<'_, Result<View, ProposeError>>;
}
