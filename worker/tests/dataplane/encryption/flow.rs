//! Test support: sends numbered datagrams from one task to another, and records which were lost.

use crate::traffic::TIMEOUT;
use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::thread;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};
use weft_kernel::netns::Netns;

const PORT: u16 = 7100;

/// Interval between datagrams, long enough that no queue overflows on a busy machine.
const PACE: Duration = Duration::from_millis(2);

/// Environment variable that overrides the interval, in milliseconds, on machines that encrypt too
/// slowly.
pub(crate) const PACE_VARIABLE: &str = "WEFT_TEST_PACE";

#[expect(
    clippy::disallowed_methods,
    reason = "the same program runs in guests, which are told so by a variable"
)]
fn pace() -> Duration {
    let named = std::env::var(PACE_VARIABLE).ok();
    named.map_or(PACE, |named| Duration::from_millis(named.parse().unwrap()))
}

pub(super) struct Flow {
    end: Arc<AtomicBool>,
    sent: Arc<AtomicU32>,
    sender: JoinHandle<u32>,
    receiver: JoinHandle<Vec<u32>>,
}

/// The result of a flow.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Outcome {
    pub(super) sent: u32,
    pub(super) lost: Vec<u32>,
}

impl Flow {
    /// Starts a flow, and returns once the first datagram has arrived.
    pub(super) fn begin(from: &Netns, to: &Netns, address: IpAddr) -> Flow {
        let any = SocketAddr::from(([0; 4], PORT));
        let inbox = to.run_in(|| UdpSocket::bind(any)).unwrap().unwrap();
        let outbox = from.run_in(|| UdpSocket::bind(any)).unwrap().unwrap();
        inbox.set_read_timeout(Some(TIMEOUT)).unwrap();
        let first = u32::MAX.to_be_bytes();
        let to = SocketAddr::from((address, PORT));
        outbox.send_to(&first, to).unwrap();
        let mut bytes = [0; 4];
        inbox.recv(&mut bytes).unwrap();
        assert_eq!(bytes, first);
        let end = Arc::new(AtomicBool::new(false));
        let ended = Arc::clone(&end);
        let sent = Arc::new(AtomicU32::new(0));
        let counted = Arc::clone(&sent);
        let pace = pace();
        let sender = thread::spawn(move || {
            let mut number = 0_u32;
            while !ended.load(Ordering::Relaxed) {
                outbox.send_to(&number.to_be_bytes(), to).unwrap();
                number += 1;
                counted.store(number, Ordering::Relaxed);
                thread::sleep(pace);
            }
            // The end marker for the receiver.
            outbox.send_to(&first, to).unwrap();
            number
        });
        let receiver = thread::spawn(move || {
            let mut got = Vec::new();
            let started = Instant::now();
            while started.elapsed() < TIMEOUT * 30 {
                let mut bytes = [0; 4];
                match inbox.recv(&mut bytes) {
                    Ok(_) if bytes == first => return got,
                    Ok(_) => got.push(u32::from_be_bytes(bytes)),
                    Err(_) => return got,
                }
            }
            got
        });
        Flow { end, sent, sender, receiver }
    }

    /// Waits until `more` further datagrams were sent. How long that takes depends on the kernel's
    /// timer resolution.
    pub(super) async fn wait_for_more(&self, more: u32) {
        let enough = self.sent.load(Ordering::Relaxed) + more;
        while self.sent.load(Ordering::Relaxed) < enough && !self.sender.is_finished() {
            tokio::time::sleep(pace()).await;
        }
    }

    pub(super) fn end(self) -> Outcome {
        self.end.store(true, Ordering::Relaxed);
        let sent = self.sender.join().unwrap();
        let mut got = self.receiver.join().unwrap();
        got.sort_unstable();
        got.dedup();
        let lost = (0..sent).filter(|number| got.binary_search(number).is_err());
        Outcome { sent, lost: lost.collect() }
    }
}
