//! Reaches tasks: a pool of connections for each thread, and the bodies that go there.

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
pub(crate) use lease::Lost;
pub(crate) use lease::Question;
pub(crate) use lease::Reply;
pub(crate) use pool::Pool;
pub(crate) use pool::Way;
pub(crate) use target::Open;
pub(crate) use target::Target;
pub(crate) use target::Wants;
pub(crate) use upload::Leftovers;
pub(crate) use upload::Party;
pub(crate) use upload::Transfer;
pub(crate) use upload::Upload;
