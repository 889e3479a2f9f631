//! Connects this manager to the others. Bulk data has its own connections, apart from those for
//! short calls.

use crate::agents::Peers;

use crate::blobs::{BlobPeer, BlobPeers};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use tonic::transport::Channel;
use weft_proto::NodeId;
use weft_raft::{Dialer, Member, RaftNode};

type Pool = Mutex<BTreeMap<Member, Channel>>;

pub(super) struct BulkChannels {
    raft: RaftNode,
    dialer: Arc<dyn Dialer>,
    short: Pool,
    bulk: Pool,
}

impl BulkChannels {
    pub(super) fn new(raft: RaftNode, dialer: Arc<dyn Dialer>) -> Self {
        BulkChannels { raft, dialer, short: Pool::default(), bulk: Pool::default() }
    }

    fn channel(&self, pool: &Pool, manager: NodeId) -> Option<Channel> {
        let members = self.raft.status().borrow().members.clone();
        let member = members.values().find(|member| member.node_id == manager)?;
        let mut open = pool.lock();
        // Streams that are open keep the connection to a former manager.
        open.retain(|known, _| members.contains_key(&known.raft_id));
        let channel = open.entry(*member).or_insert_with(|| self.dialer.channel(member));
        Some(channel.clone())
    }
}

impl Peers for BulkChannels {
    fn channels(&self) -> Vec<(NodeId, Channel)> {
        let status = self.raft.status().borrow().clone();
        status
            .members
            .values()
            .filter(|member| **member != status.me)
            .filter_map(|member| Some((member.node_id, self.channel(&self.short, member.node_id)?)))
            .collect()
    }

    fn bulk_channel(&self, manager: NodeId) -> Option<Channel> {
        self.channel(&self.bulk, manager)
    }
}

impl BlobPeers for BulkChannels {
    fn managers(&self) -> Vec<BlobPeer> {
        let status = self.raft.status().borrow().clone();
        let peer = |member: &Member| {
            let is_other = member.raft_id != status.me.raft_id;
            Some(BlobPeer {
                node: member.node_id,
                voter: status.voters.contains(&member.raft_id),
                leader: status.leader.is_some_and(|leader| leader.raft_id == member.raft_id),
                channel: if is_other { Some(self.bulk_channel(member.node_id)?) } else { None },
            })
        };
        status.members.values().filter_map(peer).collect()
    }
}
