//! Releases through the API, with the real control loops and a fake node.

mod data;
mod history;
mod outcomes;
mod pacing;
mod queue;
mod world;
