//! Measures with pings how large a packet can be on its way to an address and back.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;
use tokio::time::{Instant, sleep};
use weft_kernel::echo::{Echo, EchoSocket};
use weft_kernel::netns::Netns;

/// IP and ICMP headers of an echo request.
const HEADERS: u16 = 28;

/// Maximum number of addresses to ping, which is enough to find a problem.
const MAX_ADDRS: usize = 64;

/// Number of attempts and timeout per size; a busy machine occasionally drops packets.
const ATTEMPTS: u32 = 3;
const TIMEOUT: Duration = Duration::from_millis(400);
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Returns the largest ping that each address replies to: the MTU of the link, or one of the
/// `smaller` sizes. Sizes include the `overhead` that a tunnel adds.
pub async fn largest_replies(
    netns: &Netns,
    others: &BTreeSet<IpAddr>,
    smaller: &[u16],
    link: u32,
    overhead: u32,
) -> BTreeMap<IpAddr, u32> {
    let (Ok(link), Ok(overhead)) = (u16::try_from(link), u16::try_from(overhead)) else {
        return BTreeMap::new();
    };
    let own = u16::try_from(std::process::id() & 0xffff).unwrap_or_default();
    let Ok(socket) = EchoSocket::open(netns, own) else {
        return BTreeMap::new();
    };
    let others: Vec<Ipv4Addr> = others
        .iter()
        .filter_map(|to| match to {
            IpAddr::V4(to) => Some(*to),
            IpAddr::V6(_) => None,
        })
        .take(MAX_ADDRS)
        .collect();
    let sizes: Vec<u16> =
        smaller.iter().copied().filter(|size| *size < link).chain([link]).collect();
    let mut largest: BTreeMap<Ipv4Addr, u16> = BTreeMap::new();
    for _ in 0..ATTEMPTS {
        let open =
            |largest: &BTreeMap<Ipv4Addr, u16>, to: &Ipv4Addr| largest.get(to) != Some(&link);
        for to in others.iter().filter(|to| open(&largest, to)) {
            let known = largest.get(to).copied().unwrap_or_default();
            for size in sizes.iter().filter(|size| **size > known) {
                let words = vec![0; size.saturating_sub(HEADERS + overhead).into()];
                // A ping that cannot be sent counts as lost.
                let _unsent = socket.send_request(*to, *size, &words);
            }
        }
        let asked = Instant::now();
        while others.iter().any(|to| open(&largest, to)) && asked.elapsed() < TIMEOUT {
            while let Ok(Some((from, heard))) = socket.receive() {
                if let Echo::Reply(size) = heard {
                    let known = largest.entry(from).or_default();
                    *known = size.max(*known);
                }
            }
            sleep(POLL_INTERVAL).await;
        }
    }
    largest.into_iter().map(|(to, size)| (IpAddr::V4(to), u32::from(size))).collect()
}
