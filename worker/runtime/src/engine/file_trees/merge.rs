//! Decides what a deployment does to a file of a volume, which tasks may have changed. Pure.

use crate::engine::file_trees::access::Access;
use serde::{Deserialize, Serialize};
use std::path::Path;
use weft_archive::{Item, ItemKind, Owner};

/// Endings of the files beside an SQLite database. Those of another copy would corrupt it.
const JOURNALS: [&str; 3] = ["-wal", "-shm", "-journal"];

/// Who gets the files of a tree.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(super) struct Owners {
    /// Owner of what everyone may read.
    pub(super) public: Owner,
    /// The user that the container starts as, unless that is root. It owns everything.
    pub(super) user: Option<Owner>,
}

impl Owners {
    /// Returns what an item gets if no task has a say.
    pub(super) fn of(&self, item: &Item) -> Access {
        let owner = self.user.unwrap_or(if item.is_private() { item.owner } else { self.public });
        Access { owner, mode: item.mode }
    }
}

/// What a volume has at a path.
#[derive(Debug)]
pub(super) enum Present {
    Nothing,
    Item(ItemKind),
    /// An empty file or directory that no deployment has sent, as an engine leaves under a mount.
    MountPoint,
    /// A large file, or a socket.
    Other,
}

/// What to do at a path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    Nothing,
    Write,
    /// Write it, after saving what a task made of it.
    Replace,
    Remove,
    /// The deployment has another version, but the file is the tasks' data.
    Keep,
}

/// Compares the item that was deployed `before`, the `new` one and what is `present`, if the first
/// two differ. `is_first`: nothing was deployed here yet.
pub(super) fn step(
    path: &Path,
    before: Option<&Item>,
    new: Option<&Item>,
    present: &Present,
    is_first: bool,
) -> Step {
    let is = |item: Option<&Item>| matches!((present, item), (Present::Item(kind), Some(item)) if *kind == item.kind);
    let name = path.to_string_lossy();
    if !is_first && JOURNALS.iter().any(|ending| name.ends_with(ending)) {
        return if new.is_none() || is(new) { Step::Nothing } else { Step::Keep };
    }
    match (present, new) {
        (Present::Nothing, None) => Step::Nothing,
        (Present::Nothing | Present::MountPoint, Some(_)) => Step::Write,
        (_, None) if is(before) => Step::Remove,
        (_, None) => Step::Nothing,
        (_, Some(_)) if is(before) => Step::Write,
        (_, Some(_)) if is(new) => Step::Nothing,
        (Present::Item(kind), Some(_))
            if is_text(kind) && before.is_some_and(|it| is_text(&it.kind)) =>
        {
            Step::Replace
        }
        (_, Some(_)) => Step::Keep,
    }
}

/// An empty file is not text: it was deployed for a task to fill.
fn is_text(kind: &ItemKind) -> bool {
    matches!(kind, ItemKind::File(bytes) if !bytes.is_empty() && !bytes.contains(&0))
}
