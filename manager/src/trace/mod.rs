//! Traces connections of tasks in the kernels of their nodes (`weft explain`), through whichever
//! managers hold the agents' sessions. Requests for the use of resources (`weft stats`) take the
//! same way.

mod broker;
mod cluster;

pub use broker::TraceBroker;
pub use cluster::ClusterTraces;

/// Why a node did not report its kernel state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NoTrace {
    /// Its agent is not connected to any manager.
    #[error("it holds no session with any manager")]
    NoSession,
    /// Its agent did not respond.
    #[error("it is not responding, or its release does not support tracing")]
    Silent,
}
