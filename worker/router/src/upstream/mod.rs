//! Connects to tasks: per-thread connection pools, the HTTP clients, and request bodies.

mod chunked;
mod connect;
mod http1_client;
mod interim;
mod lease;
mod pool;
mod request_body;
mod response;
mod target;
mod tls;

pub(crate) use chunked::Chunked;
pub(crate) use http1_client::Direct;
pub(crate) use lease::{OutgoingRequest, SendError, UpstreamResponse};
pub(crate) use pool::{Pool, Transport};
pub(crate) use request_body::{LingeringBodies, Side, Transfer, Upload};
pub(crate) use response::is_interim;
pub(crate) use target::{ActiveRequest, ConnectOptions, Target};
