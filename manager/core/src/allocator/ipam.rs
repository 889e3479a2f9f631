//! IP address management (IPAM): addresses of tasks and services, subnets of networks.

use crate::allocator::AllocateError;
use crate::allocator::replica_address::awaited;
use crate::store::{Claim, State, SubnetSet};
use ipnet::{IpNet, Ipv4Net, Ipv6Net};
use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use weft_proto::Name;
use weft_proto::defaults::SUBNET6_PREFIX;
use weft_proto::ipv6::{MESH, unique_local};
use weft_proto::object::{ClusterSettings, Network};
use weft_proto::spec::NetworkSpec;
use weft_proto::subnets::Subnets;

/// Returns a free address of a network, not in `also_taken` (allocated in the same transaction).
///
/// Starts after the highest address in use in the newest subnet that has one, and wraps around, so
/// that a released address is reused as late as possible.
pub(super) fn choose_address(
    state: &State,
    network: &Network,
    also_taken: &BTreeSet<IpAddr>,
) -> Option<IpAddr> {
    choose_address_after(state, network, also_taken, &awaited(state, network.id), None)
}

/// Validates a requested address of a service: in the network's range, not reserved, not in use.
pub fn check_address(state: &State, network: &Network, addr: IpAddr) -> Result<(), AllocateError> {
    let name = || network.spec.name.clone();
    let ranges = network.subnets().allocated().map(|subnet| addresses(subnet, usable(subnet)));
    if !ranges.clone().any(|(first, last)| (first..=last).contains(&addr)) {
        let ranges: Vec<_> =
            ranges.map(|(first, last)| format!("from {first} to {last}")).collect();
        let ranges = ranges.join(", or ");
        return Err(AllocateError::NoSuchAddress { addr, network: name(), ranges });
    }
    if let Some(holder) = reserved(network, addr) {
        return Err(AllocateError::AddressReserved {
            addr,
            network: name(),
            holder: holder.clone(),
        });
    }
    match state.holder(&Claim::Address(network.id, addr)) {
        None => Ok(()),
        Some(holder) => Err(AllocateError::AddressTaken {
            addr,
            network: name(),
            holder: state.describe(holder),
        }),
    }
}

/// Works as [`choose_address`], but starts after `last`, if given. `awaited`: see [`awaited`].
pub(super) fn choose_address_after(
    state: &State,
    network: &Network,
    also_taken: &BTreeSet<IpAddr>,
    awaited: &BTreeSet<IpAddr>,
    last: Option<IpAddr>,
) -> Option<IpAddr> {
    let ranges: Vec<_> =
        automatic_ranges(network).map(|range| addresses(network.subnet, range)).collect();
    let greatest = |&(first, end): &(IpAddr, IpAddr)| {
        let given = also_taken.range(first..=end).next_back().copied();
        state.greatest_address(network.id, first, end).max(given)
    };
    let last = last.or_else(|| ranges.iter().rev().find_map(greatest));
    // The rest of the range with the last address, the ranges after it, and then all of them.
    let has_last = |(first, end): &&(IpAddr, IpAddr)| (Some(*first)..=Some(*end)).contains(&last);
    let mut behind = ranges.iter().skip_while(|range| !has_last(range));
    let rest = last
        .zip(behind.next())
        .map(|(last, (_, end))| (from_number(network.subnet, to_number(&last) + 1), *end));
    let mut choices = rest
        .into_iter()
        .chain(behind.chain(&ranges).copied())
        .flat_map(|(first, end)| state.free_addresses(network.id, first, end))
        .filter(|addr| !also_taken.contains(addr) && reserved(network, *addr).is_none());
    // Quarantined addresses, which a removed node may still use, come last.
    let mut usable = choices.clone().filter(|addr| !state.is_quarantined(network.id, *addr));
    let unclaimed = usable.clone().find(|addr| !awaited.contains(addr));
    unclaimed.or_else(|| usable.next()).or_else(|| choices.next())
}

/// Lists the subnets, or parts of them, that addresses are allocated from.
pub(super) fn describe_ranges(network: &Network) -> String {
    let first = network.spec.ip_range.map_or(network.subnet, IpNet::V4);
    let all = Subnets { first, ..network.subnets() }.allocated();
    all.map(|subnet| subnet.to_string()).collect::<Vec<_>>().join(", ")
}

/// Returns the name that an address is reserved for.
fn reserved(network: &Network, addr: IpAddr) -> Option<&Name> {
    match addr {
        IpAddr::V4(addr) => network.spec.reserved.get(&addr),
        IpAddr::V6(_) => None,
    }
}

/// Returns the ranges for automatic addresses, one for each subnet.
fn automatic_ranges(network: &Network) -> impl Iterator<Item = (u128, u128)> {
    let (mut first, mut last) = usable(network.subnet);
    if let Some(range) = network.spec.ip_range.map(IpNet::V4) {
        first = first.max(to_number(&range.network()));
        last = last.min(to_number(&range.broadcast()));
    }
    let added = network.added_subnets.iter().map(|subnet| usable(IpNet::V4(*subnet)));
    [(first, last)].into_iter().chain(added).filter(|(first, last)| first <= last)
}

/// Returns the number of addresses available for automatic allocation.
pub(super) fn room(network: &Network) -> u128 {
    let of_range = |(first, last): (u128, u128)| {
        let inside = |addr: &&Ipv4Addr| (first..=last).contains(&u128::from(u32::from(**addr)));
        let reserved = network.spec.reserved.keys().filter(inside).count();
        (last - first + 1).saturating_sub(u128::try_from(reserved).unwrap_or(u128::MAX))
    };
    automatic_ranges(network).map(of_range).sum()
}

fn addresses(subnet: IpNet, (first, last): (u128, u128)) -> (IpAddr, IpAddr) {
    (from_number(subnet, first), from_number(subnet, last))
}

/// Returns the range that tasks and services can use. Excludes the network and broadcast addresses,
/// and the first one, where users expect a gateway.
fn usable(subnet: IpNet) -> (u128, u128) {
    match subnet {
        IpNet::V4(net) => {
            (u128::from(u32::from(net.network())) + 2, u128::from(u32::from(net.broadcast())) - 1)
        }
        IpNet::V6(net) => {
            (u128::from(net.network()) + 2, u128::from(net.broadcast()).saturating_sub(1))
        }
    }
}

fn to_number(addr: &IpAddr) -> u128 {
    match addr {
        IpAddr::V4(addr) => u128::from(u32::from(*addr)),
        IpAddr::V6(addr) => u128::from(*addr),
    }
}

fn from_number(subnet: IpNet, number: u128) -> IpAddr {
    match subnet {
        // The number comes from an address of this subnet, so the upper bits are zero.
        IpNet::V4(_) => IpAddr::V4(Ipv4Addr::from(u32::try_from(number).unwrap_or(u32::MAX))),
        IpNet::V6(_) => IpAddr::V6(Ipv6Addr::from(number)),
    }
}

/// Returns the subnet of a new network: the requested one if it is free, or the first free one of
/// the cluster's pools. Never one that contains a node's address, since tasks could not reach that
/// node. Avoids, if possible, subnets that any node is connected to, since tasks could not reach
/// those hosts.
pub fn choose_subnet(state: &State, requested: Option<IpNet>) -> Result<IpNet, AllocateError> {
    let settings = &state.cluster().ok_or(AllocateError::NoCluster)?.settings;
    if let Some(subnet) = requested {
        return check_subnet(state, settings, subnet).map(|()| subnet);
    }
    let is_free = free_check(state, settings, IpAddr::is_ipv4);
    let free = || {
        settings
            .address_pools
            .iter()
            .filter_map(|pool| match pool {
                IpNet::V4(pool) => Some(subnets(*pool, settings.subnet_prefix)),
                IpNet::V6(_) => None,
            })
            .flatten()
            .map(IpNet::V4)
            .filter(|subnet| is_free(*subnet))
    };
    free()
        .find(|subnet| !state.host_networks().overlaps(*subnet))
        .or_else(|| free().next())
        .ok_or(AllocateError::Subnets { prefix: settings.subnet_prefix })
}

/// Returns the IPv6 subnet of a dual-stack network: the requested one, or the first free one of the
/// cluster's IPv6 pools. A cluster without such a pool has unique local addresses (RFC 4193).
/// `None` if the network has only one family.
pub fn choose_subnet6(
    state: &State,
    spec: &NetworkSpec,
    subnet: IpNet,
) -> Result<Option<Ipv6Net>, AllocateError> {
    if spec.ipv4_only || subnet.addr().is_ipv6() {
        return Ok(None);
    }
    let cluster = state.cluster().ok_or(AllocateError::NoCluster)?;
    let settings = &cluster.settings;
    if let Some(subnet6) = spec.subnet6 {
        if !has_room(subnet, subnet6) {
            return Err(AllocateError::SubnetTooSmall { subnet6, subnet });
        }
        return check_subnet(state, settings, IpNet::V6(subnet6)).map(|()| Some(subnet6));
    }
    let mut pools: Vec<Ipv6Net> = settings
        .address_pools
        .iter()
        .filter_map(|pool| match pool {
            IpNet::V4(_) => None,
            IpNet::V6(pool) => Some(*pool),
        })
        .collect();
    if pools.is_empty() {
        pools.push(unique_local(cluster.id));
    }
    let is_free = free_check(state, settings, IpAddr::is_ipv6);
    pools
        .into_iter()
        .flat_map(subnets6)
        .find(|one| has_room(subnet, *one) && is_free(IpNet::V6(*one)))
        .map(Some)
        .ok_or(AllocateError::Subnets6)
}

/// Validates a requested subnet. Overlaps with other networks are rejected by the store.
fn check_subnet(
    state: &State,
    settings: &ClusterSettings,
    subnet: IpNet,
) -> Result<(), AllocateError> {
    if let Some(pool) = ingress_overlap(state, settings, subnet) {
        return Err(AllocateError::SubnetInIngress { subnet, pool });
    }
    match state.nodes().find(|node| subnet.contains(&node.data_addr)) {
        Some(node) => Err(AllocateError::SubnetHoldsNode {
            subnet,
            addr: node.data_addr,
            node: node.description.hostname.clone(),
        }),
        None => Ok(()),
    }
}

fn ingress_overlap(state: &State, settings: &ClusterSettings, subnet: IpNet) -> Option<IpNet> {
    let ingress = state.ingress_overlap(subnet).unwrap_or(settings.ingress_pool);
    [IpNet::V4(ingress), IpNet::V6(MESH)].into_iter().find(|pool| overlap(subnet, *pool))
}

/// Returns a check for free subnets of one family that is fast enough to try thousands.
fn free_check(
    state: &State,
    settings: &ClusterSettings,
    is_of_family: fn(&IpAddr) -> bool,
) -> impl Fn(IpNet) -> bool {
    let networks = state.networks().flat_map(|network| network.subnets().all());
    let taken: SubnetSet = networks.filter(|net| is_of_family(&net.addr())).collect();
    move |subnet| {
        !taken.overlaps(subnet)
            && !state.data_addrs().overlaps(subnet)
            && ingress_overlap(state, settings, subnet).is_none()
    }
}

/// Checks that `subnet6` has an address for every address of `subnet`.
fn has_room(subnet: IpNet, subnet6: Ipv6Net) -> bool {
    Subnets { first: subnet, added: &[], ipv6: Some(subnet6) }.fit_ipv6()
}

fn overlap(a: IpNet, b: IpNet) -> bool {
    a.contains(&b) || b.contains(&a)
}

/// Splits a pool into IPv6 subnets: the conventional /64, or the whole pool if it is smaller. Skips
/// the first, so that a network usually has the same number in both families.
fn subnets6(pool: Ipv6Net) -> impl Iterator<Item = Ipv6Net> {
    let prefix = pool.prefix_len().max(SUBNET6_PREFIX);
    let rest = usize::from(prefix != pool.prefix_len());
    pool.subnets(prefix).into_iter().flatten().skip(rest)
}

/// Splits a pool into subnets. Skips the first, which hosts tend to use themselves.
fn subnets(pool: Ipv4Net, prefix: u8) -> impl Iterator<Item = Ipv4Net> {
    pool.subnets(prefix).into_iter().flatten().skip(1)
}
