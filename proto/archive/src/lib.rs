//! Copies files as tar archives, following the rules of `docker cp`. Used on both ends: in the task
//! and on the client. Also packs the file trees that are deployed with a stack.
#![forbid(unsafe_code)]

mod data_paths;
mod large_tree;
mod outline;
mod pack;
mod replacements;
mod target_path;
mod tree;
mod tree_reader;
mod unpack;

pub use data_paths::DataPaths;
pub use large_tree::{LargeTree, Packs, join};
pub use outline::Outline;
pub use pack::{describe, pack};
pub use target_path::{BadDestination, Existing, Placement, existing, place};
pub use tree::{Item, ItemKind, MAX_TREE_BYTES, Owner, Tree, read_items};
pub use tree_reader::{Found, Local, is_placeholder, read_tree, read_tree_without};
pub use unpack::{Unpack, unpack};

use std::io;

/// Formats an error with its sources, which carry the operating system's reason.
pub fn explain(error: &io::Error) -> String {
    weft_proto::error_chain::error_chain(error)
}

#[cfg(test)]
mod tests;
