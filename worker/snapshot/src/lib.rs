//! Copies a directory tree, and then only what has changed. All functions block.
//!
//! A [`Source`] remembers in a manifest what the other side has. Each pass compares the directory
//! with that, and writes the differences to a stream, which [`apply`] turns into files again. If
//! nothing writes to the directory during a pass, the copy is then identical to it.
//!
//! Tasks own the source, and another node writes the stream. So neither side ever follows a link.
//! This crate knows about Linux, but nothing about clusters.
#![forbid(unsafe_code)]

mod apply;
mod blocks;
mod free_space;
mod manifest;
mod mapped;
mod source;
mod stream;
mod survey;
#[cfg(test)]
mod tests;
mod walk;

pub use crate::free_space::{Spool, check_room};
pub use apply::{apply, sync};
pub use manifest::Header;
pub use mapped::mapped_inodes;
pub use source::{Pass, PassStats, Source};
pub use stream::copy_pass;
pub use survey::{Listing, Survey, survey};
