//! Scheduler: assigns pending tasks to nodes.
//!
//! `filter` drops nodes that cannot run a task, and `explain` formats the reasons; `ranking` orders
//! the others; `plan` does both for all pending tasks, on the `index` of nodes. `rebalance` finds
//! running tasks that would be placed elsewhere today.

mod attribute;
mod explain;
mod filter;
mod image_locality;
mod index;
mod message_throttle;
mod node_info;
mod plan;
mod ranking;
mod rebalance;
mod remedies;

#[cfg(test)]
mod tests;

pub use plan::{Placement, Scheduler, plan};
pub(crate) use rebalance::Destinations;
pub use rebalance::misplaced;
