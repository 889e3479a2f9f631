//! Collects violated invariants of a run, the first of which matters most.

use parking_lot::Mutex;
use std::sync::Arc;

/// Violated invariants. Clones share the list.
#[derive(Clone, Debug, Default)]
pub struct Violations(Arc<Mutex<Vec<String>>>);

impl Violations {
    /// Adds a violation.
    pub fn add(&self, what: impl Into<String>) {
        let mut found = self.0.lock();
        // The first violation can cause thousands more.
        if found.len() < 20 {
            found.push(what.into());
        }
    }

    /// Checks whether there are any.
    pub fn any(&self) -> bool {
        !self.0.lock().is_empty()
    }

    /// All violations, oldest first.
    pub fn all(&self) -> Vec<String> {
        self.0.lock().clone()
    }
}
