//! Tests that a leader with a hung disk transfers its leadership: it keeps sending heartbeats, so
//! no other member would replace it.

use super::disk::Failing;
use super::suite::Nothing;
use crate::data_dir::open_dir;
use crate::{Dialer, Member, RaftConfig, RaftId, RaftNode};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tempfile::TempDir;
use tokio::net::TcpListener;
use tokio::time::timeout;
use tonic::transport::server::TcpIncoming;
use tonic::transport::{Channel, Endpoint, Server};
use weft_proto::{ClusterId, NodeId};

struct Direct;

impl Dialer for Direct {
    fn channel(&self, member: &Member) -> Channel {
        let uri = format!("http://{}", member.addr);
        Endpoint::from_shared(uri).unwrap().connect_lazy()
    }
}

async fn member(number: u64, dir: &TempDir, hang: &Arc<AtomicBool>) -> RaftNode {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let me = Member {
        raft_id: RaftId(number),
        node_id: NodeId::from_entropy(u128::from(number)),
        addr: listener.local_addr().unwrap(),
    };
    let mut config = RaftConfig::new(me, ClusterId::from_entropy(1), dir.path());
    config.slow_disk = Duration::from_millis(300);
    // Only the disk may change the leader, not a stall of the machine.
    config.timing.election_max = Duration::from_secs(3);
    let mut opened = open_dir(&config).unwrap();
    opened.engine =
        Box::new(Failing { inner: opened.engine, fail: Arc::default(), hang: Arc::clone(hang) });
    let node =
        RaftNode::start_opened(config, opened, Arc::new(Nothing), Arc::new(Direct)).await.unwrap();
    let server = Server::builder().add_service(node.service());
    tokio::spawn(server.serve_with_incoming(TcpIncoming::from(listener)));
    node
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_with_a_hanging_disk_transfers_its_leadership() {
    const TIMEOUT: Duration = Duration::from_secs(20);
    let dirs = [(); 3].map(|()| tempfile::tempdir().unwrap());
    let (hang, never) = (Arc::default(), Arc::default());
    let leader = member(1, &dirs[0], &hang).await;
    leader.bootstrap().await.unwrap();
    let mut others = Vec::new();
    for (number, dir) in (2..).zip(&dirs[1..]) {
        let other = member(number, dir, &never).await;
        leader.add_learner(other.me()).await.unwrap();
        // The status follows a change a moment later, and a promotion goes by it.
        leader.status().wait_for(|it| it.members.contains_key(&other.me().raft_id)).await.unwrap();
        leader.promote(other.me().raft_id, TIMEOUT).await.unwrap();
        others.push(other);
    }
    hang.store(true, Ordering::SeqCst);
    let write = leader.propose(vec![1]);
    let acknowledged = timeout(TIMEOUT, write).await.unwrap();
    assert!(acknowledged.is_ok(), "the followers' disks are a majority");
    let mut status = others[0].status();
    let succeeded = status.wait_for(|s| s.leader.is_some_and(|l| l.raft_id != RaftId(1)));
    let next = timeout(TIMEOUT, succeeded).await.unwrap().unwrap().leader;
    let next = others.iter().find(|n| Some(n.me()) == next).unwrap();
    next.propose(vec![2]).await.unwrap();
    hang.store(false, Ordering::SeqCst);
    for node in others.iter().chain([&leader]) {
        node.shutdown().await;
    }
}
