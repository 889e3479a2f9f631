//! Counters of events, and of currently open resources.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

/// Counts events. Clones share the count.
#[derive(Clone, Debug, Default)]
pub struct Counter(Arc<AtomicU64>);

impl Counter {
    /// Counts one event.
    pub fn increment(&self) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }

    /// Returns the count.
    pub fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

/// Counts resources that are open now, and all that were ever opened. Clones share the counts.
#[derive(Clone, Debug, Default)]
pub struct OpenCount {
    now: Arc<AtomicU64>,
    ever: Counter,
}

impl OpenCount {
    /// Counts one more open resource, until the returned guard is dropped.
    #[must_use]
    pub fn open(&self) -> Open {
        self.ever.increment();
        self.now.fetch_add(1, Ordering::Relaxed);
        Open(Arc::clone(&self.now))
    }

    /// Returns how many are open.
    pub fn now(&self) -> u64 {
        self.now.load(Ordering::Relaxed)
    }

    /// Returns how many have been opened.
    pub fn ever(&self) -> u64 {
        self.ever.get()
    }
}

/// A guard that counts one resource as open.
#[derive(Debug)]
pub struct Open(Arc<AtomicU64>);

impl Drop for Open {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

/// Counts rare events by kind. Clones share the counts.
#[derive(Debug)]
pub struct Counts<K>(Arc<Mutex<BTreeMap<K, u64>>>);

impl<K> Clone for Counts<K> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

impl<K> Default for Counts<K> {
    fn default() -> Self {
        Self(Arc::default())
    }
}

impl<K: Ord + Clone> Counts<K> {
    /// Counts one event.
    pub fn increment(&self, kind: K) {
        *self.lock().entry(kind).or_default() += 1;
    }

    /// Removes the kinds that should no longer be reported.
    pub fn retain(&self, keep: impl Fn(&K) -> bool) {
        self.lock().retain(|kind, _| keep(kind));
    }

    /// Returns all counts.
    pub fn get(&self) -> BTreeMap<K, u64> {
        self.lock().clone()
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, BTreeMap<K, u64>> {
        // A panic cannot leave the counts inconsistent.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_closed_resource_stays_in_the_total() {
        let sessions = OpenCount::default();
        let (one, two) = (sessions.open(), sessions.clone().open());
        assert_eq!((sessions.now(), sessions.ever()), (2, 2));
        drop(one);
        assert_eq!((sessions.now(), sessions.ever()), (1, 2));
        drop(two);
        assert_eq!(sessions.now(), 0);
    }

    #[test]
    fn events_are_counted_by_kind_until_the_kind_is_removed() {
        let ends = Counts::default();
        for kind in ["failed", "complete", "failed"] {
            ends.clone().increment(kind);
        }
        assert_eq!(ends.get(), [("complete", 1), ("failed", 2)].into());
        ends.retain(|kind| *kind == "failed");
        assert_eq!(ends.get(), [("failed", 2)].into());
    }
}
