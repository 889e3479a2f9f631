//! Remembers the zones of names. Finding one takes a request for each label, and Cloudflare blocks all
//! of a user's calls after 1,200 in five minutes.

use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// No request fails when a subdomain becomes a zone of its own, so only a new lookup shows that.
const LIFETIME: Duration = Duration::from_secs(15 * 60);

/// IDs of zones, by a name in them. Clones share the entries.
#[derive(Clone, Default)]
pub(crate) struct KnownZones(Arc<Mutex<BTreeMap<String, Entry>>>);

struct Entry {
    id: String,
    found_at: Instant,
}

impl KnownZones {
    pub(super) fn get(&self, name: &str) -> Option<String> {
        let entries = self.0.lock();
        let entry = entries.get(name).filter(|entry| entry.found_at.elapsed() < LIFETIME)?;
        Some(entry.id.clone())
    }

    pub(super) fn insert(&self, name: &str, id: &str) {
        let entry = Entry { id: id.to_owned(), found_at: Instant::now() };
        self.0.lock().insert(name.to_owned(), entry);
    }

    pub(super) fn forget(&self, id: &str) {
        self.0.lock().retain(|_, entry| entry.id != id);
    }
}
