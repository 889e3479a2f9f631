//! Rotates the encryption keys of the data plane.

use crate::leader::leadership::{LeaderTerm, Outcome};
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};
use weft_core::network::keys;
use weft_core::network::keys::KeyHolders;
use weft_proto::key::SecretKey;

/// Poll period while a key is being distributed.
const POLL_HOLDERS: Duration = Duration::from_millis(100);
/// Minimum pause between two rounds: keys are not urgent.
const MIN_PAUSE: Duration = Duration::from_millis(50);
/// Resync period: the loop runs again even without an event.
const RESYNC: Duration = Duration::from_secs(10);

impl LeaderTerm {
    /// Creates keys, distributes them before they are used, and removes retired ones.
    pub(super) async fn rotate_keys(mut self) {
        let started = Instant::now();
        let mut views = self.loops.store.subscribe();
        loop {
            let view = views.borrow_and_update().clone();
            let now = self.loops.clock.timestamp();
            // They matter only while a key is being distributed, and most changes come at other times.
            let distributing = view.key_ring().and_then(|ring| ring.distributing());
            let held = distributing.map(|_| self.loops.liveness.held()).unwrap_or_default();
            let heard = KeyHolders { held: &held, listened: started.elapsed() };
            let new_key = || {
                let (high, low) = (self.loops.entropy.bits(), self.loops.entropy.bits());
                let mut key = zeroize::Zeroizing::new([0; weft_proto::key::KEY_LEN]);
                let (first, second) = key.split_at_mut(16);
                first.copy_from_slice(&high.to_be_bytes());
                second.copy_from_slice(&low.to_be_bytes());
                SecretKey::new(*key)
            };
            let plan = keys::plan(&view, heard, now, new_key);
            let waiting = !plan.awaited.is_empty();
            self.loops.liveness.await_keys(plan.awaited);
            if self.propose("keys", &view, plan.changes).await != Outcome::Unchanged {
                continue;
            }
            sleep(MIN_PAUSE).await;
            let wait = match plan.wake_at {
                _ if waiting => POLL_HOLDERS,
                Some(at) => at.since(now).clamp(MIN_PAUSE, RESYNC),
                None => RESYNC,
            };
            drop(timeout(wait, views.changed()).await);
        }
    }
}
