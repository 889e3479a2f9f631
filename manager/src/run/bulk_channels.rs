//! Keeps connections to the other managers for bulk data, apart from those for consensus and other short
//! calls.

use crate::access::AccessPeers;
use crate::blobs::{BlobPeer, BlobPeers};
use crate::logs::Peers;
use crate::run::manager_peers::ManagerPeers;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use tonic::transport::Channel;
use weft_proto::NodeId;
use weft_raft::{Dialer, Member, RaftNode};

pub(super) struct BulkChannels {
    raft: RaftNode,
    peers: Arc<ManagerPeers>,
    dialer: Arc<dyn Dialer>,
    open: Mutex<BTreeMap<Member, Channel>>,
}

impl BulkChannels {
    pub(super) fn new(raft: RaftNode, peers: Arc<ManagerPeers>, dialer: Arc<dyn Dialer>) -> Self {
        BulkChannels { raft, peers, dialer, open: Mutex::default() }
    }
}

impl AccessPeers for BulkChannels {
    fn channels(&self) -> Vec<(NodeId, Channel)> {
        self.peers.channels()
    }

    fn bulk_channel(&self, manager: NodeId) -> Option<Channel> {
        let members = self.raft.status().borrow().members.clone();
        let member = members.values().find(|member| member.node_id == manager)?;
        let mut open = self.open.lock();
        // Streams that are open keep the connection to a former manager.
        open.retain(|known, _| members.contains_key(&known.raft_id));
        let channel = open.entry(*member).or_insert_with(|| self.dialer.channel(member));
        Some(channel.clone())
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
