//! Reads the current backends of a virtual IP from a task's namespace.

use super::ipvs::STREAMS;
use super::{ALL_VIPS, Caller, Vips, per_family, rules};
use crate::rules::{Contents, installed};
use std::collections::BTreeSet;
use std::net::IpAddr;
use weft_kernel::ipvs::{Ipvs, ServiceKey};
use weft_kernel::netlink::Family;
use weft_kernel::netns::Netns;
use weft_kernel::nft::{NftError, Value};
use weft_proto::object::VipBackend;
use weft_proto::trace::LoadBalancer;

/// Reads the balancer of a virtual IP in a task's namespace. It is not intact if the rules were
/// changed, or do not contain the address.
///
/// # Errors
/// Fails if the kernel cannot be read.
pub async fn balancer_status(
    netns: &Netns,
    by: VipBackend,
    addr: IpAddr,
) -> Result<LoadBalancer, NftError> {
    // The rules do not depend on the addresses.
    let table = rules(by, &Vips::new(), Caller(0));
    let found = installed(netns, table).await?.filter(|found| contains_vip(found, addr));
    let to = match (&found, by) {
        (None, _) => BTreeSet::new(),
        (Some(found), VipBackend::Nftables) => slot_backends(found, addr),
        (Some(found), VipBackend::Ipvs) => match mark(found, addr) {
            Some(mark) => weighted_backends(netns, addr, mark).await,
            None => BTreeSet::new(),
        },
    };
    Ok(LoadBalancer { addr, by, intact: found.is_some(), to: to.into_iter().collect() })
}

fn contains_vip(found: &Contents, addr: IpAddr) -> bool {
    let known = found.get(&per_family(ALL_VIPS, addr.is_ipv6()));
    known.is_some_and(|known| known.contains_key([Value::from(addr)].as_slice()))
}

/// Returns the backends in the slots of an address, whichever map they are in.
fn slot_backends(found: &Contents, addr: IpAddr) -> BTreeSet<IpAddr> {
    let of = Value::from(addr);
    found
        .values()
        .flatten()
        .filter(|(key, _)| key.len() == 2 && key.first() == Some(&of))
        .filter_map(|(_, to)| address(to.first()?))
        .collect()
}

fn address(value: &Value) -> Option<IpAddr> {
    match value {
        Value::Ip4(addr) => Some((*addr).into()),
        Value::Ip6(addr) => Some((*addr).into()),
        Value::Mac(_)
        | Value::Port(_)
        | Value::Byte(_)
        | Value::Ifname(_)
        | Value::Number(_)
        | Value::Zone(_)
        | Value::Bytes(_) => None,
    }
}

/// Returns the firewall mark that selects the address's IPVS service.
fn mark(found: &Contents, addr: IpAddr) -> Option<u32> {
    let marks = found.get(&per_family(STREAMS, addr.is_ipv6()))?;
    let Value::Number(mark) = marks.get([Value::from(addr)].as_slice())?.first()? else {
        return None;
    };
    Some(*mark)
}

/// Returns the backends that accept new connections; none if the service is missing.
async fn weighted_backends(netns: &Netns, addr: IpAddr, mark: u32) -> BTreeSet<IpAddr> {
    let netns = netns.clone();
    let key = ServiceKey { family: Family::of(addr), mark };
    let work = move || Ipvs::open(&netns)?.backends(key);
    let found = tokio::task::spawn_blocking(work).await;
    found
        .into_iter()
        .flatten()
        .flatten()
        .filter(|backend| backend.weight > 0)
        .map(|backend| backend.addr)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::task::vip::{Vip, nftables};

    #[test]
    fn the_backends_of_an_address_are_read_from_its_own_slots() {
        let ip = |last: u8| IpAddr::from([10, 5, 0, last]);
        let vip = |backends: &[u8]| Vip {
            backends: backends.iter().map(|last| ip(*last)).collect(),
            ..Vip::default()
        };
        let vips = Vips::from([(ip(100), vip(&[2, 3])), (ip(101), vip(&[4]))]);
        let found = nftables::contents(&vips, Caller(3));
        assert_eq!(slot_backends(&found, ip(100)), BTreeSet::from([ip(2), ip(3)]));
        assert!(contains_vip(&found, ip(101)) && !contains_vip(&found, ip(102)));
    }
}
