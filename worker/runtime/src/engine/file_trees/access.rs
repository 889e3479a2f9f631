//! Decides the owner and mode of what a deployment writes into a volume. Programs often take their
//! directory over at the first start, and could not write to files that went back to root. Pure.

use std::fs::Metadata;
use std::os::unix::fs::MetadataExt;
use weft_archive::{Item, ItemKind, Owner};

const ROOT: Owner = (0, 0);
const GROUP: u32 = 0o070;
const OTHERS: u32 = 0o007;
const EXECUTABLE: u32 = 0o111;
const READABLE: u32 = 0o444;

/// An owner and permissions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Access {
    pub(super) owner: Owner,
    pub(super) mode: u32,
}

impl Access {
    /// What a file has. New content must not inherit the right to run as its owner.
    pub(super) fn of(meta: &Metadata) -> Self {
        let bits = if meta.is_dir() { 0o7777 } else { 0o777 };
        Access { owner: (meta.uid(), meta.gid()), mode: meta.mode() & bits }
    }

    /// For a new version of an item: what it has `now`, with the changes since it was sent `before`.
    pub(super) fn updated(self, before: Access, now: Access) -> Self {
        let changed = before.mode ^ self.mode;
        // Only who may read a program can run it.
        let useless = EXECUTABLE & !(((now.mode | changed) & READABLE) >> 2);
        Access {
            owner: if now.owner == before.owner { self.owner } else { now.owner },
            mode: (now.mode & !changed) | (self.mode & changed & !useless),
        }
    }

    /// For a new item in a directory that has `now`, and would have `sent` if no task had changed it.
    pub(super) fn inherited(self, item: &Item, sent: Access, now: Access) -> Self {
        // Engines create the directories of mount points as root.
        let is_taken_over = now.owner != sent.owner && now.owner != ROOT;
        let withdrawn = sent.mode & !now.mode & (GROUP | OTHERS);
        // A program that lets its group write to the directory may run as a member of that.
        let shared = now.mode & !sent.mode & 0o020;
        let granted = if item.is_private() { 0 } else { shared };
        let inherited = if item.kind == ItemKind::Directory { now.mode & 0o2000 } else { 0 };
        Access {
            owner: if is_taken_over { now.owner } else { self.owner },
            mode: (self.mode & !withdrawn) | granted | inherited,
        }
    }
}
