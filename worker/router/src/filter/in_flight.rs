//! Limits the number of concurrent requests.

use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::Arc;

/// The requests in progress on all threads, by limit and source. Has no entries for zero.
#[derive(Debug, Default)]
pub(crate) struct InFlight(Mutex<HashMap<u64, u32>>);

/// Counts a request until it is dropped.
#[derive(Debug)]
pub(crate) struct InFlightRequest {
    all: Arc<InFlight>,
    key: u64,
}

impl InFlight {
    /// Counts a request; `None` if `limit` requests with this key are in progress.
    pub(crate) fn admit(self: &Arc<Self>, key: u64, limit: u32) -> Option<InFlightRequest> {
        let mut counts = self.0.lock();
        let count = counts.get(&key).copied().unwrap_or(0);
        (count < limit).then(|| {
            counts.insert(key, count + 1);
            InFlightRequest { all: self.clone(), key }
        })
    }
}

impl Drop for InFlightRequest {
    fn drop(&mut self) {
        let mut counts = self.all.0.lock();
        if let Some(count @ 2..) = counts.remove(&self.key) {
            counts.insert(self.key, count - 1);
        }
    }
}
