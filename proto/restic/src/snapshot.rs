//! Reads restic's list of snapshots.

use crate::{ResticError, VERIFIED};
use chrono::DateTime;
use serde::Deserialize;
use weft_proto::time::Timestamp;

/// A snapshot in a repository.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Snapshot {
    /// Its ID, which changes with its tags.
    pub id: String,
    /// The instant that it shows.
    pub at: Timestamp,
    /// Its tags.
    pub tags: Vec<String>,
}

impl Snapshot {
    /// Beginning of the tag with its time in milliseconds. restic's own has only seconds.
    pub const TIME_TAG: &str = "weft-at=";

    /// Checks whether it has a tag.
    pub fn has(&self, tag: &str) -> bool {
        self.tags.iter().any(|own| own == tag)
    }

    /// Checks whether it counts as a backup.
    pub fn is_verified(&self) -> bool {
        self.has(VERIFIED)
    }

    /// Returns the number in the tag that starts with `prefix`.
    pub fn number<T: std::str::FromStr>(&self, prefix: &str) -> Option<T> {
        self.tags.iter().find_map(|tag| tag.strip_prefix(prefix)?.parse().ok())
    }
}

#[derive(Deserialize)]
struct Listed {
    id: String,
    time: String,
    tags: Option<Vec<String>>,
}

pub(crate) fn parse(json: &[u8]) -> Result<Vec<Snapshot>, ResticError> {
    let listed: Option<Vec<Listed>> = serde_json::from_slice(json).map_err(std::io::Error::from)?;
    let read = |one: Listed| {
        let own = DateTime::parse_from_rfc3339(&one.time).map_or(0, |time| time.timestamp_millis());
        let tags = one.tags.unwrap_or_default();
        let snapshot = Snapshot { id: one.id, at: Timestamp::default(), tags };
        let at = Timestamp::from_millis(snapshot.number(Snapshot::TIME_TAG).unwrap_or(own));
        Snapshot { at, ..snapshot }
    };
    Ok(listed.into_iter().flatten().map(read).collect())
}
