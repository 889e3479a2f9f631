//! Tools for measuring HTTP proxies on one core: Weft's router, Debian's HAProxy and nginx, a
//! backend and a load generator. Also a soak test of whole clusters.

mod client;
mod codec;
mod load;
mod proxy;
mod site;
mod soak;
mod weft_router;

pub(crate) use codec::Protocol;
pub(crate) use load::{Load, Pace, TURN, TurnResult};
pub(crate) use proxy::{Log, Proxy, Software};
pub(crate) use site::Site;
pub(crate) use soak::soak;
