//! Formats responses as text. Pure functions of domain types and the current time.

pub(crate) mod audit;
pub(crate) mod backup;
pub(crate) mod ca;
pub(crate) mod cluster;
mod container;
pub(crate) mod event;
pub(crate) mod explain;
pub mod finding;
#[cfg(test)]
mod golden_tests;
pub(crate) mod host_certificate;
pub(crate) mod image;
pub(crate) mod join_token;
pub(crate) mod json;
pub(crate) mod keys;
pub(crate) mod network;
pub mod node;
mod port;
pub(crate) mod protection;
pub(crate) mod receiver;
pub(crate) mod release;
pub(crate) mod route;
pub(crate) mod route_certificate;
pub(crate) mod route_contexts;
pub(crate) mod route_explain;
pub(crate) mod secret_or_config;
pub(crate) mod service;
pub(crate) mod stack;
pub(crate) mod stats;
pub(crate) mod table;
pub(crate) mod task;
pub mod time;
pub(crate) mod top;
pub(crate) mod unit;
pub(crate) mod user;
pub(crate) mod volume;
pub(crate) mod volume_job;
