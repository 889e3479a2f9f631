//! Proposes commands, and confirms linearizable reads.

use crate::error::{ProposeError, ReadError, WaitError};
use crate::node::RaftNode;
use crate::types::{Command, LeaderId, TypeConfig};
use async_recursion::async_recursion as boxed;
use openraft::ReadPolicy;
use openraft::async_runtime::WatchReceiver;
use openraft::errors::{
    ClientWriteError, Fatal, ForwardReason, ForwardToLeader, LinearizableReadError, RaftError,
};
use openraft::impls::ProgressResponder;
use std::time::Duration;
use tokio::time::{Instant, timeout, timeout_at};

/// Interval between two attempts of a new leader that no majority has confirmed yet.
const RETRY_DELAY: Duration = Duration::from_millis(10);

/// A command that is committed and applied on this member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Applied {
    /// Its log index.
    pub index: u64,
    /// Response of the state machine.
    pub response: Vec<u8>,
}

impl RaftNode {
    /// Replicates `command` and applies it. `Ok` only when a majority has it on disk and this
    /// member has applied it. After any error but [`ProposeError::NotLeader`] and
    /// [`ProposeError::TooLarge`] it may still be applied, so the state machine must make retries
    /// idempotent. Dropping the future does not cancel the command.
    #[boxed]
    pub async fn propose(&self, command: Vec<u8>) -> Result<Applied, ProposeError> {
        self.write(command, None).await
    }

    /// Like [`RaftNode::propose`], but fenced: it succeeds only while this member leads in `term`,
    /// so that a control loop's decision is not written in a later term. A
    /// [`ProposeError::NotLeader`] that names this member itself means a later term.
    #[boxed]
    pub async fn propose_in_term(
        &self,
        term: u64,
        command: Vec<u8>,
    ) -> Result<Applied, ProposeError> {
        self.write(command, Some(term)).await
    }

    /// Announces the next commits without delay, since a caller on a follower waits for them.
    pub fn expedite_commits(&self) {
        *self.inner().peers.forwarded.lock() = Some(Instant::now());
    }

    async fn write(&self, command: Vec<u8>, term: Option<u64>) -> Result<Applied, ProposeError> {
        let inner = self.inner();
        if command.len() > inner.max_command {
            return Err(ProposeError::TooLarge { size: command.len(), limit: inner.max_command });
        }
        let limit = inner.propose_timeout;
        let command = Command { bytes: command.into(), marks: inner.marks.all() };
        timeout(limit, self.write_once_confirmed(command, term)).await.unwrap_or_else(|_| {
            Err(ProposeError::Unknown {
                reason: format!("no majority acknowledged it within {limit:?}"),
            })
        })
    }

    /// Retries while a new leader is still waiting for a majority to confirm it, which takes a few
    /// milliseconds. A rejected command was not written, so retrying is safe.
    async fn write_once_confirmed(
        &self,
        command: Command,
        term: Option<u64>,
    ) -> Result<Applied, ProposeError> {
        let until = Instant::now() + self.inner().lease();
        loop {
            let refused = match self.try_write(command.clone(), term).await {
                Err(refused @ ProposeError::NotLeader { leader: None }) => refused,
                result => return result,
            };
            if !self.inner().is_leader() || Instant::now() >= until {
                return Err(refused);
            }
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }

    async fn try_write(
        &self,
        command: Command,
        term: Option<u64>,
    ) -> Result<Applied, ProposeError> {
        let inner = self.inner();
        let (responder, result) = ProgressResponder::complete_only();
        let mut write = inner.raft.write(command).responder(responder);
        if let Some(term) = term {
            write = write.with_leader(LeaderId { term, node_id: inner.me.raft_id });
        }
        write.await.map_err(|fatal| self.propose_failed(&fatal))?;
        let written = result.await.map_err(|_| self.propose_failed(&Fatal::Stopped))?;
        match written {
            Ok(written) => Ok(Applied { index: written.log_id.index, response: written.data }),
            Err(ClientWriteError::ForwardToLeader(forward)) => {
                Err(ProposeError::NotLeader { leader: leader_of(&forward) })
            }
            Err(
                error @ (ClientWriteError::LogEntryDiscarded(_)
                | ClientWriteError::ChangeMembershipError(_)
                | ClientWriteError::PreconditionFailed(_)),
            ) => Err(ProposeError::Unknown { reason: error.to_string() }),
        }
    }

    fn propose_failed(&self, fatal: &Fatal<TypeConfig>) -> ProposeError {
        match self.inner().fault.get() {
            Some(reason) => ProposeError::Failed { reason },
            None => match fatal {
                Fatal::Stopped => ProposeError::Stopped,
                Fatal::StorageError(_) | Fatal::Panicked => {
                    ProposeError::Failed { reason: fatal.to_string() }
                }
            },
        }
    }

    /// Returns the read index, on the leader: a state that has applied it contains everything that
    /// was acknowledged before this call. The leader is confirmed by a majority each time, without
    /// relying on clocks. The caller then waits with [`RaftNode::wait_applied`], here or on any
    /// member.
    #[boxed]
    pub async fn read_index(&self) -> Result<u64, ReadError> {
        let inner = self.inner();
        // Within one lease either a majority replies or the leadership is lost. The caller gets an
        // error then, and may retry.
        let limit = inner.lease();
        timeout(limit, self.confirmed_index()).await.unwrap_or(Err(ReadError::NoQuorum))
    }

    async fn confirmed_index(&self) -> Result<u64, ReadError> {
        let inner = self.inner();
        let heartbeat_acks = &inner.peers.heartbeat_acks;
        let began = heartbeat_acks.now();
        let linearizer = inner.raft.get_read_linearizer(ReadPolicy::ReadIndex).await.map_err(
            |error| match error {
                RaftError::APIError(LinearizableReadError::ForwardToLeader(forward)) => {
                    ReadError::NotLeader { leader: leader_of(&forward) }
                }
                RaftError::APIError(LinearizableReadError::QuorumNotEnough(_)) => {
                    ReadError::NoQuorum
                }
                RaftError::Fatal(fatal) => ReadError::Stopped { reason: inner.stop_reason(&fatal) },
            },
        )?;
        let read = *linearizer.read_log_id().log_id();
        let metrics = inner.raft.metrics();
        let members = metrics.borrow_watched().membership_config.clone();
        let voters = members.membership().get_joint_config();
        let (me, term) = (inner.me.raft_id, read.leader_id.term);
        heartbeat_acks.majority(me, term, began, voters).await;
        Ok(read.index)
    }

    /// Waits until this member has applied the entry at `index`, whatever it contains.
    #[boxed]
    pub async fn wait_applied(&self, index: u64, deadline: Instant) -> Result<(), WaitError> {
        let inner = self.inner();
        let mut progress = inner.progress.subscribe();
        let mut stopped = inner.stopped.subscribe();
        let reached = timeout_at(deadline, async {
            tokio::select! {
                // The sender lives as long as `inner`, so this cannot fail.
                _ = progress.wait_for(|applied| *applied >= index) => Ok(()),
                reason = inner.fault.reported() => Err(WaitError::Stopped { reason }),
                _ = stopped.wait_for(|stopped| *stopped) => Err(WaitError::Stopped {
                    reason: "it was shut down".to_owned(),
                }),
            }
        });
        reached.await.unwrap_or_else(|_| {
            Err(WaitError::Deadline { index, applied: *inner.progress.borrow() })
        })
    }
}

/// Returns the leader that openraft forwards to, if it names one.
pub(crate) fn leader_of(forward: &ForwardToLeader<TypeConfig>) -> Option<crate::Member> {
    match forward.reason {
        ForwardReason::NotLeader | ForwardReason::LeadershipTransfer => {
            let peer = forward.leader_node?;
            Some(peer.member(forward.leader_id?))
        }
        // It would name this member, which no quorum confirms.
        ForwardReason::LeaseExpired => None,
    }
}
