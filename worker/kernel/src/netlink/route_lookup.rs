//! Looks up the route that the kernel would choose for a packet, like `ip route get`.

use std::net::IpAddr;

use futures::StreamExt;
use nix::errno::Errno;
use rtnetlink::packet_route::route::{RouteAttribute, RouteMessage};

use super::route_message::{family_of, read};
use super::{Family, LinkIndex, Netlink, NetlinkError, Operation, errno_of};

/// Result of a route lookup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RouteLookup {
    /// Source address of the packets.
    pub source: Option<IpAddr>,
    /// The outgoing link.
    pub link: Option<LinkIndex>,
    /// Next hop, unless the destination is on the link itself.
    pub gateway: Option<IpAddr>,
    /// MTU of the route in bytes, if set, for instance by path MTU discovery; otherwise the link's
    /// MTU applies.
    pub mtu: Option<u32>,
}

impl Netlink {
    /// Looks up the route to `to`; `None` without one.
    ///
    /// # Errors
    /// Fails if the kernel rejects the request.
    pub async fn lookup_route(&self, to: IpAddr) -> Result<Option<RouteLookup>, NetlinkError> {
        let mut question = RouteMessage::default();
        question.header.address_family = family_of(Family::of(to));
        question.header.destination_prefix_length = if to.is_ipv4() { 32 } else { 128 };
        question.attributes.push(RouteAttribute::Destination(to.into()));
        let mut responses = std::pin::pin!(self.handle.route().get(question).execute());
        let Some(response) = responses.next().await else {
            return Ok(None);
        };
        let no_way = [Errno::ENETUNREACH, Errno::EHOSTUNREACH];
        if errno_of(&response).is_some_and(|errno| no_way.contains(&errno)) {
            return Ok(None);
        }
        let message = self.with_operation(|| Operation::LookUpRoute { to }, response)?;
        Ok(read(&message).map(|route| RouteLookup {
            source: route.source,
            link: route.link,
            gateway: route.gateway,
            mtu: route.mtu,
        }))
    }
}
