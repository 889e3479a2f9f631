//! Simulates large clusters in this process: real logs, state and control loops, with nodes that
//! only report their tasks as running.

mod managers;
mod nodes;
mod objects;
mod progress;

pub(crate) use managers::Managers;
pub(crate) use nodes::Nodes;
pub(crate) use objects::{founding, service, worker};
pub(crate) use progress::{Mark, Progress};
