//! Tests releases, from the request to the tasks that run.

mod authors;
mod clocks;
mod data;
mod foreign_work;
mod history;
mod large_stacks;
mod meanwhile;
mod network_order;
mod new_volumes;
mod outcomes;
mod pacing;
mod published_sites;
mod queue;
mod renames;
mod routes;
mod shared_network;
mod shortages;
mod slow_starts;
pub(super) mod stack;
mod stopped_containers;
mod stuck_nodes;
mod unavailable_nodes;
mod verdicts;
