//! Tools for measuring HTTP proxies on one core: Weft's router, Debian's HAProxy and nginx, a server behind
//! them, and load; and a soak of whole clusters.

mod client;
mod conversation;
mod load;
mod proxy;
mod site;
mod soak;
mod weft_router;

pub(crate) use conversation::Protocol;
pub(crate) use load::{Answers, Load, Pace, TURN};
pub(crate) use proxy::{Log, Proxy, Software};
pub(crate) use site::Site;
pub(crate) use soak::soak;
