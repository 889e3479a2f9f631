//! Proposes changes from any manager: through its own Raft node on the leader, else by forwarding.

use crate::consensus::batcher::{BatchSender, Batcher, batcher};
use crate::consensus::leader_client::LeaderClient;
use crate::consensus::local::{LocalLog, LocalWork};
use crate::consensus::propose::{BoxFuture, ProposeError, Proposer};
use crate::consensus::quorum_probe;
use crate::consensus::quorum_probe::Voters;
use crate::consensus::retry::{Attempt, Logged};
use crate::request_context;
use crate::store::Store;
use futures::TryFutureExt;
use futures::future::Either;
use std::future::ready;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::time::{Instant, timeout, timeout_at};
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;
use tonic::transport::Channel;
use weft_core::entropy::Entropy;
use weft_core::store::{LogEntries, View};
use weft_proto::command::{Change, Command, CommandResult};
use weft_proto::convert::decode_result;
use weft_proto::time::Clock;
use weft_proto::wire::peer_client::PeerClient;
use weft_proto::wire::propose_outcome::Kind as OutcomeKind;
use weft_proto::{CommandId, wire};
use weft_raft::{Dialer, Member, RaftNode, RaftStatus};

/// Timeout for finding a leader: longer than an election on a busy machine, shorter than users are
/// willing to wait.
const LEADER_TIMEOUT: Duration = Duration::from_secs(10);
/// Retry interval without a leader: an election takes some hundreds of milliseconds.
const RETRY_INTERVAL: Duration = Duration::from_millis(50);
/// Longest wait of a batch for further callers: time for some dozens of them to get a response and
/// send their next request.
const MAX_LINGER: Duration = Duration::from_millis(5);

/// Implements [`Proposer`] on a cluster: finds the leader, and retries after elections.
pub struct ClusterProposer {
    status: watch::Receiver<RaftStatus>,
    store: Arc<Store>,
    pub(super) leader_client: Arc<LeaderClient>,
    clock: Arc<dyn Clock>,
    entropy: Arc<dyn Entropy>,
    pub(super) log: LocalLog,
    to_leader: Batcher<Logged>,
    pub(super) reads: Batcher<u64>,
}

impl std::fmt::Debug for ClusterProposer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ClusterProposer").field("status", &self.status).finish_non_exhaustive()
    }
}

/// Runs the background part of a [`ClusterProposer`], which proposes nothing without it.
pub struct ProposerWork {
    proposer: Arc<ClusterProposer>,
    log: LocalWork,
    to_leader: BatchSender<Logged>,
    reads: BatchSender<u64>,
}

impl std::fmt::Debug for ProposerWork {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ProposerWork").finish_non_exhaustive()
    }
}

impl ProposerWork {
    /// Runs until `stop`. Pending callers then get [`ProposeError::Stopping`].
    ///
    /// Batches are collected here, and sent on `consensus`, the runtime of Raft and its connections.
    pub async fn run(self, consensus: Handle, stop: CancellationToken) {
        let ProposerWork { proposer, log, to_leader, reads } = self;
        let _log = AbortOnDropHandle::new(consensus.spawn(log.run()));
        let proposals = to_leader.run(|commands| {
            let proposer = proposer.clone();
            let sent = consensus.spawn(async move { proposer.forward(commands).await });
            // A caller without an outcome learns that this manager is stopping.
            AbortOnDropHandle::new(sent).unwrap_or_else(|_| Vec::new())
        });
        let reads = reads.run_rounds(|| {
            let proposer = proposer.clone();
            let sent = consensus.spawn(async move { proposer.read_index().await });
            AbortOnDropHandle::new(sent).unwrap_or_else(|_| Attempt::Fail(ProposeError::Stopping))
        });
        stop.run_until_cancelled(async { tokio::join!(proposals, reads) }).await;
    }
}

impl ClusterProposer {
    /// Creates the proposer of this manager and its background work.
    pub fn new(
        raft: RaftNode,
        store: Arc<Store>,
        dialer: Arc<dyn Dialer>,
        clock: Arc<dyn Clock>,
        entropy: Arc<dyn Entropy>,
    ) -> (Arc<Self>, ProposerWork) {
        let (log, local) = LocalLog::new(raft.clone());
        let leader_client = Arc::new(LeaderClient::new(raft.clone(), dialer));
        let (to_leader, batches) = batcher(MAX_LINGER);
        let (reads, rounds) = batcher(MAX_LINGER);
        let proposer = Arc::new(ClusterProposer {
            status: raft.status(),
            store,
            leader_client,
            clock,
            entropy,
            log,
            to_leader,
            reads,
        });
        let work = ProposerWork {
            proposer: proposer.clone(),
            log: local,
            to_leader: batches,
            reads: rounds,
        };
        (proposer, work)
    }

    /// Returns the local log, for commands that other managers forward to this leader.
    pub(super) fn log(&self) -> &LocalLog {
        &self.log
    }

    /// Returns a client of another manager's peer service. Its calls run on the consensus thread
    /// there, and must take next to no CPU time.
    pub fn peer(&self, member: Member) -> PeerClient<Channel> {
        self.leader_client.peer(member)
    }

    async fn propose_command(
        &self,
        id: CommandId,
        mut changes: Vec<Change>,
    ) -> Result<u64, ProposeError> {
        // First, so that it checks the state before the other changes.
        if let Some(guard) = request_context::grant_guard() {
            changes.insert(0, guard);
        }
        let here = self.status.borrow().me.node_id;
        // All attempts have the same ID: the first one to reach the log takes effect, the others
        // are no-ops.
        let command = Command {
            id,
            at: self.clock.timestamp(),
            actor: request_context::current_actor(&self.store.view(), here, &changes),
            changes,
        };
        let new_id = || CommandId::from_entropy(self.entropy.bits());
        let entries = LogEntries::of(&self.store.view(), &command, new_id)
            .map_err(|error| ProposeError::TooLarge(error.to_string()))?;
        drop(command);
        for part in &entries.earlier {
            let (_, accepted) = self.append(part).await?;
            accepted?;
        }
        let (index, result) = self.append(&entries.last).await?;
        outcome(result, self.applied(index).await.is_some())
    }

    /// Commits an encoded command or part, and returns its log index and its result.
    async fn append(&self, encoded: &[u8]) -> Result<(u64, CommandResult), ProposeError> {
        let logged = self.until_done(|| self.to_leader.send(encoded.to_vec())).await?;
        let result = decode_result(&logged.result)
            .map_err(|problem| ProposeError::NoLeader(format!("invalid response: {problem}")))?;
        Ok((logged.index, result))
    }

    /// Returns the local state once it has applied the entry; `None` on timeout.
    pub(super) async fn applied(&self, index: u64) -> Option<View> {
        let view = self.store.view();
        if view.index() >= index {
            return Some(view);
        }
        timeout(LEADER_TIMEOUT, self.store.wait_applied(index)).await.ok()
    }

    /// Forwards commands to the current leader.
    async fn forward(&self, commands: Vec<Vec<u8>>) -> Vec<Attempt<Logged>> {
        let count = commands.len();
        let leader = match self.leader() {
            Leader::Me => {
                // Later batches wait for this one, and must not once there is a new leader.
                let mut status = self.status.clone();
                let succeeded =
                    |now: &RaftStatus| now.leader.is_some_and(|it| it.raft_id != now.me.raft_id);
                return tokio::select! {
                    biased;
                    outcomes = self.log.propose_all(commands) => outcomes,
                    _ = status.wait_for(succeeded) => vec![no_leader(); count],
                };
            }
            Leader::Other(leader) => leader,
            Leader::Unknown => return vec![no_leader(); count],
        };
        if let Err(reason) = self.leader_client.check_release(leader) {
            return vec![Attempt::Retry(reason); count];
        }
        let request = wire::ProposeManyRequest { commands };
        let mut peer = self.peer(leader);
        let outcomes = match self.leader_client.call(leader, peer.propose_many(request)).await {
            Ok(response) => response.outcomes,
            Err(reason) => return vec![Attempt::Retry(reason); count],
        };
        let mut outcomes: Vec<_> = outcomes.into_iter().map(read_outcome).collect();
        // If responses are missing, the outcome of those commands is unknown.
        outcomes.resize(count, Attempt::Retry(format!("{leader}: incomplete response")));
        // Once for the batch: otherwise each caller would wake up only to wait again.
        let last = outcomes.iter().filter_map(|outcome| match outcome {
            Attempt::Done(logged) => Some(logged.index),
            Attempt::Retry(_) | Attempt::Fail(_) => None,
        });
        if let Some(index) = last.max() {
            drop(timeout(RETRY_INTERVAL, self.store.wait_applied(index)).await);
        }
        outcomes
    }

    /// Returns the Raft IDs of this member and of those that respond within `max_wait`.
    pub async fn answering(&self, max_wait: Duration) -> Vec<u64> {
        let status = self.status.borrow().clone();
        let (me, members) = (status.me, status.members.into_values());
        let others: Vec<Member> = members.filter(|member| *member != me).collect();
        let responses = |member| self.leader_client.answers(member);
        let up = quorum_probe::answering(&others, responses, max_wait).await;
        up.iter().chain([&me]).map(|member| member.raft_id.0).collect()
    }

    /// Retries until an attempt succeeds, no majority is left to elect a leader, or the timeout
    /// expires.
    pub(super) async fn until_done<T, F>(&self, attempt: impl Fn() -> F) -> Result<T, ProposeError>
    where
        F: Future<Output = Attempt<T>>,
    {
        let started = Instant::now();
        let before = self.status.borrow().leader;
        let mut first = pin!(attempt());
        // Nearly every request ends here, and needs only this one timer.
        let first = match timeout_at(started + quorum_probe::PAUSE, &mut first).await {
            Ok(Attempt::Done(value)) => return Ok(value),
            Ok(outcome) => Either::Left(ready(outcome)),
            Err(_) => Either::Right(first),
        };
        Box::pin(async {
            let lost = quorum_probe::quorum_lost(
                started,
                || Voters::from(&*self.status.borrow()),
                |member| self.leader_client.answers(member),
            );
            tokio::select! {
                biased;
                done = self.retry(started + LEADER_TIMEOUT, before, first, &attempt) => done,
                why = lost => Err(ProposeError::NoLeader(why)),
            }
        })
        .await
    }

    /// Awaits the `first` attempt, which began under the leader `before`, and makes further ones.
    async fn retry<T, F>(
        &self,
        deadline: Instant,
        mut before: Option<Member>,
        first: impl Future<Output = Attempt<T>>,
        attempt: impl Fn() -> F,
    ) -> Result<T, ProposeError>
    where
        F: Future<Output = Attempt<T>>,
    {
        let mut last = String::from("no manager is the leader");
        let mut status = self.status.clone();
        let mut outcome = timeout_at(deadline, first).await;
        loop {
            match outcome {
                Ok(Attempt::Done(value)) => return Ok(value),
                Ok(Attempt::Fail(err)) => return Err(err),
                Ok(Attempt::Retry(reason)) => last = reason,
                Err(_) => break,
            }
            // A new leader ends the delay early.
            let other = status.wait_for(|now| now.leader.is_some() && now.leader != before);
            drop(timeout(RETRY_INTERVAL, other).await);
            if Instant::now() >= deadline {
                break;
            }
            before = status.borrow().leader;
            outcome = timeout_at(deadline, attempt()).await;
        }
        Err(ProposeError::NoLeader(last))
    }

    pub(super) fn leader(&self) -> Leader {
        let status = self.status.borrow();
        match status.leader {
            _ if status.is_leader => Leader::Me,
            Some(leader) if leader.raft_id != status.me.raft_id => Leader::Other(leader),
            Some(_) | None => Leader::Unknown,
        }
    }
}

/// Combines the result of a committed command with whether it is visible locally. A rejected
/// command changes nothing, so there is nothing to wait for.
fn outcome(result: CommandResult, seen: bool) -> Result<u64, ProposeError> {
    let revision = result?;
    seen.then_some(revision).ok_or(ProposeError::Unseen)
}

/// The current leader, as far as this manager knows.
pub(super) enum Leader {
    Me,
    Other(Member),
    Unknown,
}

pub(super) fn no_leader<T>() -> Attempt<T> {
    Attempt::Retry("no manager is the leader".to_owned())
}

fn read_outcome(outcome: wire::ProposeOutcome) -> Attempt<Logged> {
    match outcome.kind {
        Some(OutcomeKind::Done(done)) => {
            Attempt::Done(Logged { index: done.index, result: done.result })
        }
        Some(OutcomeKind::Later(reason)) => Attempt::Retry(reason),
        Some(OutcomeKind::TooLarge(reason)) => Attempt::Fail(ProposeError::TooLarge(reason)),
        None => Attempt::Retry("cannot decode the leader's response".to_owned()),
    }
}

impl Proposer for ClusterProposer {
    fn propose(&self, changes: Vec<Change>) -> BoxFuture<'_, Result<u64, ProposeError>> {
        self.propose_as(CommandId::from_entropy(self.entropy.bits()), changes)
    }

    fn propose_as(
        &self,
        id: CommandId,
        changes: Vec<Change>,
    ) -> BoxFuture<'_, Result<u64, ProposeError>> {
        Box::pin(self.propose_command(id, changes))
    }

    fn local_view(&self) -> View {
        self.store.view()
    }

    fn fresh_view(&self) -> BoxFuture<'_, Result<View, ProposeError>> {
        Box::pin(self.linearizable_read())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_proto::command::{Conflict, ConflictKind};

    #[test]
    fn lagging_manager_still_reports_a_committed_change() {
        assert_eq!(outcome(Ok(7), true), Ok(7));
        assert_eq!(outcome(Ok(7), false), Err(ProposeError::Unseen));
        let refused = Conflict { kind: ConflictKind::Taken, message: "it is taken".to_owned() };
        for seen in [true, false] {
            let received = outcome(Err(refused.clone()), seen);
            assert_eq!(received, Err(ProposeError::Conflict(refused.clone())));
        }
    }
}
