//! Reads and writes YAML, tracking the location of every value.

mod dialect;
mod node;
mod pasted;
mod tree_builder;
mod typed;
mod write;

pub(crate) use crate::yaml::tree_builder::{documents, parse};
pub(crate) use node::{Content, Entry, Merging, Node};
pub(crate) use typed::Typed;
pub(crate) use write::{to_json, to_yaml};
