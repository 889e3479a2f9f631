//! Writes the metrics of a node: of its agent, its tasks, and the traffic of its networks.

mod agent;
mod kernel_tables;
mod tasks;
mod traffic;

pub use agent::AgentMetrics;
pub(crate) use kernel_tables::TableMetrics;
pub use tasks::TaskMetrics;
pub use traffic::TrafficMetrics;
