//! Records which images were pulled for tasks, and when each was last used. Only these are ever
//! removed: images that others pulled, built or loaded are not in the record.

use crate::engine::image_pull::ImageDetails;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::PathBuf;
use std::time::{Duration, SystemTime};
use tracing::warn;
use weft_kernel::durable;
use weft_proto::ServiceId;

/// Interval between writes if only timestamps have changed, since those need not be exact on disk.
const SAVE_INTERVAL: Duration = Duration::from_secs(60 * 60);

/// Maximum number of services that are remembered for an image. Others ask the registry again.
const MAX_GRANTED: usize = 64;

/// An image that was pulled for a task.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Pulled {
    /// The image's ID. Another client may since have pointed the name at a different image.
    pub(super) id: String,
    /// When a task last used it.
    pub(super) used_at: SystemTime,
    /// The services of stack users that the registry has given it to, oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) granted: Vec<ServiceId>,
}

/// Images by name.
pub(super) type Images = BTreeMap<String, Pulled>;

/// The record. It outlives the daemon.
#[derive(Debug)]
pub(super) struct PulledImages {
    path: PathBuf,
    known: Mutex<Known>,
}

#[derive(Debug)]
struct Known {
    images: Images,
    /// When this or an earlier daemon wrote the record last.
    saved_at: Option<SystemTime>,
}

impl PulledImages {
    /// Reads the record. Without one, nothing was pulled.
    pub(super) fn open(path: PathBuf) -> Self {
        let text = fs::read(&path).unwrap_or_default();
        let known = Known {
            images: serde_json::from_slice(&text).unwrap_or_default(),
            saved_at: fs::metadata(&path).and_then(|found| found.modified()).ok(),
        };
        Self { path, known: Mutex::new(known) }
    }

    /// Excludes the node's downtime from the images' ages: its tasks will return and need their
    /// images.
    pub(super) fn exclude_downtime(&self, now: SystemTime) {
        let mut known = self.known.lock();
        let downtime = known.saved_at.and_then(|at| now.duration_since(at).ok());
        // While a daemon runs, the record is at most an hour old.
        let Some(downtime) = downtime.filter(|downtime| *downtime >= 2 * SAVE_INTERVAL) else {
            return;
        };
        for image in known.images.values_mut() {
            let later = image.used_at.checked_add(downtime);
            image.used_at = later.map_or(now, |later| later.min(now));
        }
        self.save(&mut known, now);
    }

    /// Records that a task uses an image.
    pub(super) fn note(&self, facts: &ImageDetails, now: SystemTime) {
        let mut known = self.known.lock();
        if facts.pulled {
            let image = Pulled { id: facts.id.clone(), used_at: now, granted: Vec::new() };
            known.images.insert(facts.name.clone(), image);
            self.save(&mut known, now);
        } else if let Some(image) = known.images.get_mut(&facts.name) {
            image.used_at = now;
            self.save_later(&mut known, now);
        }
    }

    /// Records that the registry has given an image to a service, whose tasks can then start while
    /// the registry is away.
    pub(super) fn grant(&self, facts: &ImageDetails, service: ServiceId, now: SystemTime) {
        let mut known = self.known.lock();
        let image = known.images.get_mut(&facts.name).filter(|image| image.id == facts.id);
        if let Some(image) = image.filter(|image| !image.granted.contains(&service)) {
            image.granted.drain(..image.granted.len().saturating_sub(MAX_GRANTED - 1));
            image.granted.push(service);
            self.save(&mut known, now);
        }
    }

    /// Checks whether the registry has given this very image to a service.
    pub(super) fn was_granted(&self, name: &str, id: &str, service: Option<ServiceId>) -> bool {
        let known = self.known.lock();
        let image = known.images.get(name).filter(|image| image.id == id);
        image.zip(service).is_some_and(|(image, service)| image.granted.contains(&service))
    }

    /// Returns the images that no task uses. `in_use` has the names of the others.
    pub(super) fn unused(&self, in_use: &BTreeSet<String>, now: SystemTime) -> Images {
        let mut known = self.known.lock();
        for name in in_use {
            if let Some(image) = known.images.get_mut(name) {
                image.used_at = now;
            }
        }
        self.save_later(&mut known, now);
        known
            .images
            .iter()
            .filter(|(name, _)| !in_use.contains(*name))
            .map(|(name, image)| (name.clone(), image.clone()))
            .collect()
    }

    /// Removes an image from the record. Returns false if a task has used it since it was `seen`.
    pub(super) fn take(&self, name: &str, seen: &Pulled, now: SystemTime) -> bool {
        let mut known = self.known.lock();
        let same = known.images.get(name) == Some(seen);
        if same {
            known.images.remove(name);
            self.save(&mut known, now);
        }
        same
    }

    /// Restores the record of an image that could not be removed.
    pub(super) fn restore(&self, name: String, image: Pulled, now: SystemTime) {
        let mut known = self.known.lock();
        known.images.entry(name).or_insert(image);
        self.save(&mut known, now);
    }

    fn save_later(&self, known: &mut Known, now: SystemTime) {
        let age = known.saved_at.and_then(|at| now.duration_since(at).ok());
        if !known.images.is_empty() && age.is_none_or(|age| age >= SAVE_INTERVAL) {
            self.save(known, now);
        }
    }

    fn save(&self, known: &mut Known, now: SystemTime) {
        let text = serde_json::to_vec(&known.images).map_err(std::io::Error::other);
        match text.and_then(|text| durable::replace(&self.path, &text)) {
            Ok(()) => known.saved_at = Some(now),
            // What is not recorded is never removed.
            Err(error) => warn!(%error, "cannot record which images were pulled"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::UNIX_EPOCH;

    fn day(n: u64) -> SystemTime {
        UNIX_EPOCH + Duration::from_secs(n * 24 * 60 * 60)
    }

    fn facts(name: &str, id: &str, pulled: bool) -> ImageDetails {
        ImageDetails { name: name.to_owned(), id: id.to_owned(), pulled, ..ImageDetails::default() }
    }

    fn record(dir: &tempfile::TempDir) -> PulledImages {
        PulledImages::open(dir.path().join("images.json"))
    }

    fn last_used(images: &PulledImages, now: SystemTime) -> Vec<(String, SystemTime)> {
        images
            .unused(&BTreeSet::new(), now)
            .into_iter()
            .map(|(name, image)| (name, image.used_at))
            .collect()
    }

    #[test]
    fn only_images_pulled_for_tasks_are_recorded() {
        let dir = tempfile::tempdir().unwrap();
        let images = record(&dir);
        images.note(&facts("theirs:1", "1", false), day(1));
        images.note(&facts("ours:1", "2", true), day(1));
        images.note(&facts("ours:1", "2", false), day(2));
        // The record survives a daemon restart.
        let images = record(&dir);
        assert_eq!(last_used(&images, day(30)), [("ours:1".to_owned(), day(2))]);
    }

    #[test]
    fn a_node_that_was_down_keeps_its_images() {
        let dir = tempfile::tempdir().unwrap();
        let images = record(&dir);
        images.note(&facts("a:1", "1", true), day(1));
        images.known.lock().saved_at = Some(day(3));
        images.exclude_downtime(day(30));
        assert_eq!(
            last_used(&images, day(30)),
            [("a:1".to_owned(), day(28))],
            "2 days before it was off"
        );
    }

    #[test]
    fn an_image_counts_as_used_for_as_long_as_a_task_has_it() {
        let dir = tempfile::tempdir().unwrap();
        let images = record(&dir);
        images.note(&facts("a:1", "1", true), day(1));
        let in_use = BTreeSet::from(["a:1".to_owned()]);
        assert!(images.unused(&in_use, day(30)).is_empty());
        assert_eq!(last_used(&images, day(31)), [("a:1".to_owned(), day(30))]);
    }

    #[test]
    fn an_image_that_a_task_has_just_used_is_not_removed() {
        let dir = tempfile::tempdir().unwrap();
        let images = record(&dir);
        images.note(&facts("a:1", "1", true), day(1));
        let seen = images.unused(&BTreeSet::new(), day(9))["a:1"].clone();
        images.note(&facts("a:1", "1", false), day(9));
        assert!(!images.take("a:1", &seen, day(9)));
        let seen = images.unused(&BTreeSet::new(), day(9))["a:1"].clone();
        assert!(images.take("a:1", &seen, day(9)));
        assert!(last_used(&images, day(9)).is_empty());
    }
}
