//! Turns the state of a lost cluster into that of a cluster with one manager.

pub mod takeover;
mod warnings;
