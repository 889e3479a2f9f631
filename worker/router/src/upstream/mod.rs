//! Connects to tasks: per-thread connection pools, the HTTP clients, and request bodies.

mod chunks;
mod connect;
mod direct;
mod lease;
mod pool;
mod response;
mod target;
mod tls;
mod upload;

pub(crate) use direct::Direct;
pub(crate) use lease::{Lost, Question, Reply};
pub(crate) use pool::{Pool, Way};
pub(crate) use target::{Open, Target, Wants};
pub(crate) use upload::{Leftovers, Party, Transfer, Upload};
