//! Names the files that a deployment removes from the volume of a writable directory.

use crate::binds::decide::{Plan, Sent};
use crate::binds::source::Source;
use crate::binds::surroundings::Surroundings;
use std::collections::BTreeSet;
use std::path::Path;

/// Returns a sentence if the plan removes files, or may do so.
pub(super) fn describe(
    source: &Source<'_>,
    plan: &Plan,
    around: &Surroundings<'_>,
) -> Option<String> {
    let Plan::Volume(part, Sent::Local) = plan else { return None };
    let files = source.content.files()?;
    if files.local.tree.is_file() || files.local.tree.is_blank() {
        return None;
    }
    let (name, volume, new) = (source.name, &part.volume, &files.outline);
    if source.deployed.is_empty() {
        let may_have_files =
            source.old_volume.is_some() || around.volumes.get(volume) == Some(&true);
        return may_have_files.then(|| {
            format!(
                "files that {name} no longer has are removed from volume {volume}, and cannot be \
                 named, since its last deployment is unknown"
            )
        });
    }
    let gone: BTreeSet<&Path> = (source.deployed.iter())
        .flat_map(|old| old.shipped_files())
        .filter(|path| !new.files.contains(*path) && !new.data.cover(path))
        .collect();
    let names: Vec<String> = gone.iter().map(|path| format!("{path:?}")).collect();
    (!names.is_empty()).then(|| {
        format!(
            "files that {name} no longer has are removed from volume {volume}, unless a task has \
             changed them: {}",
            names.join(", ")
        )
    })
}
