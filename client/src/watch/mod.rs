//! Follows a manager's watch stream, across reconnects. Pure.
//!
//! A front end says what it keeps of an object, and gets the old and the new value of each change.

mod key;
#[cfg(test)]
mod tests;

pub use key::Key;

use std::collections::BTreeMap;
use weft_proto::time::Timestamp;
use weft_proto::wire;
use weft_proto::wire::watch_event::Kind;
use weft_proto::wire::watch_step::Kind as StepKind;

/// What a front end keeps of an object.
pub trait Kept: Clone {
    /// Converts an object. With `None`, only its removal is reported.
    fn keep(object: wire::object::Kind) -> Option<Self>;
}

/// A gap in the revisions: the stream cannot be trusted, but a new one can resume before the gap.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("events between revisions {seen} and {next} are missing")]
pub struct Gap {
    seen: u64,
    next: u64,
}

/// What one message of the stream means.
#[derive(Debug, PartialEq, Eq)]
pub enum Update<T> {
    /// The changes of one transaction; none for other messages.
    Changes(Vec<Change<T>>),
    /// Changes are lost for good. The stream continues with the current state.
    Missed {
        /// The last revision whose changes were reported.
        since: u64,
        /// The manager's explanation.
        reason: String,
    },
}

/// A change of one object.
#[derive(Debug, PartialEq, Eq)]
pub struct Change<T> {
    /// Revision of its transaction.
    pub revision: u64,
    /// Time of its transaction.
    pub at: Timestamp,
    /// The object.
    pub key: Key,
    /// What happened to it.
    pub step: Step<T>,
}

/// What happened to an object.
#[derive(Debug, PartialEq, Eq)]
pub enum Step<T> {
    /// It was created or updated, or has come into the user's stack.
    Put {
        /// `None` if the watcher has not seen it before.
        old: Option<T>,
        /// Its value now.
        new: T,
        /// This change has created it.
        is_created: bool,
    },
    /// It was removed, or has left the user's stack.
    Removed {
        /// `None` if the watcher has not seen it before.
        old: Option<T>,
        /// Its last name.
        name: String,
    },
}

/// The last revision seen, and the objects at that revision.
#[derive(Debug)]
pub struct Tracker<T> {
    revision: u64,
    is_confirmed: bool,
    objects: BTreeMap<Key, T>,
    /// Parts of an incomplete snapshot.
    coming: BTreeMap<Key, T>,
}

impl<T: Kept> Tracker<T> {
    /// Starts after a revision; 0 starts with the current state, or at a time.
    pub fn new(since: u64) -> Self {
        Tracker {
            revision: since,
            is_confirmed: false,
            objects: BTreeMap::new(),
            coming: BTreeMap::new(),
        }
    }

    /// Returns the revision up to which everything has been seen, where a new stream resumes.
    pub fn revision(&self) -> u64 {
        self.revision
    }

    /// Returns that revision if the present stream has reached it. A cluster that was restored from
    /// a backup may not have the revisions of an earlier stream.
    pub fn confirmed_revision(&self) -> Option<u64> {
        self.is_confirmed.then_some(self.revision)
    }

    /// Prepares for a new stream, after one broke.
    pub fn interrupted(&mut self) {
        self.coming.clear();
        self.is_confirmed = false;
    }

    /// Processes the next message of the stream.
    ///
    /// # Errors
    /// The stream has left out a transaction.
    pub fn take(&mut self, event: wire::WatchEvent) -> Result<Update<T>, Gap> {
        match event.kind {
            Some(Kind::Change(change)) => return self.change(change).map(Update::Changes),
            Some(Kind::Resync(resync)) => {
                self.interrupted();
                return Ok(Update::Missed { since: self.revision, reason: resync.reason });
            }
            Some(Kind::Snapshot(portion)) => {
                self.coming.extend(portion.objects.into_iter().filter_map(keep::<T>));
                if portion.last {
                    self.objects = std::mem::take(&mut self.coming);
                    self.reach(portion.revision);
                }
            }
            Some(Kind::Progress(progress)) => self.reach(self.revision.max(progress.revision)),
            // A kind of message that a newer version has added.
            None => {}
        }
        Ok(Update::Changes(Vec::new()))
    }

    fn reach(&mut self, revision: u64) {
        self.revision = revision;
        self.is_confirmed = true;
    }

    fn change(&mut self, change: wire::WatchChange) -> Result<Vec<Change<T>>, Gap> {
        let wire::WatchChange { revision, previous, at_ms, steps } = change;
        if revision <= self.revision {
            // Already seen on an earlier stream.
            return Ok(Vec::new());
        }
        // A watch that starts at a time learns its first revision here.
        if self.revision != 0 && previous > self.revision {
            return Err(Gap { seen: self.revision, next: revision });
        }
        self.reach(revision);
        let at = Timestamp::from_millis(at_ms);
        let steps = steps.into_iter().filter_map(|step| self.step(step));
        Ok(steps.map(|(key, step)| Change { revision, at, key, step }).collect())
    }

    fn step(&mut self, step: wire::WatchStep) -> Option<(Key, Step<T>)> {
        if let Some((key, before)) = step.before.and_then(keep::<T>) {
            self.objects.entry(key).or_insert(before);
        }
        match step.kind? {
            StepKind::Put(object) => {
                let object = object.kind?;
                let (key, meta) = key::of_object(&object);
                let new = T::keep(object)?;
                let old = self.objects.insert(key.clone(), new.clone());
                let is_created = old.is_none() && meta.created_at_ms == meta.updated_at_ms;
                Some((key, Step::Put { old, new, is_created }))
            }
            StepKind::Deleted(deleted) => {
                let key = key::of_removed(deleted.key?.kind?);
                let old = self.objects.remove(&key);
                Some((key, Step::Removed { old, name: deleted.name }))
            }
        }
    }
}

fn keep<T: Kept>(object: wire::Object) -> Option<(Key, T)> {
    let object = object.kind?;
    let (key, _) = key::of_object(&object);
    Some((key, T::keep(object)?))
}
