//! Finds the peers that were sent traffic and did not answer, from WireGuard's counters. Pure.
//!
//! In a large cluster this takes the place of probes to every backend: it detects a broken path
//! between two nodes, which their neighbors cannot see.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::time::Duration;
use weft_wireguard::engine::Traffic;

/// Size of WireGuard's keepalive in bytes. It gets no answer.
const KEEPALIVE: u64 = 32;

/// Each peer adds this much to the time between two readings: a node reads 500 peers a second.
const PAUSE_PER_PEER: Duration = Duration::from_millis(2);
const PAUSE_MIN: Duration = Duration::from_secs(1);

/// The counters of the tunnel's peers.
pub(super) type Counters = BTreeMap<Ipv4Addr, Traffic>;

/// Returns the time until the next reading.
pub(super) fn pause(peers: usize) -> Duration {
    let peers = u32::try_from(peers).unwrap_or(u32::MAX);
    PAUSE_PER_PEER.saturating_mul(peers).max(PAUSE_MIN)
}

/// Lists the peers that were sent something between two readings and sent nothing, or that have
/// disappeared from the tunnel.
pub(super) fn unanswered(before: &Counters, now: &Counters) -> impl Iterator<Item = Ipv4Addr> {
    let silent = |(peer, before): &(&Ipv4Addr, &Traffic)| {
        now.get(peer).is_none_or(|now| {
            now.sent.saturating_sub(before.sent) > KEEPALIVE && now.received == before.received
        })
    };
    before.iter().filter(silent).map(|(peer, _)| *peer)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn counters(traffic: &[(u64, u64)]) -> Counters {
        let peer = |(n, (sent, received)): (u32, &(u64, u64))| {
            (Ipv4Addr::from_bits(n), Traffic { sent: *sent, received: *received })
        };
        (0..).zip(traffic).map(peer).collect()
    }

    #[test]
    fn only_traffic_without_an_answer_and_a_missing_peer_are_worth_a_probe() {
        let before = counters(&[(500, 500); 6]);
        // Idle, answered, a keepalive, set up again, unanswered; the last one is gone.
        let now = counters(&[(500, 500), (900, 600), (532, 500), (0, 0), (648, 500)]);
        let found: Vec<_> = unanswered(&before, &now).map(Ipv4Addr::to_bits).collect();
        assert_eq!(found, [4, 5]);
    }

    #[test]
    fn more_peers_are_read_less_often() {
        let seconds = [300, 2_000, 10_000].map(pause);
        assert_eq!(seconds, [1, 4, 20].map(Duration::from_secs));
    }
}
