//! Finds the peers that answer small probes, but not those of the tunnel's full MTU. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::time::{Duration, Instant};

/// Interval of full probes to a peer: normally, and while it is in doubt.
const INTERVAL: Duration = Duration::from_secs(10);
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// Consecutive unanswered probes that random loss hardly explains: 1 in 15,000 at a loss of 30%.
const MIN_UNANSWERED: u32 = 8;
/// Maximum number of probes at a time, whose replies must fit the socket's buffer.
const BURST: usize = 16;

#[derive(Debug)]
struct Path {
    unanswered: u32,
    due: Instant,
}

/// Tracks the paths to the peers that answer.
#[derive(Debug, Default)]
pub(super) struct MtuCheck(BTreeMap<Ipv4Addr, Path>);

impl MtuCheck {
    /// Returns the peers to send a full probe to. Forgets those that are not `answering` small ones.
    pub(super) fn tick(&mut self, answering: &BTreeSet<Ipv4Addr>, now: Instant) -> Vec<Ipv4Addr> {
        self.0.retain(|peer, _| answering.contains(peer));
        let mut due = Vec::new();
        for peer in answering {
            let path = self.0.entry(*peer).or_insert(Path { unanswered: 0, due: now });
            if path.due <= now && due.len() < BURST {
                path.unanswered = path.unanswered.saturating_add(1);
                let is_in_doubt = path.unanswered <= MIN_UNANSWERED;
                path.due = now + if is_in_doubt { RETRY_INTERVAL } else { INTERVAL };
                due.push(*peer);
            }
        }
        due
    }

    pub(super) fn record_reply(&mut self, from: Ipv4Addr, now: Instant) {
        if let Some(path) = self.0.get_mut(&from) {
            *path = Path { unanswered: 0, due: now + INTERVAL };
        }
    }

    /// Lists the peers to which full packets are lost. The last probe may still be on its way.
    pub(super) fn too_small(&self) -> impl Iterator<Item = Ipv4Addr> {
        self.0.iter().filter(|(_, path)| path.unanswered > MIN_UNANSWERED).map(|(peer, _)| *peer)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PEER: Ipv4Addr = Ipv4Addr::new(169, 254, 0, 2);

    /// Returns the seconds of a minute at which the peer is listed, and the number of probes.
    fn run(small: fn(u64) -> bool, full: fn(u64) -> bool) -> (Vec<u64>, usize) {
        let (mut check, start) = (MtuCheck::default(), Instant::now());
        let (mut listed, mut probes) = (Vec::new(), 0);
        for second in 0..60 {
            let now = start + Duration::from_secs(second);
            for peer in check.tick(&small(second).then_some(PEER).into_iter().collect(), now) {
                probes += 1;
                if full(second) {
                    check.record_reply(peer, now);
                }
            }
            listed.extend(check.too_small().map(|_| second));
        }
        (listed, probes)
    }

    #[test]
    fn a_path_is_listed_while_it_loses_all_full_probes_and_no_small_ones() {
        assert_eq!(run(|_| true, |_| true), (vec![], 6));
        assert_eq!(run(|_| true, |second| second >= 25).0, Vec::from_iter(8..28));
        assert!(run(|_| true, |second| second % 7 == 0).0.is_empty());
        assert!(run(|second| second < 2, |_| false).0.is_empty());
    }
}
