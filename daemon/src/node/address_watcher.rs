//! Watches this machine's addresses. When the data path address disappears, the node switches to
//! the one that replaced it on the same interface. A manager that used it for control traffic too
//! advertises the new address; it still reaches its peers, which learn the address from it. A
//! public address that is on no interface stays.

use crate::node::advertise_addr::{AdvertiseAddr, own_links};
use crate::node::handle::NodeHandle;
use crate::node::node_file::NodeFile;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;
use tokio_util::sync::CancellationToken;
use weft_proto::time::next_poll;
use weft_proto::wire;

/// Interval between checks.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// Number of consecutive identical results before the node switches. A DHCP renewal or a network
/// restart removes an address briefly.
const CHECKS: u32 = 3;

/// The status of the node's data path address.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Finding {
    /// The address is on the recorded interface.
    InPlace,
    /// The address is on this interface, which is not the recorded one.
    On(String),
    /// The address was replaced by this one.
    Moved(IpAddr),
    /// The address is gone, and has no replacement.
    Gone,
}

/// Compares the machine's addresses and their interfaces with the node file. `route` is the source
/// address for reaching the managers; it is read only if the data path address is gone.
fn judge(
    file: &NodeFile,
    own: &[(String, IpAddr)],
    route: impl FnOnce() -> Option<IpAddr>,
) -> Finding {
    if let Some((link, _)) = own.iter().find(|(_, addr)| *addr == file.data_addr) {
        return match &file.data_link {
            Some(known) if known == link => Finding::InPlace,
            Some(_) | None => Finding::On(link.clone()),
        };
    }
    // Another interface may be on a network that is not meant to carry task traffic.
    let here = own.iter().filter(|(link, addr)| {
        Some(link) == file.data_link.as_ref() && addr.is_ipv4() == file.data_addr.is_ipv4()
    });
    // Ignore link-local addresses such as 169.254.7.7, which a machine assigns itself while DHCP is
    // unavailable.
    let given = |addr: &IpAddr| !matches!(addr, IpAddr::V4(addr) if addr.is_link_local());
    let here: Vec<IpAddr> = here.map(|(_, addr)| *addr).filter(given).collect();
    match (here.as_slice(), route()) {
        (some, Some(route)) if some.contains(&route) => Finding::Moved(route),
        ([only], _) => Finding::Moved(*only),
        (_, _) => Finding::Gone,
    }
}

/// Watches this machine's addresses until `stop`.
pub(super) async fn follow(node: Arc<NodeHandle>, stop: CancellationToken) {
    let work = async {
        let (mut last, mut seen) = (Finding::InPlace, 0);
        loop {
            let found = node.check_address().await;
            seen = if found == last { seen + 1 } else { 1 };
            if let Finding::Moved(addr) = &found
                && seen >= CHECKS
            {
                node.switch_address(*addr).await;
                seen = 0;
            }
            last = found;
            next_poll(CHECK_INTERVAL).await;
        }
    };
    tokio::select! {
        () = stop.cancelled() => {}
        () = work => {}
    }
}

impl NodeHandle {
    /// Compares this machine's addresses with the node file, and records the interface.
    async fn check_address(&self) -> Finding {
        let running = self.running.lock().await;
        let node = running.as_ref().map(|node| (node.file.clone(), node.worker.clone()));
        drop(running);
        let (Some((file, worker)), Ok(own)) = (node, own_links()) else {
            return Finding::InPlace;
        };
        let route = || {
            worker
                .managers()
                .into_iter()
                .filter(|manager| manager.is_ipv4() == file.data_addr.is_ipv4())
                .find_map(|manager| AdvertiseAddr::for_route_to(manager).ok())
                .map(|addr| addr.0.ip())
        };
        let found = judge(&file, &own, route);
        if let Finding::On(link) = &found
            && let Some(node) = self.running.lock().await.as_mut()
        {
            node.file.data_link = Some(link.clone());
            if let Err(why) = node.file.store(&self.config.paths.node_file()) {
                tracing::warn!(
                    why = format!("{why:#}"),
                    "cannot record this node's network interface"
                );
            }
        }
        found
    }

    /// Makes `addr` this node's address, as `weft cluster update-addr` does.
    async fn switch_address(&self, addr: IpAddr) {
        let file = self.running.lock().await.as_ref().map(|node| node.file.clone());
        let Some(file) = file else {
            return;
        };
        tracing::warn!(was = %file.data_addr, now = %addr, "this machine's address has changed; switching to the new address");
        let request = if file.data_addr == file.advertise_addr.ip() {
            wire::UpdateAddressRequest {
                advertise_addr: SocketAddr::new(addr, file.advertise_addr.port()).to_string(),
                ..wire::UpdateAddressRequest::default()
            }
        } else {
            wire::UpdateAddressRequest {
                data_path_addr: addr.to_string(),
                ..wire::UpdateAddressRequest::default()
            }
        };
        if let Err(why) = self.update_address(&request).await {
            tracing::warn!(why = format!("{why:#}"), "cannot switch to the new address");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ip(text: &str) -> IpAddr {
        text.parse().unwrap()
    }

    #[test]
    fn a_node_takes_the_address_that_replaced_its_own_on_the_same_link() {
        let file = |link: Option<&str>| NodeFile {
            data_link: link.map(str::to_owned),
            ..NodeFile::of("192.0.2.4:2377".parse().unwrap(), ip("192.0.2.4"))
        };
        let judged = |link, own: &[(&str, &str)], route: Option<&str>| {
            let own = own.iter().map(|(link, addr)| ((*link).to_owned(), ip(addr)));
            judge(&file(link), &own.collect::<Vec<_>>(), || route.map(ip))
        };
        let (eth0, other) = (Some("eth0"), ("eth1", "198.51.100.4"));
        let same = ("eth0", "192.0.2.4");
        assert_eq!(judged(eth0, &[other, same], None), Finding::InPlace);
        assert_eq!(judged(None, &[same], None), Finding::On("eth0".to_owned()));

        let (new, v6) = (("eth0", "192.0.2.44"), ("eth0", "2001:db8::4"));
        let moved = Finding::Moved(ip("192.0.2.44"));
        assert_eq!(judged(eth0, &[other, v6, new], None), moved);
        let route = Some("198.51.100.4");
        assert_eq!(judged(eth0, &[other, v6], route), Finding::Gone, "another wire");
        assert_eq!(judged(None, &[new], Some("192.0.2.44")), Finding::Gone);

        let own_choice = ("eth0", "169.254.7.7");
        assert_eq!(judged(eth0, &[own_choice], None), Finding::Gone);
        assert_eq!(judged(eth0, &[own_choice, new], None), moved);

        let several = [("eth0", "192.0.2.43"), new];
        assert_eq!(judged(eth0, &several, None), Finding::Gone, "which one?");
        assert_eq!(judged(eth0, &several, Some("192.0.2.44")), moved);
    }
}
