//! Changes the cluster's membership and transfers leadership. All operations must be called on the
//! leader, and are idempotent.

use crate::error::MembershipError;
use crate::member::{Member, RaftId};
use crate::node::RaftNode;
use crate::proposal::leader_of;
use crate::status::RaftStatus;
use crate::types::Peer;
use async_recursion::async_recursion as boxed;
use openraft::ChangeMembers;
use openraft::errors::{ChangeMembershipError, ClientWriteError, RaftError};
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;
use tokio::time::{Instant, timeout, timeout_at};

/// Maximum lag of a learner that may be promoted, in entries: the rest takes one message.
const MAX_LAG: u64 = 64;

/// Interval between two checks of a condition.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

type Change = ChangeMembers<RaftId, Peer>;

impl RaftNode {
    /// Adds a learner: a member that follows but does not vote. It is sent the log, or a snapshot,
    /// from now on; this does not wait for it.
    #[boxed]
    pub async fn add_learner(&self, member: Member) -> Result<(), MembershipError> {
        let status = self.inner().status();
        match status.members.get(&member.raft_id) {
            Some(known) if *known == member => return Ok(()),
            Some(owner) if owner.node_id != member.node_id => {
                return Err(MembershipError::Taken { id: member.raft_id, owner: *owner });
            }
            Some(_) => return self.update_addr(member).await,
            None => {}
        }
        let nodes = BTreeMap::from([(member.raft_id, Peer::from(member))]);
        self.change(Change::AddNodes(nodes), true).await
    }

    /// Promotes a learner to voter, after waiting up to `within` until it has caught up: a voter
    /// without the log could stall the cluster until it has it.
    #[boxed]
    pub async fn promote(&self, id: RaftId, within: Duration) -> Result<(), MembershipError> {
        let status = self.inner().status();
        if status.voters.contains(&id) && !status.joint {
            return Ok(());
        }
        if !status.members.contains_key(&id) {
            return Err(MembershipError::Unknown { id });
        }
        self.leading()?;
        let deadline = Instant::now() + within;
        while let Some(behind) = behind(&self.inner().status(), id) {
            self.leading()?;
            if Instant::now() >= deadline {
                return Err(MembershipError::Behind { id, behind, waited: within });
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        self.change(Change::AddVoterIds(BTreeSet::from([id])), true).await
    }

    /// Removes a voter or learner; does nothing if it is already gone. A leader may remove itself,
    /// and steps down shortly after. The ID must never be used again.
    #[boxed]
    pub async fn remove(&self, id: RaftId) -> Result<(), MembershipError> {
        let status = self.inner().status();
        let change = match (status.voters.contains(&id), status.members.contains_key(&id)) {
            (true, _) if status.voters.len() == 1 => {
                return Err(MembershipError::LastVoter { id });
            }
            (true, _) => Change::RemoveVoters(BTreeSet::from([id])),
            (false, true) => Change::RemoveNodes(BTreeSet::from([id])),
            (false, false) => return self.leading(),
        };
        self.change(change, false).await
    }

    /// Updates the address of a member, which must be the same machine.
    #[boxed]
    pub async fn update_addr(&self, member: Member) -> Result<(), MembershipError> {
        let id = member.raft_id;
        let status = self.inner().status();
        let known = status.members.get(&id).ok_or(MembershipError::Unknown { id })?;
        if known.node_id != member.node_id {
            return Err(MembershipError::Taken { id, owner: *known });
        }
        if *known == member {
            return Ok(());
        }
        let nodes = BTreeMap::from([(id, Peer::from(member))]);
        self.change(Change::SetNodes(nodes), true).await
    }

    /// Calls a member at an address that the membership does not have yet. Recording it takes a
    /// quorum, which may need that member. The [`crate::Dialer`] still checks who answers there.
    pub fn call_at(&self, id: RaftId, addr: SocketAddr) {
        self.inner().peers.call_at(id, addr);
    }

    /// Returns the address from [`Self::call_at`], for as long as it is in use.
    pub fn announced_addr(&self, id: RaftId) -> Option<SocketAddr> {
        self.inner().peers.announced(id)
    }

    /// Transfers leadership to a voter and waits until it leads. openraft stops accepting writes
    /// immediately and cannot cancel the transfer, so the successor is checked first.
    #[boxed]
    pub async fn transfer_leader(&self, to: RaftId) -> Result<(), MembershipError> {
        self.leading()?;
        let inner = self.inner();
        let status = inner.status();
        if to == inner.me.raft_id {
            return Ok(());
        }
        check_eligible(&status, to, Instant::now())
            .map_err(|reason| MembershipError::NotEligible { id: to, reason })?;
        inner
            .raft
            .trigger()
            .transfer_leader(to)
            .await
            .map_err(|fatal| MembershipError::Stopped { reason: inner.stop_reason(&fatal) })?;
        let leads = |status: &RaftStatus| status.leader.is_some_and(|l| l.raft_id == to);
        let mut changes = self.status();
        let limit = Instant::now() + inner.lease() * 4;
        match timeout_at(limit, changes.wait_for(leads)).await {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(_)) | Err(_) => Err(MembershipError::Unfinished {
                reason: format!("member {to} has not become the leader yet"),
            }),
        }
    }

    /// Returns the best successor for a leadership transfer, if any voter is eligible and has the
    /// log up to `last` on its disk.
    pub(crate) fn successor(&self, last: u64) -> Option<RaftId> {
        let status = self.inner().status();
        let now = Instant::now();
        let matched = |id: &RaftId| status.followers.get(id).and_then(|known| known.matched);
        status
            .voters
            .iter()
            .filter(|id| **id != status.me.raft_id)
            .filter(|id| matched(id) >= Some(last) && check_eligible(&status, **id, now).is_ok())
            .max_by_key(|id| matched(id))
            .copied()
    }

    fn leading(&self) -> Result<(), MembershipError> {
        let status = self.inner().status();
        if status.is_leader {
            return Ok(());
        }
        Err(MembershipError::NotLeader { leader: status.leader })
    }

    /// Makes one membership change, after waiting for one that is in progress and for the
    /// confirmation of a new leader.
    async fn change(&self, change: Change, retain: bool) -> Result<(), MembershipError> {
        let limit = self.inner().propose_timeout;
        timeout(limit, self.change_when_possible(change, retain)).await.unwrap_or_else(|_| {
            Err(MembershipError::Unfinished {
                reason: format!("no majority agreed within {limit:?}"),
            })
        })
    }

    async fn change_when_possible(
        &self,
        change: Change,
        retain: bool,
    ) -> Result<(), MembershipError> {
        let inner = self.inner();
        let until = Instant::now() + inner.lease();
        loop {
            let result = inner.raft.change_membership(change.clone(), retain).await;
            let refused = match result {
                Ok(_) => return Ok(()),
                Err(RaftError::Fatal(fatal)) => {
                    return Err(MembershipError::Stopped { reason: inner.stop_reason(&fatal) });
                }
                Err(RaftError::APIError(refused)) => refused,
            };
            match refused {
                ClientWriteError::ChangeMembershipError(
                    ChangeMembershipError::InProgress(_)
                    | ChangeMembershipError::UncommittedLeaderLog(_),
                ) => {}
                ClientWriteError::ForwardToLeader(forward) => {
                    let leader = leader_of(&forward);
                    if leader.is_some() || !inner.is_leader() || Instant::now() >= until {
                        return Err(MembershipError::NotLeader { leader });
                    }
                }
                other @ (ClientWriteError::LogEntryDiscarded(_)
                | ClientWriteError::ChangeMembershipError(_)
                | ClientWriteError::PreconditionFailed(_)) => {
                    return Err(MembershipError::Unfinished { reason: other.to_string() });
                }
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}

/// Returns a member's lag in entries, if it is too large for a voter.
fn behind(status: &RaftStatus, id: RaftId) -> Option<u64> {
    if id == status.me.raft_id {
        return None;
    }
    let follower = status.followers.get(&id).copied().unwrap_or_default();
    let behind = match follower.matched {
        Some(matched) => status.last_log.saturating_sub(matched),
        None => return Some(status.last_log + 1),
    };
    (behind > MAX_LAG).then_some(behind)
}

/// Checks that a member can become the leader now: it is a reachable voter with nearly all of the
/// log.
fn check_eligible(status: &RaftStatus, id: RaftId, now: Instant) -> Result<(), String> {
    if !status.voters.contains(&id) {
        return Err("it is not a voter".to_owned());
    }
    let follower = status.followers.get(&id).copied().unwrap_or_default();
    let in_touch =
        follower.last_ack.is_some_and(|ack| now.saturating_duration_since(ack) < status.lease);
    if !in_touch {
        return Err("it is not responding".to_owned());
    }
    match behind(status, id) {
        Some(behind) => Err(format!("it is {behind} entries behind")),
        None => Ok(()),
    }
}
