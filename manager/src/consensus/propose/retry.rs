//! Commits read-decide-propose transactions, with retries and backoff on conflicts (optimistic
//! concurrency).

use crate::consensus::propose::{ProposeError, Proposer};
use std::time::Duration;
use weft_core::store::{State, View};
use weft_core::transaction::Decision;
use weft_proto::CommandId;
use weft_proto::command::{Conflict, ConflictKind};

/// Maximum attempts of one transaction. Each conflict means that another writer made progress;
/// eight in a row mean that the object is written continuously.
pub(crate) const MAX_ATTEMPTS: u32 = 8;
/// The same for conflicts about a number, address or port: when many callers choose at once, only
/// one succeeds each time and all others choose again.
const MAX_ALLOCATION_ATTEMPTS: u32 = 64;
/// Delay before the second attempt; each later one waits that much longer. About one write to the
/// log, so that the winner has moved on.
const BACKOFF: Duration = Duration::from_millis(5);
/// Maximum delay.
const MAX_BACKOFF: Duration = Duration::from_millis(40);

/// Holds the result of a committed transaction.
#[derive(Clone, Debug)]
pub struct Committed<T> {
    /// Result for the caller.
    pub outcome: T,
    /// State that contains the transaction.
    pub view: View,
}

/// Commits the transaction that `decide` returns. If it is rejected because the state changed since
/// it was read, or because another transaction claimed the same number, address or name, `decide`
/// runs again on a fresh state, a bounded number of times. So `decide` should return its own, more
/// helpful error for anything that a user must fix.
///
/// # Errors
/// Those of `decide` and of the proposer.
pub async fn transact<T, E>(
    proposer: &dyn Proposer,
    decide: impl FnMut(&State) -> Result<Decision<T>, E> + Send,
) -> Result<Committed<T>, E>
where
    T: Send,
    E: From<ProposeError> + Send,
{
    match transact_idempotent(proposer, None, Consistency::Linearizable, decide).await? {
        Idempotent::Applied(committed) => Ok(committed),
        // Without an ID there are no duplicates.
        Idempotent::Duplicate(_) => Err(ProposeError::Stopping.into()),
    }
}

/// Selects the read consistency of the first decision.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Consistency {
    /// Reads the local state, which may be stale, and saves a round trip to the leader. Only for
    /// transactions that are rejected if anything they depend on has changed. A decision to change
    /// nothing, or to fail, is repeated on a linearizable view, so callers never see stale results.
    Local,
    /// Reads a linearizable view, which has everything acknowledged before the call.
    Linearizable,
}

/// Holds the outcome of an idempotent transaction.
#[derive(Clone, Debug)]
pub enum Idempotent<T> {
    /// This call committed it, or had nothing to change.
    Applied(Committed<T>),
    /// An earlier attempt of the same request had committed it. The state contains it.
    Duplicate(View),
}

impl<T> Idempotent<T> {
    /// Returns the result, if this call committed the transaction, and a state that contains it.
    pub fn parts(self) -> (Option<T>, View) {
        match self {
            Idempotent::Applied(committed) => (Some(committed.outcome), committed.view),
            Idempotent::Duplicate(view) => (None, view),
        }
    }
}

/// Like [`transact`], but idempotent when `id` is given: committed at most once for all calls with
/// it, even concurrent ones on different managers.
///
/// # Errors
/// Those of `decide` and of the proposer.
pub async fn transact_idempotent<T, E>(
    proposer: &dyn Proposer,
    id: Option<CommandId>,
    consistency: Consistency,
    mut decide: impl FnMut(&State) -> Result<Decision<T>, E> + Send,
) -> Result<Idempotent<T>, E>
where
    T: Send,
    E: From<ProposeError> + Send,
{
    let mut fresh = consistency == Consistency::Linearizable;
    let mut view = match consistency {
        Consistency::Local => proposer.local_view(),
        Consistency::Linearizable => proposer.fresh_view().await?,
    };
    let mut attempt = 1;
    loop {
        if id.is_some_and(|id| matches!(view.outcome(id), Some(Ok(_)))) {
            return Ok(Idempotent::Duplicate(view));
        }
        match decide(&view) {
            Ok(Decision { changes, outcome }) if !changes.is_empty() => {
                let proposed = match id {
                    Some(id) => proposer.propose_as(id, changes).await,
                    None => proposer.propose(changes).await,
                };
                match proposed {
                    Ok(_) => {
                        // The local state has it by now.
                        let view = proposer.local_view();
                        return Ok(Idempotent::Applied(Committed { outcome, view }));
                    }
                    Err(ProposeError::Conflict(conflict)) if !fresh => {
                        tracing::debug!(%conflict, "conflict on a stale state, retrying on a fresh one");
                    }
                    Err(ProposeError::Conflict(conflict)) if attempt < max_attempts(&conflict) => {
                        tracing::debug!(attempt, %conflict, "conflict, retrying");
                        tokio::time::sleep((BACKOFF * attempt).min(MAX_BACKOFF)).await;
                        attempt += 1;
                    }
                    Err(error) => return Err(error.into()),
                }
            }
            Ok(Decision { outcome, .. }) if fresh => {
                return Ok(Idempotent::Applied(Committed { outcome, view }));
            }
            Err(rejection) if fresh => return Err(rejection),
            // Perhaps only because the local state is stale.
            Ok(_) | Err(_) => {}
        }
        view = proposer.fresh_view().await?;
        fresh = true;
    }
}

/// Returns the maximum number of attempts for a conflict: no retry if a new decision could not
/// differ.
fn max_attempts(conflict: &Conflict) -> u32 {
    match conflict.kind {
        // The existing object may come from another call of the same request.
        ConflictKind::Version | ConflictKind::Missing | ConflictKind::Exists => MAX_ATTEMPTS,
        ConflictKind::Taken => MAX_ALLOCATION_ATTEMPTS,
        ConflictKind::Invalid => 0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::consensus::propose::fake::FakeProposer;
    use weft_core::fixture::cluster;
    use weft_proto::command::Change;
    use weft_proto::object::{Cluster, Object};

    fn fake() -> FakeProposer {
        FakeProposer::new(vec![Object::Cluster(cluster())])
    }

    fn give_raft_id(state: &State) -> Result<Decision<u64>, ProposeError> {
        let mut cluster = Cluster::clone(state.cluster().unwrap());
        let outcome = cluster.next_raft_id;
        cluster.next_raft_id += 1;
        let changes = vec![Change::update(cluster)];
        Ok(Decision { changes, outcome })
    }

    fn rival(fake: &FakeProposer, next: u64) {
        let mut cluster = cluster();
        cluster.next_raft_id = next;
        fake.rival(vec![Change::Put {
            object: cluster.into(),
            expect: weft_proto::command::Precondition::Any,
        }]);
    }

    #[tokio::test]
    async fn decision_on_a_stale_state_is_repeated() {
        let fake = fake();
        rival(&fake, 7);
        let done = transact(&fake, give_raft_id).await.unwrap();
        assert_eq!(done.outcome, 7, "the rival's change was seen");
        let view = done.view;
        assert_eq!(view.cluster().unwrap().next_raft_id, 8);
        assert_eq!(fake.proposals(), 2);
    }

    #[tokio::test]
    async fn attempts_are_bounded() {
        let fake = fake();
        for next in 3..30 {
            rival(&fake, next);
        }
        let error = transact(&fake, give_raft_id).await.unwrap_err();
        assert!(matches!(error, ProposeError::Conflict(_)), "{error:?}");
        assert_eq!(fake.proposals(), 8);
    }

    #[tokio::test]
    async fn lost_leader_is_reported_without_a_retry() {
        let fake = fake();
        fake.fail(ProposeError::NoLeader("test".to_owned()));
        let error = transact(&fake, give_raft_id).await.unwrap_err();
        assert!(matches!(error, ProposeError::NoLeader(_)));
        assert_eq!(fake.proposals(), 1, "it may have become state");
    }

    #[tokio::test]
    async fn nothing_to_change_is_not_proposed() {
        let fake = fake();
        let nothing = |_: &State| -> Result<Decision<()>, ProposeError> {
            Ok(Decision { changes: Vec::new(), outcome: () })
        };
        assert_eq!(transact(&fake, nothing).await.unwrap().view.revision(), fake.view().revision());
        assert_eq!(fake.proposals(), 0);
    }

    fn once(n: u128) -> Option<CommandId> {
        Some(CommandId::from_entropy(n))
    }

    #[tokio::test]
    async fn local_decision_needs_no_linearizable_read() {
        let fake = fake();
        let done = transact_idempotent(&fake, None, Consistency::Local, give_raft_id).await;
        assert!(matches!(done.unwrap(), Idempotent::Applied(_)));
        assert_eq!(fake.fresh_reads(), 0);
    }

    #[tokio::test]
    async fn stale_local_state_is_invisible_to_callers() {
        let fake = fake();
        fake.fall_behind();
        transact(&fake, give_raft_id).await.unwrap();
        let Idempotent::Applied(done) =
            transact_idempotent(&fake, None, Consistency::Local, give_raft_id).await.unwrap()
        else {
            panic!("it was not made");
        };
        assert_eq!(done.outcome, 3, "decided on the state as it is");
        // An error is based on a fresh state, too.
        let refuse = |state: &State| match state.cluster().unwrap().next_raft_id {
            4 => Err(ProposeError::TooLarge("as it is".to_owned())),
            old => Err(ProposeError::TooLarge(format!("old: {old}"))),
        };
        let refused = transact_idempotent::<(), _>(&fake, None, Consistency::Local, refuse)
            .await
            .unwrap_err()
            .to_string();
        assert!(refused.contains("as it is"), "{refused}");
    }

    #[tokio::test]
    async fn retried_request_is_committed_once() {
        let fake = fake();
        for consistency in [Consistency::Local, Consistency::Linearizable] {
            let first =
                transact_idempotent(&fake, once(50), consistency, give_raft_id).await.unwrap();
            assert_eq!(matches!(first, Idempotent::Applied(_)), consistency == Consistency::Local);
        }
        assert_eq!(fake.view().cluster().unwrap().next_raft_id, 3);
        assert_eq!(fake.proposals(), 1);
        // This replica does not know of the first call, but the log does.
        let fake = self::fake();
        fake.fall_behind();
        for _ in 0..2 {
            let any = |state: &State| {
                let mut cluster = Cluster::clone(state.cluster().unwrap());
                cluster.next_raft_id += 1;
                let change = Change::Put {
                    object: cluster.into(),
                    expect: weft_proto::command::Precondition::Any,
                };
                Ok::<_, ProposeError>(Decision { changes: vec![change], outcome: () })
            };
            transact_idempotent(&fake, once(51), Consistency::Local, any).await.unwrap();
        }
        assert_eq!(fake.proposals(), 2);
        assert_eq!(fake.view().cluster().unwrap().next_raft_id, 3);
    }
}
