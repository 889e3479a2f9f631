//! Finds the address of a client where a step says that it is.

use http::HeaderMap;
use std::net::IpAddr;
use weft_routes::ClientAddress;

/// Returns the client's address; `None` if it is not where it should be. `origin` is the router's
/// own verdict, and `trusted` are the request's headers if a trusted proxy sent them.
pub(crate) fn client_address(
    place: &ClientAddress,
    peer: IpAddr,
    origin: IpAddr,
    trusted: Option<&HeaderMap>,
) -> Option<IpAddr> {
    let lines = trusted.into_iter().flat_map(|headers| headers.get_all("x-forwarded-for"));
    let mut last_first = lines
        .rev()
        .flat_map(|line| line.to_str().unwrap_or_default().rsplit(','))
        .map(|text| text.trim().parse().ok().map(|addr: IpAddr| addr.to_canonical()));
    match place {
        ClientAddress::Origin => Some(origin),
        ClientAddress::Peer => Some(peer),
        ClientAddress::Depth(depth) => last_first.nth(depth.checked_sub(1)?)?,
        ClientAddress::Excluding(networks) => {
            let excluded = |addr: IpAddr| networks.iter().any(|network| network.contains(&addr));
            last_first.find(|addr| !addr.is_some_and(excluded))?
        }
    }
}
