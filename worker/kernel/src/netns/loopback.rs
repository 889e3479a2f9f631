//! Brings `lo` up with one synchronous netlink request, so that creating a namespace needs no
//! runtime.

use crate::route_request;
use netlink_packet_route::RouteNetlinkMessage;
use netlink_packet_route::link::{LinkFlags, LinkMessage};
use std::io;

/// The index of `lo` in every namespace (`LOOPBACK_IFINDEX` in the kernel's `net/flow.h`).
const LOOPBACK_INDEX: u32 = 1;

/// Sets `lo` up in the namespace of the calling thread.
pub(super) fn bring_up() -> io::Result<()> {
    let mut link = LinkMessage::default();
    link.header.index = LOOPBACK_INDEX;
    link.header.flags = LinkFlags::Up;
    link.header.change_mask = LinkFlags::Up;
    route_request::send(RouteNetlinkMessage::SetLink(link))
}
