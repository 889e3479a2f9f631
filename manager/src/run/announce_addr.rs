//! Announces a changed advertise address of this manager to the cluster.

use crate::membership::service::MembershipService;
use crate::store::Store;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use weft_proto::wire;
use weft_proto::wire::membership_client::MembershipClient;
use weft_raft::{Dialer, Member, RaftNode};

/// Shortest interval between comparisons with the state.
const PERIOD: Duration = Duration::from_secs(1);
/// Timeout of one call to another manager.
const CALL_TIMEOUT: Duration = Duration::from_secs(5);

/// Announces `addr`, until `stop`, whenever the state or Raft's membership has another address of
/// this manager. The others do not know the new one before, so it has to call them.
pub(super) async fn keep(
    store: Arc<Store>,
    raft: RaftNode,
    own: MembershipService,
    dialer: Arc<dyn Dialer>,
    addr: SocketAddr,
    stop: CancellationToken,
) {
    let mut views = store.subscribe();
    let work = async {
        loop {
            sleep(PERIOD).await;
            let (me, leads) = {
                let status = raft.status();
                let status = status.borrow();
                (status.me, status.is_leader)
            };
            let known = views.borrow_and_update().node(me.node_id).and_then(|node| node.manager);
            let known = known.filter(|known| known.raft_id == me.raft_id.0);
            if known.is_none_or(|known| known.addr == addr && me.addr == addr) {
                _ = views.changed().await;
                continue;
            }
            tracing::info!(%addr, was = ?known, "this manager is reached at a new address");
            if leads {
                if let Err(reason) = own.announce(me.node_id, addr).await {
                    tracing::warn!(why = %reason, "could not announce the new address yet");
                }
                continue;
            }
            let others: Vec<Member> = raft.status().borrow().members.values().copied().collect();
            for other in others.into_iter().filter(|other| other.raft_id != me.raft_id) {
                let mut client = MembershipClient::new(dialer.channel(&other));
                let request = wire::AnnounceRequest { advertise_addr: addr.to_string() };
                match timeout(CALL_TIMEOUT, client.announce(request)).await {
                    Ok(Ok(_)) => break,
                    Ok(Err(reason)) => {
                        tracing::warn!(%other, why = %reason, "could not announce the new address yet");
                    }
                    Err(_) => {
                        tracing::warn!(%other, "no response to the announcement of the new address")
                    }
                }
            }
        }
    };
    tokio::select! {
        () = stop.cancelled() => {}
        () = work => {}
    }
}
