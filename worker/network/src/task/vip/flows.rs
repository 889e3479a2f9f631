//! Deletes the tracked flows that keep a task's packets from being load balanced anew.
//!
//! To list the flows of one namespace, the kernel walks those of the whole machine, which takes
//! milliseconds. Most tasks never call most services, so a rule records what a task calls, and the
//! flows are only listed if a change concerns that. The record has the last byte of each address,
//! which bounds its size; a match by chance only costs a listing.

use super::task_vips::VipChange;
use super::{TaskVips, is_served, table, was_refused};
use crate::rules::Ruleset;
use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::net::IpAddr;
use weft_kernel::conntrack::{ConntrackError, Flow};
use weft_kernel::netns::Netns;
use weft_kernel::nft::{Base, Chain, ChainType, Expr, Field, Hook, Nft, NftError, Set, Value};
use weft_kernel::{conntrack, sysctl};
use weft_proto::object::VipBackend;

/// Name of the set of called addresses, and of the chain that fills it.
const CALLED: &str = "called";

/// Chain priority before that of the load balancing rules. Only a connection's first packet passes a
/// NAT chain.
const RECORDING: i32 = -102;

/// The last byte of the destination in an IPv4 and in an IPv6 header.
const LAST_BYTE: [Field; 2] = [
    Field::Raw { base: Base::Network, offset: 19, length: 1 },
    Field::Raw { base: Base::Network, offset: 39, length: 1 },
];

/// Addresses that a task may have flows to.
#[derive(Debug, Default)]
pub(super) struct Called(BTreeSet<u8>);

impl Called {
    /// Reads the addresses that the task has called since its table was created. Blocks.
    pub(super) fn read(nft: &mut Nft) -> Result<Self, NftError> {
        let elements = nft.elements(&table(), &set())?;
        let byte = |key: &[Value]| match key {
            [Value::Bytes(bytes)] => bytes.first().copied(),
            _ => None,
        };
        Ok(Self(elements.iter().filter_map(|element| byte(&element.key)).collect()))
    }

    /// Returns true if the task may have flows to one of these addresses.
    pub(super) fn has_any(&self, addresses: &[IpAddr]) -> bool {
        addresses.iter().any(|addr| self.0.contains(&last_byte(*addr)))
    }
}

fn set() -> Set {
    Set::new(CALLED, [LAST_BYTE[0]])
}

fn last_byte(addr: IpAddr) -> u8 {
    match addr {
        IpAddr::V4(addr) => addr.octets()[3],
        IpAddr::V6(addr) => addr.octets()[15],
    }
}

/// Adds the rules that record the destinations of new connections. They take all of them: a flow may
/// begin before its destination becomes a virtual IP.
pub(super) fn record_calls(rules: &mut Ruleset) {
    rules.dynamic_set(set());
    let record = [Expr::ipv4(), Expr::ipv6()].into_iter().zip(LAST_BYTE).map(|(family, byte)| {
        vec![family, Expr::AddToSet { key: vec![byte], set: CALLED.to_owned() }]
    });
    let record = Vec::from_iter(record);
    let forwarded = Chain::base("called_for_others", ChainType::Nat, Hook::Prerouting, RECORDING);
    rules.chain(forwarded, super::from_tunnels(&record));
    rules.chain(Chain::base(CALLED, ChainType::Nat, Hook::Output, RECORDING), record);
}

/// Returns true if flows to a virtual IP may be stale after a change: it has gained its first
/// backend, or one no longer accepts new connections. IPVS handles the latter itself.
pub(super) fn may_be_stale(change: &VipChange<'_>, backend: VipBackend) -> bool {
    let Some(now) = change.now else {
        return false;
    };
    let Some(before) = change.before.filter(|before| is_served(change.addr, before)) else {
        return is_served(change.addr, now);
    };
    // One pass, since both are sorted.
    let mut rest = now.backends.iter();
    backend == VipBackend::Nftables && !before.backends.iter().all(|was| rest.any(|is| is == was))
}

/// Deletes conntrack entries that point to a different backend than a new packet to a virtual IP
/// could get, so that the next packet is load balanced again. Established connections are kept.
/// Returns the destinations of the flows that may become stale later. Blocks.
pub(super) fn drop_stale(
    netns: &Netns,
    vips: &TaskVips,
    backend: VipBackend,
) -> Result<Called, ConntrackError> {
    let count = sysctl::get(netns, "net/netfilter/nf_conntrack_count");
    if count.is_ok_and(|count| count == "0") {
        return Ok(Called::default());
    }
    let called = Mutex::new(BTreeSet::new());
    conntrack::delete_unconnected_flows(netns, |flow: &Flow| {
        called.lock().insert(last_byte(flow.destination));
        vips.get(&flow.destination).is_some_and(|vip| match backend {
            VipBackend::Nftables => !vip.backends.contains(&flow.reply_source),
            // IPVS chooses the backends, and conntrack only sees what was refused.
            VipBackend::Ipvs => was_refused(flow),
        })
    })?;
    Ok(Called(called.into_inner()))
}
