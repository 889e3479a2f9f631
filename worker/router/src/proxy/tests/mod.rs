//! Tests the proxy with real clients and tasks on loopback.

mod balancing;
mod basics;
mod error_pages;
mod filters;
mod flow_control;
mod forward_auth;
mod frames;
mod irregular;
mod labeled;
mod middlewares;
mod retries;
mod rig;
mod safety;
mod transparency;
mod upgrades;
