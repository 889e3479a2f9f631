//! Serves real requests from real tasks, all on loopback.

mod balancing;
mod basics;
mod filters;
mod frames;
mod pages;
mod retries;
mod rig;
mod safety;
mod upgrades;
