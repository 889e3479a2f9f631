//! Stale reads, which a manager serves from its own replica without contacting the leader.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use weft_proto::wire;

/// Read options that accept any revision. Such a read works without a quorum.
pub const STALE: Option<wire::ReadOptions> = stale_read(0);

/// Returns read options for a stale read that waits until the manager has `min_revision`.
pub const fn stale_read(min_revision: u64) -> Option<wire::ReadOptions> {
    Some(wire::ReadOptions { stale: true, min_revision })
}

/// Consistency of all lists that one command reads.
#[derive(Clone, Debug, Default)]
pub(super) struct StaleReads {
    stale: bool,
    /// Highest revision seen, so that reads are monotonic.
    seen: Arc<AtomicU64>,
    /// Highest revision reported to the user.
    reported: Arc<AtomicU64>,
}

impl StaleReads {
    pub(super) fn new(options: wire::ReadOptions) -> Self {
        StaleReads {
            stale: options.stale,
            seen: Arc::new(AtomicU64::new(options.min_revision)),
            reported: Arc::default(),
        }
    }

    /// Returns the settings for follow-up reads: at least as recent as the last read, without
    /// contacting the leader again.
    pub(super) fn continued(&self) -> Self {
        StaleReads {
            stale: true,
            seen: Arc::clone(&self.seen),
            // The user did not request a stale read, so no note is printed.
            reported: Arc::new(AtomicU64::new(u64::MAX)),
        }
    }

    pub(super) fn options(&self) -> Option<wire::ReadOptions> {
        if self.stale { stale_read(self.seen.load(Ordering::Relaxed)) } else { None }
    }

    /// Returns a note about a stale response; `None` if the read is linearizable or the revision
    /// was already reported.
    pub(super) fn note(&self, shown: &wire::Shown) -> Option<String> {
        self.seen.fetch_max(shown.revision, Ordering::Relaxed);
        let reported = self.reported.fetch_max(shown.revision, Ordering::Relaxed);
        if !self.stale || reported >= shown.revision {
            return None;
        }
        let manager = match shown.hostname.as_str() {
            "" => &shown.node_id,
            hostname => hostname,
        };
        Some(format!(
            "weft: data of revision {} from {manager}; other managers may have newer data",
            shown.revision
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(revision: u64) -> wire::Shown {
        wire::Shown { revision, node_id: "id".to_owned(), hostname: "n2".to_owned() }
    }

    #[test]
    fn reads_are_monotonic_and_each_revision_is_reported_once() {
        let reading = StaleReads::new(wire::ReadOptions { stale: true, min_revision: 7 });
        assert_eq!(reading.options().unwrap().min_revision, 7);
        let note = reading.note(&shown(7)).unwrap();
        assert!(note.contains("revision 7 from n2"), "{note}");
        assert_eq!(reading.note(&shown(7)), None);
        reading.note(&shown(9)).unwrap();
        assert_eq!(reading.options().unwrap().min_revision, 9);
    }

    #[test]
    fn a_default_read_is_linearizable_and_has_no_note() {
        let reading = StaleReads::default();
        assert_eq!(reading.options(), None);
        assert_eq!(reading.note(&shown(7)), None);
    }

    #[test]
    fn a_continued_read_is_as_recent_as_the_last_one_and_has_no_note() {
        let reads = StaleReads::default();
        assert_eq!(reads.options(), None);
        reads.note(&shown(7));
        let next = reads.continued();
        let min_revision = next.options().unwrap().min_revision;
        assert_eq!((min_revision, next.note(&shown(8))), (7, None));
    }
}
