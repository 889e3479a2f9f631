//! Reconciles the Raft membership with the nodes: a manager that joined becomes a learner, then a
//! voter; one that was removed or demoted leaves.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::Instant;
use weft_core::store::State;
use weft_proto::Role;
use weft_proto::object::{ManagerStatus, Node};
use weft_raft::{Member, RaftId, RaftStatus};

/// A member that responded to the leader within this time counts as reachable. Longer than the
/// pauses of a busy machine.
pub const REACHABLE_WITHIN: Duration = Duration::from_secs(3);

/// One membership change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MembershipStep {
    /// Add it as a learner, which receives the log.
    AddLearner(Member),
    /// Make a learner that has caught up a voter.
    Promote(RaftId),
    /// Change its address.
    Move(Member),
    /// Transfer leadership to it, because this manager has to leave.
    HandOver(RaftId),
    /// Remove it.
    Remove(RaftId),
    /// Record that a demoted manager is no longer a voter, so that it may stop.
    Retire(Box<Node>),
}

/// Returns the next membership change. One at a time, since each changes the quorum.
pub fn plan(state: &State, raft: &RaftStatus, now: Instant) -> Option<MembershipStep> {
    let managers: Vec<(&Node, ManagerStatus)> =
        state.managers().filter_map(|node| Some((&**node, node.manager?))).collect();
    let wanted: BTreeMap<RaftId, Member> = managers
        .iter()
        .filter(|(node, _)| node.spec.role == Role::Manager)
        .map(|(node, manager)| member(node, *manager))
        .map(|member| (member.raft_id, member))
        .collect();
    // Until the state has the first manager, every member would look superfluous.
    if wanted.is_empty() {
        return None;
    }
    retire(&managers, raft)
        .or_else(|| remove(state, raft, &wanted, now))
        .or_else(|| add(raft, &wanted))
}

fn member(node: &Node, manager: ManagerStatus) -> Member {
    Member { raft_id: RaftId(manager.raft_id), node_id: node.id, addr: manager.addr }
}

/// Finds a demoted node that is no longer a member.
fn retire(managers: &[(&Node, ManagerStatus)], raft: &RaftStatus) -> Option<MembershipStep> {
    if raft.joint {
        return None;
    }
    let (node, _) = managers.iter().find(|(node, manager)| {
        node.spec.role == Role::Worker && !raft.members.contains_key(&RaftId(manager.raft_id))
    })?;
    let mut node = Node::clone(node);
    node.manager = None;
    Some(MembershipStep::Retire(Box::new(node)))
}

/// Finds a member to remove. This manager itself goes last, after a leadership transfer.
fn remove(
    state: &State,
    raft: &RaftStatus,
    wanted: &BTreeMap<RaftId, Member>,
    now: Instant,
) -> Option<MembershipStep> {
    let me = raft.me.raft_id;
    let gone = |id: &&RaftId| !wanted.contains_key(id);
    let mut others = raft.members.keys().filter(gone).filter(|id| **id != me);
    if let Some(id) = others.find(|id| may_remove(state, raft, **id, now)) {
        return Some(MembershipStep::Remove(*id));
    }
    if !raft.members.contains_key(&me)
        || wanted.contains_key(&me)
        || !may_remove(state, raft, me, now)
    {
        return None;
    }
    let fit = |id: &&RaftId| wanted.contains_key(id) && answers(raft, **id, now);
    let best = raft
        .voters
        .iter()
        .filter(|id| **id != me)
        .filter(fit)
        .max_by_key(|id| raft.followers.get(id).map(|follower| follower.matched))?;
    Some(MembershipStep::HandOver(*best))
}

/// Returns true if a member may be removed. One that left always may. A demoted one stays until the
/// others have a quorum without it: they had one when it was demoted, but may have lost it since.
fn may_remove(state: &State, raft: &RaftStatus, id: RaftId, now: Instant) -> bool {
    let member = raft.members.get(&id);
    if member.is_none_or(|member| state.node(member.node_id).is_none())
        || !raft.voters.contains(&id)
    {
        return true;
    }
    let rest = raft.voters.iter().filter(|voter| **voter != id);
    let answering = rest.clone().filter(|voter| answers(raft, **voter, now));
    answering.count() > rest.count() / 2
}

fn answers(raft: &RaftStatus, id: RaftId, now: Instant) -> bool {
    answering(raft, now).contains(&id.0)
}

/// Returns the members that recently responded to this leader, including itself.
pub fn answering(raft: &RaftStatus, now: Instant) -> BTreeSet<u64> {
    let recently = |at| now.saturating_duration_since(at) < REACHABLE_WITHIN;
    raft.followers
        .iter()
        .filter(|(_, follower)| follower.last_ack.is_some_and(recently))
        .map(|(id, _)| id.0)
        .chain([raft.me.raft_id.0])
        .collect()
}

/// Returns the leader, unless it is gone or has lost its majority. Raft keeps reporting such a
/// leader, on its followers too, until another one is elected. `heard` has the reachable members,
/// if known.
pub fn current_leader(raft: &RaftStatus, heard: Option<&BTreeSet<u64>>) -> Option<Member> {
    let Some(heard) = heard else {
        return raft.leader;
    };
    let up = raft.voters.iter().filter(|id| heard.contains(&id.0)).count();
    let leads = |leader: &Member| heard.contains(&leader.raft_id.0);
    raft.leader.filter(|leader| leads(leader) && up > raft.voters.len() / 2)
}

/// Finds a manager that is not yet a member or a voter, or whose address changed.
fn add(raft: &RaftStatus, wanted: &BTreeMap<RaftId, Member>) -> Option<MembershipStep> {
    for member in wanted.values() {
        match raft.members.get(&member.raft_id) {
            None => return Some(MembershipStep::AddLearner(*member)),
            Some(known) if known.addr != member.addr => {
                return Some(MembershipStep::Move(*member));
            }
            Some(_) => {}
        }
    }
    // A learner that never started would block the promotion of the others forever.
    raft.learners
        .iter()
        .find(|id| raft.followers.get(id).is_some_and(|follower| follower.matched.is_some()))
        .map(|id| MembershipStep::Promote(*id))
}

#[cfg(test)]
#[path = "membership_tests.rs"]
mod tests;
