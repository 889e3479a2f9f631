//! Lets handshakes take turns by the purpose of their connection, so that thousands of returning
//! agents delay neither an election nor a user's command.

use std::io;
use std::sync::Arc;
use tokio::sync::Mutex;

/// Maximum number of nodes that wait for their turn. Others are disconnected before any key is
/// computed, and retry: in a longer queue, they would give up just when the work is done.
const MAX_WAITING_NODES: usize = 128;

/// What a client says that its connection is for, as an ALPN protocol that no server selects. It
/// grants nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Purpose {
    /// Raft, and the calls of managers to their leader.
    Consensus,
    /// A worker, which retries.
    Node,
    /// Users, joining nodes, managers' other calls, and the nodes of older releases.
    Other,
}

impl Purpose {
    pub(super) fn protocol(self) -> Option<&'static [u8]> {
        match self {
            Purpose::Consensus => Some(b"weft-consensus"),
            Purpose::Node => Some(b"weft-node"),
            Purpose::Other => None,
        }
    }

    pub(super) fn of<'a>(mut protocols: impl Iterator<Item = &'a [u8]>) -> Purpose {
        let named = [Purpose::Consensus, Purpose::Node];
        protocols
            .find_map(|offered| named.into_iter().find(|it| it.protocol() == Some(offered)))
            .unwrap_or(Purpose::Other)
    }
}

/// One queue for each purpose.
#[derive(Debug, Default)]
pub(super) struct HandshakeQueue([Arc<Mutex<()>>; 3]);

impl HandshakeQueue {
    /// Waits until a handshake may begin: one of each purpose, whenever the runtime has done all
    /// else that is ready, which includes finishing those that have begun.
    pub(super) async fn turn(&self, purpose: Purpose) -> io::Result<()> {
        if purpose == Purpose::Node && self.waiting(purpose) >= MAX_WAITING_NODES {
            return Err(io::Error::other("too many nodes are connecting"));
        }
        let _turn = Arc::clone(&self.0[purpose as usize]).lock_owned().await;
        tokio::task::yield_now().await;
        Ok(())
    }

    /// Returns true if such clients connect faster than they are served.
    pub(super) fn is_congested(&self, purpose: Purpose) -> bool {
        self.waiting(purpose) > MAX_WAITING_NODES / 4
    }

    fn waiting(&self, purpose: Purpose) -> usize {
        Arc::strong_count(&self.0[purpose as usize]) - 1
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::task::JoinSet;

    #[tokio::test]
    async fn managers_and_users_overtake_a_crowd_of_nodes_whose_excess_is_refused() {
        let queue = Arc::new(HandshakeQueue::default());
        let blocked = queue.0[Purpose::Node as usize].lock().await;
        let mut nodes = JoinSet::new();
        for _ in 0..=MAX_WAITING_NODES {
            let queue = Arc::clone(&queue);
            nodes.spawn(async move { queue.turn(Purpose::Node).await });
        }
        nodes.join_next().await.unwrap().unwrap().unwrap_err();
        drop(blocked);

        queue.turn(Purpose::Consensus).await.unwrap();
        queue.turn(Purpose::Other).await.unwrap();
        assert!(queue.is_congested(Purpose::Node));
        assert!(nodes.join_all().await.iter().all(Result::is_ok));
        assert!(!queue.is_congested(Purpose::Node));
    }

    #[test]
    fn the_purpose_is_found_among_other_protocols() {
        for purpose in [Purpose::Consensus, Purpose::Node, Purpose::Other] {
            assert_eq!(Purpose::of([&b"h2"[..]].into_iter().chain(purpose.protocol())), purpose);
        }
    }
}
