//! Builds the nftables rules of the host's namespace: destination NAT from published ports to
//! tasks, masquerading, and a filter that protects tasks' addresses.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddrV4};

use ipnet::{IpNet, Ipv4Net, Ipv6Net};
use weft_kernel::nft::{
    Chain, ChainType, Expr, Family, Field, Hook, Reject, Set, Table, Value, Verdict,
};
use weft_proto::spec::Protocol;

use crate::rules::Ruleset;
use crate::rules::lb_table::{PORT_TABLE_SIZES, assign_slots, balancing_chain, table_size};

use super::mesh::Mesh;
use super::names::{TABLE, WEFT0};
use super::node_access;
use super::routes::{derived_ipv6, net_in_mesh};

/// Set key of a published port.
pub(super) const SERVICE: [Field; 2] = [Field::L4Protocol, Field::DestinationPort];

/// Just before iptables, where Docker publishes its ports. At the same priority, the winner of a port
/// that both publish would depend on which of them started last.
const DNAT_PRIORITY: i32 = -101;

/// Where systemd-resolved listens.
pub(super) const STUB_RESOLVER: SocketAddrV4 = SocketAddrV4::new(Ipv4Addr::new(127, 0, 0, 53), 53);

/// Our table in the host's namespace.
pub(super) fn table() -> Table {
    Table::new(Family::Inet, TABLE)
}

/// The set of all published ports. A daemon reads that of its predecessor, which may be an older release.
pub(super) fn published_set() -> Set {
    Set::new("published", SERVICE)
}

/// Builds the ruleset for a mesh.
pub(super) fn rules(mesh: &Mesh) -> Ruleset {
    let mut rules = Ruleset::new(table());
    restrict_ports(&mut rules, mesh);
    dnat(&mut rules, mesh);
    let routed = to_http_router(&mut rules, mesh);
    for (name, hook, first) in
        [("pre", Hook::Prerouting, routed), ("out", Hook::Output, Vec::new())]
    {
        let chain = Chain::base(name, ChainType::Nat, hook, DNAT_PRIORITY);
        let published = vec![Expr::to_this_host(), Expr::jump("dn")];
        rules.chain(chain, first.into_iter().chain([published]));
    }
    rules.chain(Chain::base("post", ChainType::Nat, Hook::Postrouting, 100), masquerades(mesh));
    reject(&mut rules, mesh);
    protect_tasks(&mut rules);
    rules
}

/// Sets of ports that are restricted to some of the node's addresses: name, looked-up field, and
/// true for IPv6.
const RESTRICTED: [(&str, Field, bool); 2] =
    [("here4", Field::Ip4Destination, false), ("here6", Field::Ip6Destination, true)];

/// Fills the sets of ports that are published at some of this node's addresses only.
fn restrict_ports(rules: &mut Ruleset, mesh: &Mesh) {
    let services = mesh.restricted.keys();
    rules.set(
        Set::new("narrow", SERVICE),
        services.map(|service| (service_key(*service), Vec::new())),
    );
    for (name, destination, v6) in RESTRICTED {
        let elements = mesh.restricted_addresses().filter(|(_, addr)| addr.is_ipv6() == v6).map(
            |(service, addr)| {
                let mut key = service_key(service);
                key.push(Value::from(addr));
                (key, Vec::new())
            },
        );
        let [protocol, port] = SERVICE;
        rules.set(Set::new(name, [protocol, port, destination]), elements);
    }
}

/// Returns early for connections to a restricted port at any other address, so that other programs
/// can use the port there. The same for the node's own resolver: without it, neither the node nor
/// any task resolves external names, including the DNS server that publishes the port.
fn skip_other_addresses() -> impl Iterator<Item = Vec<Expr>> {
    let [protocol, port] = SERVICE;
    let stub = vec![
        Expr::ipv4(),
        Expr::is(Field::Ip4Destination, *STUB_RESOLVER.ip()),
        Expr::dport(STUB_RESOLVER.port()),
        Expr::Verdict(Verdict::Return),
    ];
    let restricted = RESTRICTED.map(|(name, destination, v6)| {
        vec![
            if v6 { Expr::ipv6() } else { Expr::ipv4() },
            Expr::in_set(SERVICE, "narrow"),
            Expr::not_in_set([protocol, port, destination], name),
            Expr::Verdict(Verdict::Return),
        ]
    });
    restricted.into_iter().chain([stub])
}

/// Load balances new connections with destination NAT. The source is not rewritten, so the task
/// sees the client's address.
fn dnat(rules: &mut Ruleset, mesh: &Mesh) {
    let ports = mesh.ports.keys();
    rules.set(published_set(), ports.map(|service| (service_key(*service), Vec::new())));
    // Every map lookup consumes a slot. Mesh packets accompany the connections to some of the
    // tasks, so counting them could starve other tasks.
    let mut choices =
        vec![vec![Expr::not_in_set(SERVICE, "published"), Expr::Verdict(Verdict::Return)]];
    choices.extend(skip_other_addresses());
    // Each node gives leftover slots to different tasks.
    let turn = usize::from(mesh.number.get());
    let ports = &mesh.ports;
    let by_ipv4 = ports.iter().map(|(port, to)| (*port, to.clone()));
    let by_ipv6 = ports.iter().map(|(port, to)| (*port, mesh.ipv6_backends(to)));
    let families: [(bool, Vec<_>); 2] = [(false, by_ipv4.collect()), (true, by_ipv6.collect())];
    let mut lookups = Vec::new();
    for (v6, services) in &families {
        for slots in PORT_TABLE_SIZES {
            let [protocol, port] = SERVICE;
            let key = [protocol, port, Field::Increment(slots)];
            let (name, address, of_family) = if *v6 {
                ("p6", Field::Ip6Destination, Expr::ipv6())
            } else {
                ("p4", Field::Ip4Destination, Expr::ipv4())
            };
            let value = [address, Field::DestinationPort];
            let map = Set::map(format!("{name}_{slots}"), key, value);
            let elements = services
                .iter()
                .filter(|(_, backends)| table_size(&PORT_TABLE_SIZES, backends.len()) == slots)
                .flat_map(|(service, backends)| {
                    let slots = assign_slots(backends, slots, turn, service_number(*service));
                    slots.into_iter().map(|(slot, to)| {
                        let mut key = service_key(*service);
                        key.push(Value::Number(slot));
                        let ipv4 = IpAddr::V4(*to.ip());
                        let addr = if *v6 { derived_ipv6(ipv4) } else { ipv4 };
                        (key, vec![Value::from(addr), Value::Port(to.port())])
                    })
                });
            // A port without slots in this map falls through to the next rule.
            lookups.push(vec![
                of_family,
                Expr::one_of(Field::L4Protocol, [Value::TCP, Value::UDP, Value::SCTP]),
                Expr::dnat_map(*v6, key, map.name.clone(), true),
            ]);
            rules.set(map, elements);
        }
    }
    choices.push(vec![balancing_chain(rules, &lookups)]);
    rules.chain(Chain::regular("dn"), choices);
}

/// Redirects what tasks send to the HTTP ports of any node to this node's router, which serves the
/// same routes. Other nodes may run something else on these ports, which tasks must not reach.
fn to_http_router(rules: &mut Ruleset, mesh: &Mesh) -> Vec<Vec<Expr>> {
    let mut ports = mesh.http().peekable();
    if ports.peek().is_none() {
        return Vec::new();
    }
    let elements = ports.map(|port| (service_key(port), Vec::new()));
    rules.set(Set::new("http", SERVICE), elements);
    let host = IpAddr::V4(mesh.slice.host());
    let mut lead = Vec::new();
    for (name, to, addr) in [
        ("nodes4", Field::Ip4Destination, host),
        ("nodes6", Field::Ip6Destination, derived_ipv6(host)),
    ] {
        let elements = mesh
            .nodes
            .iter()
            .filter(|node| node.is_ipv6() == addr.is_ipv6())
            .map(|node| (vec![Value::from(*node)], Vec::new()));
        rules.set(Set::new(name, [to]), elements);
        lead.push(vec![
            Expr::iifname(WEFT0),
            Expr::in_set([to], name),
            Expr::in_set(SERVICE, "http"),
            Expr::dnat_to(addr, None),
        ]);
    }
    lead
}

fn masquerades(mesh: &Mesh) -> Vec<Vec<Expr>> {
    let loopback4 = Ipv4Net::new_assert(Ipv4Addr::LOCALHOST, 8);
    let loopback6 = Ipv6Net::new_assert(Ipv6Addr::LOCALHOST, 128);
    let by_ipv4 = mesh.own_slices().map(IpNet::V4);
    let by_ipv6 = mesh.own_slices().map(net_in_mesh).map(IpNet::V6);
    masquerades_of(Field::Ip4Source, loopback4.into(), by_ipv4)
        .chain(masquerades_of(Field::Ip6Source, loopback6.into(), by_ipv6))
        .collect()
}

fn masquerades_of(
    source: Field,
    loopback: IpNet,
    slices: impl Iterator<Item = IpNet>,
) -> impl Iterator<Item = Vec<Expr>> {
    let from = move |net: IpNet| Expr::in_network(source, net.network(), net.prefix_len());
    // Only loopback clients are masqueraded, since their address is meaningless elsewhere.
    let of_host = vec![from(loopback), Expr::oifname(WEFT0), Expr::Masquerade];
    [of_host].into_iter().chain(slices.flat_map(move |slice| {
        [
            // A task that calls a published port of its own node: without masquerading the reply
            // would not return through this node.
            vec![Expr::was_redirected(), Expr::oifname(WEFT0), from(slice), Expr::Masquerade],
            // Egress of tasks.
            vec![from(slice), Expr::oifname_not(WEFT0), Expr::Masquerade],
        ]
    }))
}

/// Rejects packets to published ports without tasks; otherwise a program on the host that listens
/// there would receive the service's traffic. Also rejects what tasks send to the host itself,
/// whatever its addresses, except for requests to its HTTP router and the tasks with access to it.
fn reject(rules: &mut Ruleset, mesh: &Mesh) {
    let void = mesh
        .ports
        .iter()
        .filter(|(_, backends)| backends.is_empty())
        .map(|(service, _)| (service_key(*service), Vec::new()));
    rules.set(Set::new("void", SERVICE), void);
    // Ports whose tasks are all on nodes without IPv6.
    let void6 = mesh
        .ports
        .iter()
        .filter(|(_, backends)| mesh.ipv6_backends(backends).is_empty())
        .map(|(service, _)| (service_key(*service), Vec::new()));
    rules.set(Set::new("void6", SERVICE), void6);
    rules.chain(
        Chain::regular("refuse"),
        [
            vec![Expr::tcp(), Expr::Reject(Reject::TcpReset)],
            vec![Expr::Reject(Reject::PortUnreachable)],
        ],
    );
    let refused = [Expr::jump("refuse")];
    rules.chain(Chain::regular("empty"), skip_other_addresses().chain([refused.into()]));
    let routed = mesh.http().next().map(|_| {
        let port = Expr::in_set(SERVICE, "http");
        vec![Expr::iifname(WEFT0), port, Expr::Verdict(Verdict::Return)]
    });
    let refused = vec![Expr::iifname(WEFT0), Expr::jump("refuse")];
    let admitted = node_access::host_input(rules, mesh);
    rules.chain(
        Chain::base("inp", ChainType::Filter, Hook::Input, 0),
        [
            vec![
                // Replies to the host's own connections may carry the port too; they pass.
                Expr::original_direction(),
                Expr::in_set(SERVICE, "void"),
                Expr::jump("empty"),
            ],
            vec![
                Expr::ipv6(),
                Expr::original_direction(),
                Expr::in_set(SERVICE, "void6"),
                Expr::jump("empty"),
            ],
            vec![Expr::iifname(WEFT0), Expr::established(), Expr::Verdict(Verdict::Return)],
        ]
        .into_iter()
        .chain(routed)
        .chain(admitted)
        .chain([refused]),
    );
}

/// Protects tasks' ports from the outside: the host forwards, so any machine that uses it as a
/// router could reach them. Only connections through a published port pass.
fn protect_tasks(rules: &mut Ruleset) {
    rules.chain(
        Chain::regular("toward"),
        [
            vec![Expr::established(), Expr::accept()],
            vec![Expr::was_redirected(), Expr::accept()],
            vec![Expr::drop()],
        ],
    );
    rules.chain(
        Chain::base("forw", ChainType::Filter, Hook::Forward, 0),
        [vec![Expr::oifname(WEFT0), Expr::jump("toward")]],
    );
}

/// Encodes a published port as a number that seeds the order of its slots.
fn service_number(published: (Protocol, u16)) -> u128 {
    let (protocol, port) = published;
    let protocol = match protocol {
        Protocol::Tcp => 0,
        Protocol::Udp => 1 << 16,
        Protocol::Sctp => 2 << 16,
    };
    u128::from(port) + protocol
}

/// Returns the key of a published port in sets and maps.
pub(super) fn service_key(published: (Protocol, u16)) -> Vec<Value> {
    let (protocol, port) = published;
    let protocol = match protocol {
        Protocol::Tcp => Value::TCP,
        Protocol::Udp => Value::UDP,
        Protocol::Sctp => Value::SCTP,
    };
    vec![protocol, Value::Port(port)]
}
