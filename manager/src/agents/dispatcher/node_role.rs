//! Sends a node its role (manager or worker), and whether it is drained or isolated, when that changes.

use weft_proto::object::{Node, NodeCondition};
use weft_proto::spec::Availability;
use weft_proto::wire::manager_message::Kind;
use weft_proto::{Role, wire};

/// Last role sent. Starts as worker, which needs no message; a demoted manager queries its role
/// itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct SentRole {
    role: Role,
    raft_id: u64,
    drained: bool,
    isolated: bool,
}

impl Default for SentRole {
    fn default() -> Self {
        SentRole { role: Role::Worker, raft_id: 0, drained: false, isolated: false }
    }
}

impl SentRole {
    /// Returns the message if the role has to be sent.
    pub(super) fn changed(&mut self, node: &Node) -> Option<wire::ManagerMessage> {
        let now = SentRole {
            role: node.spec.role,
            raft_id: node.manager.map_or(0, |manager| manager.raft_id),
            drained: node.spec.availability == Availability::Drain,
            isolated: node.has(NodeCondition::Isolated),
        };
        if std::mem::replace(self, now) == now {
            return None;
        }
        let standing = wire::Standing {
            version: node.meta.version,
            role: wire::NodeRole::from(now.role).into(),
            raft_id: now.raft_id,
            drained: now.drained,
            isolated: now.isolated,
        };
        Some(wire::ManagerMessage { kind: Some(Kind::Standing(standing)) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_core::fixture::node;

    #[test]
    fn role_is_sent_only_when_it_changes() {
        let mut standing = SentRole::default();
        let mut node = node(1);
        assert!(standing.changed(&node).is_none());
        node.spec.role = Role::Manager;
        node.meta.version = 7;
        let received = standing.changed(&node).and_then(|message| message.kind);
        let expected = wire::Standing {
            version: 7,
            role: wire::NodeRole::Manager.into(),
            raft_id: 0,
            drained: false,
            isolated: false,
        };
        assert_eq!(received, Some(Kind::Standing(expected)));
        node.meta.version = 8;
        assert!(standing.changed(&node).is_none());
        node.spec.availability = Availability::Drain;
        let received = standing.changed(&node).and_then(|message| message.kind);
        let drained = wire::Standing { version: 8, drained: true, ..expected };
        assert_eq!(received, Some(Kind::Standing(drained)));
    }
}
