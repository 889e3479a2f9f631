//! Connects to tasks: per-thread connection pools, the HTTP clients, and request bodies.

mod chunked;
mod connect;
mod http1_client;
mod lease;
mod pool;
mod request_body;
mod response;
mod target;
mod tls;

pub(crate) use http1_client::Direct;
pub(crate) use lease::{Lost, Question, Reply};
pub(crate) use pool::{Pool, Way};
pub(crate) use request_body::{Leftovers, Party, Transfer, Upload};
pub(crate) use target::{Open, Target, Wants};
