//! Tools for measuring HTTP proxies on one core: Weft's router, Debian's HAProxy and nginx, a server behind
//! them, and load; and a soak of whole clusters.

mod load;
mod proxy;
mod site;
mod soak;
mod weft_router;

pub(crate) use load::Protocol;
pub(crate) use load::RATE;
pub(crate) use load::latency;
pub(crate) use load::measure;
pub(crate) use proxy::Log;
pub(crate) use proxy::Proxy;
pub(crate) use proxy::Software;
pub(crate) use site::Site;
pub(crate) use soak::soak;
