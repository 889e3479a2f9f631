//! Tracks the role, drain state and membership that managers assign to this node; the daemon acts
//! on them.

use weft_proto::{Role, wire};

/// The node's membership in the cluster, as managers last reported it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Membership {
    /// No manager has reported it yet.
    #[default]
    Unknown,
    /// The node is a member.
    Member(NodeAssignment),
    /// The node was removed from the cluster; the text is the manager's reason.
    Removed(String),
}

/// The role and drain state that the cluster assigns to this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NodeAssignment {
    /// Version of the assignment; a higher one is newer.
    pub version: u64,
    /// The desired role.
    pub role: Role,
    /// The node's Raft ID; `None` unless it is a manager.
    pub raft_id: Option<u64>,
    /// True when a user has drained the node.
    pub drained: bool,
    /// True while it reaches no other node.
    pub isolated: bool,
}

impl NodeAssignment {
    /// Parses a manager's message; `None` when this version does not know the role.
    pub fn read(wire: wire::Standing) -> Option<NodeAssignment> {
        Some(NodeAssignment {
            version: wire.version,
            role: Role::try_from(wire.role()).ok()?,
            raft_id: Some(wire.raft_id).filter(|id| *id > 0),
            drained: wire.drained,
            isolated: wire.isolated,
        })
    }
}

impl Membership {
    /// Lets any assignment count as newer, since the managers' versions were set back.
    pub fn forget_version(&mut self) {
        if let Membership::Member(known) = self {
            known.version = 0;
        }
    }

    /// Applies a newer assignment, and returns true if it was one. A removal is final.
    pub fn learn(&mut self, standing: NodeAssignment) -> bool {
        match self {
            Membership::Removed(_) => false,
            Membership::Member(known) if known.version >= standing.version => false,
            Membership::Unknown | Membership::Member(_) => {
                *self = Membership::Member(standing);
                true
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_assignment_wins_and_removal_is_permanent() {
        let standing = |version, raft_id| NodeAssignment {
            isolated: false,
            version,
            role: Role::Manager,
            raft_id,
            drained: false,
        };
        let mut told = Membership::default();
        assert!(told.learn(standing(5, Some(2))));
        assert!(!told.learn(standing(4, None)), "an old one changes nothing");
        assert_eq!(told, Membership::Member(standing(5, Some(2))));
        told = Membership::Removed("gone".to_owned());
        assert!(!told.learn(standing(9, None)));
    }
}
