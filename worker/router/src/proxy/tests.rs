//! Tests the proxy with real clients and tasks on loopback.

mod balancing;
mod basics;
mod filters;
mod frames;
mod pages;
mod retries;
mod rig;
mod safety;
mod upgrades;
