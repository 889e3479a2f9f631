//! Reads and writes YAML, with the place of every value.

mod compose;
mod node;
mod pasted;
mod write;

pub(crate) use compose::parse;
pub(crate) use node::{Content, Entry, Merging, Node};
pub(crate) use write::{to_json, to_yaml};
