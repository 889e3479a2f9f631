use crate::allocator::growth::next_subnet;
use crate::allocator::ipam::{choose_address_after, room};
use crate::allocator::*;
use crate::fixture::*;
use crate::store::State;
use ipnet::Ipv4Net;
use proptest::prelude::*;
use std::collections::BTreeSet;
use weft_proto::object::{Network, Object};

fn net(text: &str) -> Ipv4Net {
    text.parse().unwrap()
}

/// A cluster with these pools, and one node that is connected to the networks `around`.
fn world(pools: &[&str], around: &[&str], others: Vec<Network>) -> State {
    let (mut cluster, mut node) = (cluster(), node(1));
    cluster.settings.address_pools = pools.iter().map(|pool| net(pool).into()).collect();
    node.description.ipv4_nets = around.iter().map(|text| net(text)).collect();
    let others = others.into_iter().map(Object::from);
    state([cluster.into(), node.into()].into_iter().chain(others).collect())
}

/// Adds subnets until the network has this many addresses or cannot grow.
fn grow(state: &State, network: &mut Network, addresses: u128) -> Result<(), GrowthError> {
    while room(network) < addresses {
        let subnet = next_subnet(state, network, 1, std::iter::empty())?;
        network.added_subnets.push(subnet);
    }
    Ok(())
}

#[test]
fn a_network_doubles_from_the_end_of_the_pool() {
    let (state, mut network) = (world(&["10.0.0.0/9"], &[], vec![]), network(1));
    grow(&state, &mut network, 100_000).unwrap();
    let first = ["10.127.255.0/24", "10.127.252.0/23", "10.127.248.0/22"].map(net);
    assert_eq!(network.added_subnets[..3], first);
    assert_eq!((network.added_subnets.len(), network.subnets().size()), (9, 1 << 17));
}

#[test]
fn a_network_can_fill_the_default_pool() {
    let (state, mut network) = (world(&["10.0.0.0/9"], &[], vec![]), network(1));
    assert_eq!(grow(&state, &mut network, u128::MAX), Err(GrowthError::PoolsFull(name("net1"))));
    assert_eq!(network.subnets().size(), (1 << 23) - 256, "all but the first /24");
}

#[test]
fn growth_avoids_the_networks_of_nodes_unless_the_network_is_in_one_already() {
    let next = |pool, around: &[&str]| {
        next_subnet(&world(&[pool], around, vec![]), &network(1), 1, std::iter::empty())
    };
    assert_eq!(next("10.0.0.0/9", &["10.127.3.4/16"]), Ok(net("10.126.255.0/24")));
    assert_eq!(next("10.0.0.0/9", &["10.1.3.4/8", "10.127.0.1/16"]), Ok(net("10.126.255.0/24")));
    assert_eq!(next("10.0.0.0/22", &["10.0.2.1/23"]), Err(GrowthError::PoolsFull(name("net1"))));
}

#[test]
fn growth_avoids_the_slices_that_nodes_have_in_added_ranges_of_the_ingress_pool() {
    let (mut cluster, mut node) = (cluster(), node(1));
    cluster.settings.address_pools = vec![net("10.0.0.0/9").into()];
    cluster.settings.ingress_ranges = vec![net("10.127.0.0/16")];
    node.extra_numbers = vec![256.try_into().unwrap()];
    let state = state(vec![cluster.into(), node.into()]);
    let next = next_subnet(&state, &network(1), 1, std::iter::empty());
    assert_eq!(next, Ok(net("10.127.254.0/24")));
}

#[test]
fn growth_ends_where_the_ipv6_subnet_does() {
    let (state, mut network) = (world(&["10.0.0.0/9"], &[], vec![]), network(1));
    let subnet6 = "fd00::/118".parse().unwrap();
    network.subnet6 = Some(subnet6);
    let short = shortage(&state, &network, 2_000).unwrap();
    assert_eq!((short.room, short.why), (253, GrowthError::Ipv6TooSmall(subnet6)));
    assert_eq!(shortage(&state, &network, 1_000), None);
}

#[test]
fn addresses_come_from_each_subnet_in_turn_and_can_be_requested_in_any() {
    let mut grown = Network { subnet: net("10.0.1.0/29").into(), ..network(1) };
    grown.added_subnets = vec![net("10.9.0.0/29"), net("10.0.0.0/29")];
    let state = state(vec![grown.clone().into()]);
    let (mut given, mut order) = (BTreeSet::new(), Vec::new());
    while let Some(addr) =
        choose_address_after(&state, &grown, &given, &BTreeSet::new(), order.last().copied())
    {
        assert_eq!(check_address(&state, &grown, addr), Ok(()));
        given.insert(addr);
        order.push(addr);
    }
    let subnets = ["10.0.1", "10.9.0", "10.0.0"].into_iter();
    let expected = subnets.flat_map(|start| (2..=6).map(move |host| format!("{start}.{host}")));
    assert!(order.iter().map(ToString::to_string).eq(expected), "{order:?}");
    let broadcast = check_address(&state, &grown, "10.9.0.7".parse().unwrap()).unwrap_err();
    assert!(broadcast.to_string().contains(", or from 10.9.0.2 to 10.9.0.6"), "{broadcast}");
}

proptest! {
    #[test]
    fn a_network_gets_every_free_subnet_of_the_pools_and_no_other(
        others in proptest::collection::btree_map(2u8..16, 24u8..=29, 0..10),
        around in 2u8..16,
    ) {
        let subnet = |n, prefix| net(&format!("10.0.{n}.0/{prefix}"));
        let other = |(n, prefix): (&u8, &u8)| Network { subnet: subnet(*n, *prefix).into(), ..network(*n) };
        let pools = ["10.0.0.0/20", "10.255.0.0/22", "192.0.0.0/22"];
        let state = world(&pools, &[&format!("10.0.{around}.9/24")], others.iter().map(other).collect());
        let mut grown = network(1);
        prop_assert!(grow(&state, &mut grown, u128::MAX).is_err());
        let mut got: Vec<_> = grown.added_subnets.iter().flat_map(|net| net.subnets(24).unwrap()).collect();
        got.sort();
        // The second pool is in the ingress pool, and the third has the node's address.
        let free = (2..16).filter(|n| *n != around && !others.contains_key(n)).map(|n| subnet(n, 24));
        prop_assert_eq!(got, free.chain(["192.0.1.0/24", "192.0.3.0/24"].map(net)).collect::<Vec<_>>());
    }
}
