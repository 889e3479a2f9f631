//! Computes the quorum of the managers, and rejects removals that would lose it. Pure.

use crate::store::State;
use std::collections::BTreeSet;
use weft_proto::Role;
use weft_proto::command::Change;
use weft_proto::object::Cluster;
use weft_proto::quorum::Margin;
use weft_proto::wire::ManagerMember;

/// Explains why a manager cannot be removed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum QuorumLoss {
    /// No manager would be left.
    #[error(
        "attempting to demote the last manager of the swarm, or to remove it: {node} is the last \
         manager, so make another node a manager first (weft node promote)"
    )]
    Last {
        /// The manager.
        node: String,
    },
    /// The remaining managers would have no quorum.
    #[error(
        "without {node} there is no quorum: {}/{} managers are reachable now, and {}/{} would be \
         without it; bring back an unreachable manager, remove it permanently (weft node rm \
         --force), or add one (weft node promote)", .before.answering, .before.voters,
        .after.answering, .after.voters
    )]
    Needed {
        /// The manager.
        node: String,
        /// Before the removal.
        before: Margin,
        /// After the removal.
        after: Margin,
    },
    /// The remaining managers reach this one, but not each other.
    #[error(
        "without {node} there is no quorum: the other managers do not reach each other; repair the \
         network between them first (weft doctor)"
    )]
    Bridge {
        /// The manager.
        node: String,
    },
}

/// Pairs of Raft IDs, where the first member does not reach the second.
pub type BrokenLinks = BTreeSet<(u64, u64)>;

/// The members, and who reaches whom.
#[derive(Clone, Debug, Default)]
pub struct Managers {
    /// As the leader sees them.
    pub members: Vec<ManagerMember>,
    /// As far as they are known.
    pub broken_links: BrokenLinks,
}

impl From<Vec<ManagerMember>> for Managers {
    fn from(members: Vec<ManagerMember>) -> Self {
        Managers { members, broken_links: BrokenLinks::new() }
    }
}

impl Managers {
    /// Counts those of `rest` that the best connected of them reaches, as a leader would have to.
    fn margin_among(&self, rest: &[ManagerMember]) -> Margin {
        let up = || rest.iter().filter(|it| it.voter && it.reachable).map(|it| it.raft_id);
        let is_broken = |one, other| {
            self.broken_links.contains(&(one, other)) || self.broken_links.contains(&(other, one))
        };
        let reached_by = |leader| up().filter(|other| !is_broken(leader, *other)).count();
        Margin { answering: up().map(reached_by).max().unwrap_or(0), ..Margin::of(rest) }
    }
}

/// Checks that the quorum survives the removal of manager `id`, called `name`, and of all `leaving`
/// ones.
///
/// # Errors
/// The quorum would be lost.
pub fn check_removal(
    managers: &Managers,
    id: &str,
    name: &str,
    leaving: &BTreeSet<String>,
) -> Result<Margin, QuorumLoss> {
    let members = &managers.members;
    let before = Margin::of(members);
    let rest: Vec<ManagerMember> = members
        .iter()
        .filter(|member| member.node_id != id && !leaving.contains(&member.node_id))
        .cloned()
        .collect();
    let after = Margin::of(&rest);
    let node = name.to_owned();
    if after.voters == 0 {
        return Err(QuorumLoss::Last { node });
    }
    if after.spare().is_none() {
        return Err(QuorumLoss::Needed { node, before, after });
    }
    if managers.margin_among(&rest).spare().is_none() {
        return Err(QuorumLoss::Bridge { node });
    }
    Ok(after)
}

/// Lists the members that are being removed already.
pub fn departing_managers(state: &State, managers: &Managers) -> BTreeSet<String> {
    let goes = |id: &str| {
        let node = id.parse().ok().and_then(|id| state.node(id));
        node.is_none_or(|node| node.spec.role == Role::Worker)
    };
    managers
        .members
        .iter()
        .filter(|member| goes(&member.node_id))
        .map(|member| member.node_id.clone())
        .collect()
}

/// Guards against two concurrent removals: the second one conflicts and is checked again.
pub fn serialize_removals(state: &State) -> Option<Change> {
    let cluster = state.cluster()?;
    Some(Change::update(Cluster::clone(cluster)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn members(answering: &[bool]) -> Managers {
        let member = |(n, responses): (usize, &bool)| ManagerMember {
            node_id: format!("m{}", n + 1),
            raft_id: n as u64 + 1,
            voter: true,
            reachable: *responses,
            agents: 0,
            ..ManagerMember::default()
        };
        Vec::from_iter(answering.iter().enumerate().map(member)).into()
    }

    fn go(answering: &[bool], id: &str) -> Result<Margin, String> {
        check_removal(&members(answering), id, id, &BTreeSet::new()).map_err(|e| e.to_string())
    }

    #[test]
    fn manager_may_be_removed_if_a_majority_of_the_rest_is_reachable() {
        for (answering, id, left) in [
            (vec![true, true], "m2", "1/1 manager reachable; the cluster tolerates no failure"),
            (vec![true; 3], "m2", "2/2 managers reachable; the cluster tolerates no failure"),
            (vec![true; 4], "m2", "3/3 managers reachable; the cluster tolerates 1 failure"),
            (
                vec![true, true, false],
                "m3",
                "2/2 managers reachable; the cluster tolerates no failure",
            ),
            (
                vec![true, true, true, false],
                "m1",
                "2/3 managers reachable; the cluster tolerates no failure",
            ),
        ] {
            assert_eq!(go(&answering, id).unwrap().to_string(), left, "{answering:?}");
        }
    }

    #[test]
    fn manager_needed_for_quorum_stays_and_the_error_has_the_numbers() {
        let reason = go(&[true, true, false], "m2").unwrap_err();
        assert!(
            reason.starts_with(
                "without m2 there is no quorum: 2/3 managers are reachable now, and 1/2 would be \
                 without it"
            ),
            "{reason}"
        );
        assert!(go(&[true, true, true, false, false], "m1").is_err());
        assert!(go(&[true], "m1").unwrap_err().contains("the last manager"));
    }

    #[test]
    fn a_manager_stays_if_no_other_reaches_a_majority_of_the_rest() {
        let without = |id, count, broken: &[(u64, u64)]| {
            let broken_links = broken.iter().copied().collect();
            let managers = Managers { broken_links, ..members(&vec![true; count]) };
            check_removal(&managers, id, id, &BTreeSet::new()).map(drop)
        };
        assert_eq!(without("m3", 3, &[(1, 2)]), Err(QuorumLoss::Bridge { node: "m3".to_owned() }));
        assert_eq!(without("m2", 3, &[(1, 2)]), Ok(()));
        assert_eq!(without("m4", 4, &[(1, 2)]), Ok(()));
    }

    #[test]
    fn those_that_are_leaving_already_and_learners_do_not_count() {
        let leaving = BTreeSet::from(["m2".to_owned()]);
        let three = members(&[true; 3]);
        assert_eq!(check_removal(&three, "m3", "m3", &leaving).unwrap().voters, 1);
        let mut learner = members(&[true, true]);
        learner.members[1].voter = false;
        assert!(check_removal(&learner, "m1", "m1", &BTreeSet::new()).is_err());
    }
}
