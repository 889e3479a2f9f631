//! Removes the files that nothing lists.

use crate::blobs::Blobs;
use crate::blobs::disk::{BlobStore, entries};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};
use std::{fs, io};
use tonic::Status;
use weft_core::images::packs;
use weft_core::store::State;

/// How long the remains of an unfinished push are kept, for a second attempt.
const UNFINISHED_KEPT: Duration = Duration::from_secs(24 * 60 * 60);

impl Blobs {
    /// Needs a quorum: a manager that is behind would take new blobs for garbage.
    pub(super) async fn collect_garbage(&self) -> Result<(), Status> {
        let (proposer, clock) = (&*self.config.proposer, &self.config.clock);

        // Listed before the state is read, so that a newer pin is not taken for that of an old record.
        let pins = self.on_disk(|store| Ok(store.exists().then(|| entries(&store.pins())))).await?;
        let Some(pins) = pins else {
            return Ok(());
        };
        let (view, now) = (proposer.fresh_view().await?, clock.now());
        Ok(self.on_disk(move |store| Ok(sweep(store, &view, &pins, now)?)).await?)
    }
}

/// Removes the files that no record, pin or receipt lists. `old_pins` existed before `state` was read.
pub(super) fn sweep(
    store: &BlobStore,
    state: &State,
    old_pins: &[PathBuf],
    now: SystemTime,
) -> io::Result<()> {
    let packs = packs::blobs(state);
    let listed = state.images().flat_map(|image| &image.blobs).chain(&packs);
    let mut keep: BTreeSet<String> = listed.map(|blob| blob.digest.hex().to_owned()).collect();
    let is_expired = |path: &Path| {
        let modified = fs::metadata(path).and_then(|file| file.modified());
        modified.is_ok_and(|at| now.duration_since(at).is_ok_and(|age| age > UNFINISHED_KEPT))
    };
    let _collecting = store.collecting.lock();
    for pin in entries(&store.pins()) {
        let has_record = name(&pin).parse().is_ok_and(|id| state.image(id).is_some());
        if (has_record && old_pins.contains(&pin)) || is_expired(&pin) {
            fs::remove_file(pin)?;
        } else {
            keep.extend(fs::read_to_string(pin)?.lines().map(str::to_owned));
        }
    }
    let uploads = entries(&store.uploads()).into_iter().flat_map(|dir| entries(&dir));
    for path in uploads.chain(entries(&store.incoming())) {
        if is_expired(&path) && !store.writing.lock().contains(&path) {
            fs::remove_file(path)?;
        } else if path.extension().is_some() {
            keep.extend(name(&path).split('-').nth(1).map(str::to_owned));
        }
    }
    let garbage = entries(&store.blobs()).into_iter().filter(|blob| !keep.contains(name(blob)));
    garbage.into_iter().try_for_each(fs::remove_file)
}

fn name(path: &Path) -> &str {
    path.file_stem().and_then(|name| name.to_str()).unwrap_or_default()
}
