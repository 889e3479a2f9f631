//! The HTTP router: a reverse proxy that routes requests to the tasks of services.
//!
//! It runs as a separate process next to each node's daemon, and keeps serving while the daemon
//! restarts. The daemon sends it routes, backends and certificates over a control socket
//! (`control`, `services`). One thread per core accepts connections (`threads`, `accept`) and
//! terminates TLS (`tls`). For each request, `proxy` matches a route, applies its filters
//! (`filter`), picks a task (`balance`) and forwards the request over a pooled connection
//! (`upstream`).
#![forbid(unsafe_code)]

mod accept;
mod access_log;
mod balance;
mod completed_request;
mod control;
mod draining;
mod filter;
#[cfg(test)]
mod fixture;
mod header_case;
mod hot_restart;
mod listeners;
mod metrics;
mod metrics_server;
mod passthrough;
mod path_name;
mod ports_in_use;
mod preread;
mod probe;
mod process;
mod proxy;
mod proxy_protocol;
mod recorder;
mod repair;
mod response_counts;
mod router;
mod samples;
mod services;
mod state;
mod task_traffic;
#[cfg(test)]
mod tests;
mod threads;
mod tls;
mod tls_failures;
mod tls_termination;
mod upstream;
mod write_batcher;

pub use process::{Clock, run};
pub use router::RouterError;
