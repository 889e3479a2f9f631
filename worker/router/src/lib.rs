//! Routes HTTP requests to the tasks of services: the process beside each node's daemon.
#![forbid(unsafe_code)]

mod accept;
mod access_log;
mod balance;
mod control;
mod drains;
mod exchange;
mod filter;
#[cfg(test)]
mod fixture;
mod handover;
mod metrics;
mod metrics_server;
mod notes;
mod opening;
mod outbox;
mod ports;
mod process;
mod proxy;
mod proxy_protocol;
mod router;
mod services;
mod state;
#[cfg(test)]
mod tests;
mod threads;
mod tls;
mod tunnel;
mod upstream;

pub use process::{Clock, run};
pub use router::RouterError;
