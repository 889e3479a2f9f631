//! Publishes which peers have answered, and sends the probes that check the MTU of their paths.

use super::mtu_check::MtuCheck;
use super::peer_health::PeerHealth;
use super::targets::Targets;
use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::time::Instant;
use tokio::sync::watch;
use weft_kernel::echo::{Echo, EchoSocket};
use weft_kernel::netns::Netns;
use weft_proto::NodeId;

/// Bytes of the IPv4 and ICMP headers.
const HEADERS: u32 = 28;

/// Runs on the prober's thread.
#[derive(Debug)]
pub(super) struct PathFindings {
    socket: EchoSocket,
    check: MtuCheck,
    health: watch::Sender<PeerHealth>,
}

impl PathFindings {
    /// The failure detector uses the `identifier`, and the probes of paths its complement.
    pub(super) fn open(
        inside: &Netns,
        identifier: u16,
        health: watch::Sender<PeerHealth>,
    ) -> Result<Self, String> {
        let socket = EchoSocket::open(inside, identifier ^ 1).map_err(|error| error.to_string())?;
        socket.filter(false).map_err(|error| error.to_string())?;
        Ok(Self { socket, check: MtuCheck::default(), health })
    }

    /// Takes in the peers that answer the failure detector.
    pub(super) fn update(
        &mut self,
        answering: &BTreeSet<Ipv4Addr>,
        targets: &Targets,
        now: Instant,
    ) {
        let node = |peer: Ipv4Addr| Some(targets.backends.get(&peer)?.node);
        self.health.send_if_modified(|health| {
            if targets.groups.is_some() && !answering.is_empty() {
                return health.answered.presume();
            }
            let nodes = answering.iter().copied().filter_map(node);
            nodes.filter(|node| health.answered.insert(*node)).count() > 0
        });

        while let Ok(Some((from, echo))) = self.socket.receive() {
            if matches!(echo, Echo::Reply(_)) {
                self.check.record_reply(from, now);
            }
        }
        for peer in self.check.tick(answering, now) {
            let payload = vec![0; targets.mtu.saturating_sub(HEADERS) as usize];
            // What cannot be sent would not arrive for a task either.
            _ = self.socket.send_request(peer, 0, &payload);
        }
        self.publish(self.check.too_small().filter_map(node).collect());
    }

    /// Lets all nodes count as reached, since none is probed any more.
    pub(super) fn presume_answers(&self) {
        self.health.send_if_modified(|health| health.answered.presume());
    }

    /// Withdraws what is known about paths.
    pub(super) fn forget_paths(&mut self) {
        self.check = MtuCheck::default();
        self.publish(BTreeSet::new());
    }

    fn publish(&self, small_mtu: BTreeSet<NodeId>) {
        if self.health.borrow().small_mtu != small_mtu {
            self.health.send_modify(|health| health.small_mtu = small_mtu);
        }
    }
}

impl Drop for PathFindings {
    fn drop(&mut self) {
        self.forget_paths();
    }
}
