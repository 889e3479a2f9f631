//! Stores a week of samples: for each resolution, a ring of small files with one step each.
//!
//! A file is only ever replaced by the step that takes its place, and nothing is removed by age. So
//! a torn write costs one point, and a wrong clock only the points written while it was wrong.

use crate::stats::sample::Sample;
use prost::Message;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::{fs, io};
use tracing::warn;
use weft_kernel::durable;
use weft_proto::stats::Range;
use weft_proto::time::Timestamp;

/// The samples in a directory. All methods block.
#[derive(Debug)]
pub(super) struct Archive {
    dir: PathBuf,
    /// Files that could not be written yet: the hours with a full disk are those that people look at.
    unsaved: BTreeMap<PathBuf, Vec<u8>>,
}

impl Archive {
    pub(super) fn new(dir: PathBuf) -> Self {
        Archive { dir, unsaved: BTreeMap::new() }
    }

    /// Adds a sample that ends at `end` to its step in each resolution.
    pub(super) fn record(&mut self, end: Timestamp, part: &Sample) {
        let was_saved = self.unsaved.is_empty();
        for range in Range::KEPT {
            let step = range.step_at(end);
            let mut sample = Sample { step, ..self.get(range, step).unwrap_or_default() };
            sample.include(part);
            let mut bytes = sample.encode_to_vec();
            let checksum = crc32c::crc32c(&bytes);
            bytes.extend(checksum.to_le_bytes());
            let path = self.path(range, step);
            self.unsaved.insert(path, bytes);
        }
        if let Err(error) = self.save()
            && was_saved
        {
            let dir = self.dir.display();
            warn!(%error, %dir, "cannot save the history of resource usage; keeping it in memory");
        }
    }

    /// Reads the steps of a range, newest first. Those that were not measured are empty.
    pub(super) fn read(&self, range: Range, end: Timestamp) -> impl Iterator<Item = Sample> {
        let steps = (0..=range.step_at(end)).rev().take(range.points);
        steps.map(move |step| self.get(range, step).unwrap_or_default())
    }

    fn get(&self, range: Range, step: u64) -> Option<Sample> {
        let path = self.path(range, step);
        let bytes = self.unsaved.get(&path).cloned().or_else(|| fs::read(&path).ok())?;
        let (body, checksum) = bytes.split_last_chunk::<4>()?;
        if crc32c::crc32c(body).to_le_bytes() != *checksum {
            return None;
        }
        Sample::decode(body).ok().filter(|sample| sample.step == step)
    }

    fn save(&mut self) -> io::Result<()> {
        if !self.dir.exists() {
            fs::create_dir(&self.dir)?;
        }
        while let Some(file) = self.unsaved.first_entry() {
            durable::replace_volatile(file.key(), file.get())?;
            file.remove();
        }
        Ok(())
    }

    fn path(&self, range: Range, step: u64) -> PathBuf {
        let kept = Range::KEPT.into_iter().find(|kept| kept.step == range.step).unwrap_or(range);
        // One more, for the step that is stored but not shown yet.
        let place = step % (kept.points as u64 + 1);
        self.dir.join(format!("{}s-{place}", range.step.as_secs()))
    }
}
