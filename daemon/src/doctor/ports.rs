//! Checks that the ports Weft needs are free or in use by Weft.

use crate::node::NodeFile;
use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use weft_proto::defaults::{CONTROL_PORT, HEALTH_PORT};
use weft_proto::finding::Finding;
use weft_proto::object::DataPorts;
use weft_proto::wire;

/// Role of this node, as far as its ports matter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    /// The daemon is not running, or not part of a cluster.
    Nothing,
    Worker,
    Manager,
}

impl Role {
    pub(super) fn of(info: Option<&wire::InfoResponse>) -> Self {
        match info.map_or("", |info| info.state.as_str()) {
            "manager" => Role::Manager,
            "worker" => Role::Worker,
            _ => Role::Nothing,
        }
    }
}

/// The owner of a listening port.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Holder {
    Unused,
    /// Program with this name.
    Program(String),
    /// A kernel device, which has no process.
    Kernel,
}

/// Port number and protocol.
type Port = (u16, &'static str);

/// Returns the port on which this node listens for control traffic: a manager's own, none on a
/// worker, and the default on a machine without a cluster, which may become a manager.
pub(super) fn control(file: Option<&NodeFile>) -> Option<u16> {
    file.map_or(Some(CONTROL_PORT), |file| file.raft_id.map(|_| file.advertise_addr.port()))
}

/// Lists the ports that weft uses, with their purpose.
fn ports(control: Option<u16>, data: DataPorts) -> impl Iterator<Item = (Port, &'static str)> {
    let control = control.map(|port| ((port, "tcp"), "control traffic between managers and nodes"));
    control.into_iter().chain([
        ((HEALTH_PORT, "tcp"), "health checks of external load balancers"),
        ((data.vxlan, "udp"), "unencrypted networks"),
        ((data.wireguard, "udp"), "encrypted networks"),
    ])
}

/// Returns the data path ports of this node's cluster, or the defaults if they are unknown.
pub(super) fn data(info: Option<&wire::InfoResponse>) -> DataPorts {
    let messages = info.and_then(|info| info.data_ports).unwrap_or_default();
    DataPorts::try_from(messages).unwrap_or_default()
}

/// Process name of Weft, including its WireGuard process.
const WEFT: &str = "weft";
/// Process name of Docker, which has the default control port on a manager of Swarm.
const DOCKER: &str = "dockerd";

pub(super) fn evaluate(
    control: Option<u16>,
    data: DataPorts,
    holders: &BTreeMap<Port, Holder>,
    role: Role,
) -> Finding {
    let mut held = Vec::new();
    for ((number, protocol), purpose) in ports(control, data) {
        let holder = holders.get(&(number, protocol)).unwrap_or(&Holder::Unused);
        let port = format!("{number}/{protocol}");
        let by = match holder {
            Holder::Unused => "free".to_owned(),
            Holder::Program(name) if name == WEFT => WEFT.to_owned(),
            // Stopping it would end the swarm's containers on this machine.
            Holder::Program(name) if name == DOCKER && Some(number) == control => {
                let says = format!("{name} listens on {port}, which weft needs for {purpose}");
                let remedy = "to run beside Docker Swarm, give managers another port: \
                              --advertise-addr IP:2390 for \"weft cluster init\" or \"join\"";
                return match role {
                    Role::Nothing => Finding::warning("ports", says, remedy),
                    Role::Worker | Role::Manager => Finding::problem("ports", says, remedy),
                };
            }
            Holder::Program(name) => {
                return Finding::problem(
                    "ports",
                    format!("{name} listens on {port}, which weft needs for {purpose}"),
                    format!("stop {name} or change its port; then restart the daemon"),
                );
            }
            Holder::Kernel if role == Role::Nothing => {
                return Finding::warning(
                    "ports",
                    format!(
                        "{port} is used by another program's kernel device, but weft needs it for \
                         {purpose}"
                    ),
                    "this is usually a Docker Swarm network: choose another port with \"weft \
                     cluster init --vxlan-port\"",
                );
            }
            Holder::Kernel => "the kernel".to_owned(),
        };
        held.push(format!("{port} {by}"));
    }
    Finding::ok("ports", held.join(", "))
}

/// Finds the listeners in this network namespace.
pub(super) fn observe(control: Option<u16>, data: DataPorts) -> BTreeMap<Port, Holder> {
    let mut sockets: BTreeMap<String, Port> = BTreeMap::new();
    let mut holders = BTreeMap::new();
    for ((number, protocol), _) in ports(control, data) {
        for table in [protocol.to_owned(), format!("{protocol}6")] {
            let text = fs::read_to_string(format!("/proc/self/net/{table}")).unwrap_or_default();
            for inode in listening(&text, number, protocol == "tcp") {
                sockets.insert(format!("socket:[{inode}]"), (number, protocol));
                holders.insert((number, protocol), Holder::Kernel);
            }
        }
    }
    let processes = fs::read_dir("/proc").into_iter().flatten().flatten();
    for process in processes.map(|entry| entry.path()) {
        let files = fs::read_dir(process.join("fd")).into_iter().flatten();
        for file in files.flatten() {
            let link = fs::read_link(file.path()).unwrap_or_default();
            if let Some(port) = link.to_str().and_then(|link| sockets.get(link)) {
                holders.insert(*port, Holder::Program(name(&process)));
            }
        }
    }
    holders
}

/// Program name of a process.
fn name(process: &Path) -> String {
    let line = fs::read(process.join("cmdline")).unwrap_or_default();
    let program = line.split(|byte| *byte == 0).next().unwrap_or_default();
    let program = String::from_utf8_lossy(program);
    let last = program.rsplit('/').next().unwrap_or_default();
    last.trim_end_matches(':').to_owned()
}

/// Inodes of the sockets that listen on a port, from a table of `/proc/net`. Pure.
fn listening(table: &str, port: u16, tcp: bool) -> Vec<u64> {
    const LISTEN: &str = "0A";
    table
        .lines()
        .skip(1)
        .filter_map(|line| {
            let mut words = line.split_whitespace();
            let local = words.nth(1)?;
            let state = words.nth(1)?;
            let inode = words.nth(5)?.parse().ok()?;
            let (_, number) = local.rsplit_once(':')?;
            let number = u16::from_str_radix(number, 16).ok()?;
            (number == port && (!tcp || state == LISTEN)).then_some(inode)
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_proto::finding::Grade;

    fn usual() -> DataPorts {
        DataPorts::default()
    }

    fn holders(port: u16, protocol: &'static str, holder: Holder) -> BTreeMap<Port, Holder> {
        BTreeMap::from([((port, protocol), holder)])
    }

    #[test]
    fn a_port_used_by_another_program_is_a_problem_that_names_it() {
        let nginx = holders(2377, "tcp", Holder::Program("nginx".to_owned()));
        let found = evaluate(Some(2377), usual(), &nginx, Role::Nothing);
        assert_eq!(found.grade, Grade::Problem);
        assert!(found.says.contains("nginx listens on 2377/tcp"), "{found:?}");
        let own = holders(2377, "tcp", Holder::Program("weft".to_owned()));
        assert_eq!(evaluate(Some(2377), usual(), &own, Role::Manager).grade, Grade::Ok);
    }

    #[test]
    fn nobody_is_told_to_stop_the_swarm_beside_this_cluster() {
        let docker = holders(2377, "tcp", Holder::Program("dockerd".to_owned()));
        assert_eq!(evaluate(Some(2390), usual(), &docker, Role::Manager).grade, Grade::Ok);
        assert_eq!(evaluate(None, usual(), &docker, Role::Worker).grade, Grade::Ok);
        let found = evaluate(control(None), usual(), &docker, Role::Nothing);
        assert_eq!(found.grade, Grade::Warning);
        assert!(!format!("{found:?}").contains("stop"), "{found:?}");
    }

    #[test]
    fn a_kernel_port_is_ours_while_this_node_is_in_a_cluster() {
        let vxlan = holders(4789, "udp", Holder::Kernel);
        assert_eq!(evaluate(Some(2377), usual(), &vxlan, Role::Nothing).grade, Grade::Warning);
        assert_eq!(evaluate(Some(2377), usual(), &vxlan, Role::Worker).grade, Grade::Ok);
    }

    #[test]
    fn the_ports_are_those_of_the_nodes_own_cluster() {
        let info = wire::InfoResponse {
            data_ports: Some(wire::DataPorts { vxlan: 7789, wireguard: 51820 }),
            ..wire::InfoResponse::default()
        };
        let swarm = holders(4789, "udp", Holder::Kernel);
        assert_eq!(evaluate(Some(2377), data(None), &swarm, Role::Nothing).grade, Grade::Warning);
        let beside = evaluate(Some(2377), data(Some(&info)), &swarm, Role::Worker);
        assert!(beside.says.contains("7789/udp free, 51820/udp free"), "{beside:?}");
    }

    const TCP: &str = "\
  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode
   0: 00000000:0949 00000000:0000 0A 00000000:00000000 00:00000000 00000000     0        0 4711 1 0 100 0
   1: 0100007F:0949 0100007F:A2C4 01 00000000:00000000 00:00000000 00000000     0        0 4712 1 0 20 4
";

    #[test]
    fn established_connections_are_not_listeners() {
        assert_eq!(listening(TCP, 2377, true), [4711]);
        assert!(listening(TCP, 2378, true).is_empty());
    }
}
