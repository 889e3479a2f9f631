//! Reads and writes YAML, tracking the location of every value.

mod compose;
mod node;
mod pasted;
mod write;

pub(crate) use compose::parse;
pub(crate) use node::{Content, Entry, Merging, Node};
pub(crate) use write::{to_json, to_yaml};
