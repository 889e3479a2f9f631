//! Traces connections of tasks in the kernels of their nodes (`weft explain`), through whichever
//! managers hold the agents' sessions. Requests for the use of resources (`weft stats`) take the
//! same way.

mod broker;
mod cluster;

pub use broker::TraceBroker;
pub use cluster::ClusterTraces;
