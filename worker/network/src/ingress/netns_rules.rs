//! Builds the nftables rules of the ingress namespace: connection marks for the return path of
//! replies, anti-spoofing, and a filter for what tasks may reach.

use std::net::IpAddr;

use ipnet::IpNet;
use weft_kernel::nft::{
    Chain, ChainType, Expr, Family, Field, Hook, Reject, Set, Source, Table, Target, Value,
};
use weft_proto::addr::NodeNumber;
use weft_proto::ipv6::MESH;

use crate::rules::Ruleset;

use super::host_rules::{SERVICE, service_key};
use super::mesh::Mesh;
use super::names::{HOST0, ORIGIN, TABLE, TASKS, VXI, mark_of, node_mac, task_link};
use super::node_access;
use super::routes::derived_ipv6;

/// The flag of TCP.
const SYN: u8 = 0x02;

/// Builds the ruleset at the namespace's IP hooks.
pub(super) fn rules(mesh: &Mesh) -> Ruleset {
    let mut rules = Ruleset::new(Table::new(Family::Inet, TABLE));
    mark_origin_node(&mut rules, mesh);
    anti_spoofing(&mut rules, mesh);
    input(&mut rules);
    forward(&mut rules, mesh);
    rules
}

/// Builds the egress rule of the VXLAN device, which sets a reply's destination MAC from its mark.
/// One rule and one route are enough for any number of nodes; see
/// [`ReplyRouting`](super::reply_routing::ReplyRouting) for kernels that refuse it.
pub(super) fn reply_rules(mesh: &Mesh) -> Ruleset {
    let mut rules = Ruleset::new(Table::new(Family::Netdev, TABLE));
    let macs = mesh.peers.keys().map(|number| {
        let mac = Value::Mac(node_mac(*number).0);
        (vec![Value::Number(mark_of(*number))], vec![mac])
    });
    rules.set(Set::map("mac", [Field::Mark], [Field::EtherDestination]), macs);
    rules.chain(
        Chain::base("eg", ChainType::Filter, Hook::Egress(VXI.to_owned()), 0),
        [vec![Expr::write_from_map(Target::EtherDestination, [Field::Mark], "mac")]],
    );
    rules
}

/// Marks each connection with the node that it came through, identified by the frame's source MAC.
/// The node's number is also the conntrack zone: one client may use the same port towards three
/// nodes that all lead to one task, and only the zone distinguishes these connections.
fn mark_origin_node(rules: &mut Ruleset, mesh: &Mesh) {
    let ether = [Field::EtherSource];
    let key = |number| vec![Value::Mac(node_mac(number).0)];
    let zone = |number: &NodeNumber| (key(*number), vec![Value::Zone(number.get())]);
    let mark = |number: &NodeNumber| (key(*number), vec![Value::Number(mark_of(*number))]);
    let nodes = mesh.peers.keys();
    rules.set(Set::map("zone", ether, [Field::CtZone]), nodes.clone().map(zone));
    rules.set(Set::map("omark", ether, [Field::Mark]), nodes.map(mark));
    rules.chain(
        Chain::base("raw", ChainType::Filter, Hook::Prerouting, -300),
        [vec![Expr::iifname(VXI), Expr::write_from_map(Target::CtOriginalZone, ether, "zone")]],
    );
    let back = Source::Field(Field::CtMark);
    rules.chain(
        Chain::base("pre", ChainType::Filter, Hook::Prerouting, -150),
        [
            vec![
                Expr::iifname(VXI),
                Expr::original_direction(),
                Expr::write_from_map(Target::CtMark, ether, "omark"),
            ],
            vec![
                Expr::iifname_not(VXI),
                Expr::reply_direction(),
                Expr::masked(Field::CtMark, ORIGIN, ORIGIN),
                Expr::Write { target: Target::Mark, source: back },
            ],
        ],
    );
    // Empty but needed: a NAT chain makes the kernel pick another source port when two connections
    // would look alike to the task.
    rules.chain(Chain::base("nat", ChainType::Nat, Hook::Postrouting, 100), []);
}

/// Drops packets that a task sends from another address than its own.
fn anti_spoofing(rules: &mut Ruleset, mesh: &Mesh) {
    let mut spoof = Vec::new();
    let families = [("own4", Field::Ip4Source, false), ("own6", Field::Ip6Source, true)];
    for (name, source, v6) in families {
        let key = [Field::InputName, source];
        // Without IPv6 on this node a task has no address of its own in that family.
        let own = mesh.tasks.iter().filter(|_| !v6 || mesh.has_ipv6()).map(|(offset, port)| {
            let ipv4 = IpAddr::V4(port.addr);
            let addr = if v6 { derived_ipv6(ipv4) } else { ipv4 };
            (vec![task_link(*offset), Value::from(addr)], Vec::new())
        });
        rules.set(Set::new(name, key), own);
        spoof.push(vec![Expr::iifname(TASKS), Expr::not_in_set(key, name), Expr::drop()]);
    }
    let at = Chain::base("spoof", ChainType::Filter, Hook::Prerouting, -310);
    rules.chain(at, spoof);
}

fn input(rules: &mut Ruleset) {
    rules.chain(
        Chain::base("inp", ChainType::Filter, Hook::Input, 0).dropping(),
        [
            vec![Expr::is(Field::IcmpType, Value::Byte(8)), Expr::accept()],
            vec![Expr::is(Field::Icmpv6Type, Value::Byte(128)), Expr::accept()],
            vec![Expr::established(), Expr::accept()],
        ],
    );
}

fn forward(rules: &mut Ruleset, mesh: &Mesh) {
    for (name, destination, v6) in NODES {
        let elements = mesh
            .nodes
            .iter()
            .filter(|node| node.is_ipv6() == v6)
            .map(|node| (vec![Value::from(*node)], Vec::new()));
        rules.set(Set::new(name, [destination]), elements);
    }
    let published = mesh
        .ports
        .keys()
        .copied()
        .chain(mesh.http())
        .map(|service| (service_key(service), Vec::new()));
    rules.set(Set::new("pub", SERVICE), published);
    let free = mesh.tasks.iter().filter(|(_, port)| port.egress);
    rules.set(
        Set::new("egress", [Field::InputName]),
        free.map(|(offset, _)| (vec![task_link(*offset)], Vec::new())),
    );
    let ipv4_only = mesh.tasks.iter().filter(|(_, port)| !port.calls_by_ipv6);
    rules.set(
        Set::new("ipv4_only", [Field::InputName]),
        ipv4_only.map(|(offset, _)| (vec![task_link(*offset)], Vec::new())),
    );
    egress(rules, mesh);
    let from_others = [VXI, HOST0].map(|name| Value::Ifname(name.to_owned()));
    rules.chain(
        Chain::base("forw", ChainType::Filter, Hook::Forward, 0).dropping(),
        node_access::revoke().into_iter().chain([
            crate::lost_tasks::reset_rule(),
            // Neither an outside client nor the task knows the MTU of the node between them.
            vec![Expr::tcp(), Expr::tcp_flags(SYN, SYN), Expr::ClampMss],
            vec![Expr::established(), Expr::accept()],
            vec![Expr::one_of(Field::InputName, from_others), Expr::oifname(TASKS), Expr::accept()],
            vec![Expr::iifname(HOST0), Expr::oifname(VXI), Expr::accept()],
            vec![Expr::iifname(TASKS), Expr::oifname(HOST0), Expr::jump("eg")],
            vec![Expr::iifname(TASKS), Expr::jump("refuse")],
        ]),
    );
}

/// Sets of node addresses: name, looked-up field, and true for IPv6.
const NODES: [(&str, Field, bool); 2] =
    [("nodes4", Field::Ip4Destination, false), ("nodes6", Field::Ip6Destination, true)];

/// Filters the connections that tasks open. Blocked ones are rejected instead of dropped, so that
/// clients do not wait for a timeout.
fn egress(rules: &mut Ruleset, mesh: &Mesh) {
    let refuse = || Expr::jump("refuse");
    rules.chain(
        Chain::regular("refuse"),
        [
            vec![Expr::tcp(), Expr::Reject(Reject::TcpReset)],
            vec![Expr::Reject(Reject::HostUnreachable)],
        ],
    );
    let to_nodes = NODES.map(|(name, to, _)| Expr::in_set([to], name));
    // Packets for the slices of other nodes do not get here: they are not routed to the host.
    let to_mesh = mesh
        .own_slices()
        .map(|slice| (Field::Ip4Destination, IpNet::V4(slice)))
        .chain([(Field::Ip6Destination, IpNet::V6(MESH))])
        .map(|(to, pool)| Expr::in_network(to, pool.network(), pool.prefix_len()));
    let published = |to| vec![to, Expr::in_set(SERVICE, "pub"), Expr::accept()];
    // A VPN client that was started without a gateway has IPv6 on `ext0`, around its tunnel. Deleting its
    // default route would not do: the kernel then picks a source, and finds the route for replies.
    let mut eg = vec![vec![Expr::ipv6(), Expr::in_set([Field::InputName], "ipv4_only"), refuse()]];
    // Before published ports, since one that is published at some addresses only is not taken over at
    // the others.
    let control = |to| vec![to, node_access::to_control_port(), refuse()];
    eg.extend(to_nodes.clone().map(control));
    if mesh.published_everywhere {
        eg.extend(to_nodes.clone().map(published));
    } else {
        // On another node, the port may belong to a program of the machine.
        for (to, own) in to_nodes.iter().zip(node_access::to_own_node()) {
            eg.push([vec![to.clone()], published(own)].concat());
        }
    }
    // Masquerading would make the task look like a member node, so its VXLAN packets would enter
    // every unencrypted network. Nodes may have more addresses than we know, so the port is blocked
    // towards all hosts.
    eg.push(vec![Expr::udp(), Expr::dport(mesh.vxlan_port), refuse()]);
    for (name, destination, v6) in NODES {
        let (name, key) = (format!("public_{name}"), [destination, SERVICE[0], SERVICE[1]]);
        let ports = mesh.public.iter().filter(|(addr, _)| addr.is_ipv6() == v6);
        let keys =
            ports.map(|(addr, port)| [vec![Value::from(*addr)], service_key(*port)].concat());
        rules.set(Set::new(name.clone(), key), keys.map(|key| (key, Vec::new())));
        eg.push(vec![
            Expr::in_set(key, name),
            Expr::in_set([Field::InputName], "egress"),
            Expr::accept(),
        ]);
    }
    eg.extend(node_access::admit(rules, mesh, &to_nodes));
    eg.extend(to_nodes.into_iter().chain(to_mesh).map(|to| vec![to, refuse()]));
    eg.push(vec![Expr::in_set([Field::InputName], "egress"), Expr::accept()]);
    eg.push(vec![refuse()]);
    rules.chain(Chain::regular("eg"), eg);
}
