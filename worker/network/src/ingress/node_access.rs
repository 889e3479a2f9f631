//! Builds the rules that let some tasks connect to the programs on nodes, and keep all tasks from
//! the cluster's own ports. Pure.
//!
//! The ingress namespace of the task's node decides, by the link that a packet arrives on, which a
//! task cannot forge. Other nodes see the address of that node, and need no rule.

use std::net::IpAddr;

use weft_kernel::nft::{Expr, Field, Set, Source, Target, Value, Verdict};
use weft_proto::spec::NodeAccess;

use crate::rules::Ruleset;

use super::host_rules::{SERVICE, service_key};
use super::mesh::{Mesh, TaskEndpoint};
use super::names::{TASKS, WEFT0, task_link};
use super::routes::derived_ipv6;

/// The links of the tasks that have some access, and the connections that rest on it.
struct Level {
    access: NodeAccess,
    links: &'static str,
    /// Bit of the conntrack mark, above those of [`ORIGIN`](super::names::ORIGIN).
    mark: u32,
}

const OWN: Level = Level { access: NodeAccess::Own, links: "to_own", mark: 0x2_0000 };
const ALL: Level = Level { access: NodeAccess::All, links: "to_all", mark: 0x4_0000 };

const CONTROL: &str = "control";

/// Sets of this node's addresses in the ingress namespace: name, looked-up field, and true for IPv6.
const HOST: [(&str, Field, bool); 2] =
    [("host4", Field::Ip4Destination, false), ("host6", Field::Ip6Destination, true)];

/// Matches packets to a port of the cluster itself.
pub(super) fn to_control_port() -> Expr {
    Expr::in_set(SERVICE, CONTROL)
}

/// Matches packets to this node, by IPv4 and by IPv6. [`admit`] adds the sets.
pub(super) fn to_own_node() -> [Expr; 2] {
    HOST.map(|(name, destination, _)| Expr::in_set([destination], name))
}

fn add_control_ports(rules: &mut Ruleset, mesh: &Mesh) {
    let ports = mesh.control_ports().map(|port| (service_key(port), Vec::new()));
    rules.set(Set::new(CONTROL, SERVICE), ports);
}

fn with_access(mesh: &Mesh, access: NodeAccess) -> impl Iterator<Item = (&u16, &TaskEndpoint)> {
    mesh.tasks.iter().filter(move |(_, task)| task.node_access >= access)
}

/// Returns the rules of the ingress namespace that accept new connections to nodes, and adds their
/// sets. `to_nodes` matches the addresses of all nodes.
pub(super) fn admit(rules: &mut Ruleset, mesh: &Mesh, to_nodes: &[Expr]) -> Vec<Vec<Expr>> {
    add_control_ports(rules, mesh);
    for level in [OWN, ALL] {
        let links = with_access(mesh, level.access).map(|(offset, _)| vec![task_link(*offset)]);
        rules.set(Set::new(level.links, [Field::InputName]), links.map(|key| (key, Vec::new())));
    }
    let gateway = IpAddr::V4(mesh.slice.host());
    let addresses = || mesh.own.iter().copied().chain([gateway, derived_ipv6(gateway)]);
    for (name, destination, v6) in HOST {
        let own = addresses().filter(|addr| addr.is_ipv6() == v6);
        let own = own.map(|addr| (vec![Value::from(addr)], Vec::new()));
        rules.set(Set::new(name, [destination]), own);
    }
    let accept = |level: &Level, to: Expr| {
        let mark = Source::Value(Value::Number(level.mark));
        vec![
            Expr::in_set([Field::InputName], level.links),
            to,
            Expr::Write { target: Target::CtMark, source: mark },
            Expr::accept(),
        ]
    };
    let mut admitted = Vec::new();
    for (name, destination, _) in HOST {
        let to_host = Expr::in_set([destination], name);
        admitted.push(vec![to_host.clone(), to_control_port(), Expr::jump("refuse")]);
        admitted.push(accept(&OWN, to_host));
    }
    admitted.extend(to_nodes.iter().map(|to| accept(&ALL, to.clone())));
    admitted
}

/// Returns the rules of the ingress namespace that end the open connections of a task which has lost
/// its access. They come before established connections are accepted.
pub(super) fn revoke() -> [Vec<Expr>; 2] {
    [OWN, ALL].map(|level| {
        vec![
            Expr::masked(Field::CtMark, level.mark, level.mark),
            Expr::iifname(TASKS),
            Expr::not_in_set([Field::InputName], level.links),
            Expr::jump("refuse"),
        ]
    })
}

/// Returns the host's input rules for the tasks with access to it, and adds their sets. They also
/// hold for addresses that the host has only just got. Its other firewalls still apply.
pub(super) fn host_input(rules: &mut Ruleset, mesh: &Mesh) -> Vec<Vec<Expr>> {
    add_control_ports(rules, mesh);
    let mut input = Vec::new();
    for (name, source, v6) in
        [("tasks4", Field::Ip4Source, false), ("tasks6", Field::Ip6Source, true)]
    {
        let tasks = with_access(mesh, NodeAccess::Own).map(|(_, task)| {
            let ipv4 = IpAddr::V4(task.addr);
            (vec![Value::from(if v6 { derived_ipv6(ipv4) } else { ipv4 })], Vec::new())
        });
        rules.set(Set::new(name, [source]), tasks);
        let from_task = [Expr::iifname(WEFT0), Expr::in_set([source], name)];
        input.push([&from_task[..], &[to_control_port(), Expr::jump("refuse")]].concat());
        input.push([&from_task[..], &[Expr::Verdict(Verdict::Return)]].concat());
    }
    input
}
