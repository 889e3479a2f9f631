//! Lists the ports of a node that a firewall concerns. Pure.

use crate::doctor::nat;
use ipnet::IpNet;
use std::fmt;
use std::net::{IpAddr, Ipv4Addr};
use weft_proto::addr::IngressSlice;
use weft_proto::object::DataPorts;
use weft_proto::spec::Protocol;
use weft_proto::{defaults, wire};
use weft_worker_network::firewall::Flow;

/// A port with its protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Port(pub(super) Protocol, pub(super) u16);

impl fmt::Display for Port {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.1, self.0)
    }
}

/// A port that Weft listens on.
#[derive(Clone, Copy, Debug)]
pub(super) struct Listener {
    pub(super) port: Port,
    pub(super) purpose: &'static str,
    pub(super) callers: Callers,
    /// False if the node works without it.
    pub(super) required: bool,
}

/// Who must reach a port.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Callers {
    Clients,
    /// Load balancers and monitoring. It has no authentication, so it is not for the internet.
    Neighbours,
    /// Managers that are not across NAT.
    Managers,
    Nodes,
    /// Nodes that are not across NAT. A worker opens the paths to the others itself.
    NodesWithoutNat,
    /// The same nodes. It has no authentication, so nobody else may.
    NodesOnly,
}

/// A published port.
#[derive(Clone, Copy, Debug)]
pub(super) struct Published {
    pub(super) port: Port,
    pub(super) target: u16,
    /// The node's addresses that serve it; `None`: all.
    pub(super) address: Option<IpNet>,
}

impl Published {
    /// Returns a connection through this port to a task.
    pub(super) fn flow(&self, task: Ipv4Addr) -> Flow {
        Flow::Published(self.port.0, self.port.1, (task, self.target))
    }
}

/// What a node needs from its firewall.
#[derive(Clone, Debug)]
pub(in crate::doctor) struct Needs {
    pub(super) listeners: Vec<Listener>,
    pub(super) published: Vec<Published>,
    /// The addresses that the other nodes send from.
    pub(super) peers: Vec<IpAddr>,
    pub(super) peers_without_nat: Vec<IpAddr>,
    pub(super) managers: Vec<IpAddr>,
    /// An address that a task may have; `None` without a routing mesh.
    pub(super) task: Option<Ipv4Addr>,
}

impl Needs {
    /// `control_port` is `None` on a worker, and `network` without a daemon or a cluster.
    pub(in crate::doctor) fn of(
        control_port: Option<u16>,
        mut managers: Vec<IpAddr>,
        data: DataPorts,
        network: Option<&wire::NodeNetwork>,
    ) -> Needs {
        let unknown = wire::NodeNetwork {
            health_port: defaults::HEALTH_PORT.into(),
            ..wire::NodeNetwork::default()
        };
        let network = network.unwrap_or(&unknown);
        let across_nat = nat::addresses(Some(network));
        managers.retain(|addr| !across_nat.contains(addr));
        let own = network.peer_addrs.iter().filter_map(|addr| addr.parse::<IpAddr>().ok());
        let peers_without_nat: Vec<_> = own.filter(|addr| !across_nat.contains(addr)).collect();
        let peers: Vec<_> =
            peers_without_nat.iter().copied().chain(nat::sources(network)).collect();
        let in_use = !peers.is_empty();
        let mut listeners = Vec::new();
        let mut add = |protocol, number: u32, purpose, callers, required| {
            let port = u16::try_from(number).ok().filter(|number| *number > 0);
            let port = port.map(|number| Port(protocol, number));
            listeners.extend(port.map(|port| Listener { port, purpose, callers, required }));
        };
        let (tcp, udp) = (Protocol::Tcp, Protocol::Udp);
        if let Some(port) = control_port {
            add(tcp, port.into(), "control traffic", Callers::Nodes, in_use);
        } else {
            let purpose = "the probe that tells a restart of the daemon from a failed machine";
            add(tcp, defaults::CONTROL_PORT.into(), purpose, Callers::Managers, false);
        }
        let is_worker = control_port.is_none() && in_use;
        let callers = if is_worker { Callers::NodesWithoutNat } else { Callers::Nodes };
        add(udp, data.wireguard.into(), "encrypted networks", callers, in_use);
        add(udp, data.vxlan.into(), "unencrypted networks", Callers::NodesOnly, network.uses_vxlan);
        for port in &network.http_ports {
            add(tcp, *port, "HTTP routes", Callers::Clients, true);
        }
        add(tcp, network.health_port, "health checks and metrics", Callers::Neighbours, false);
        let slices = network.routed.first().and_then(|net| net.parse::<ipnet::Ipv4Net>().ok());
        let offset = u32::from(*IngressSlice::TASK_OFFSETS.start());
        Needs {
            listeners,
            published: network.published.iter().filter_map(published).collect(),
            peers,
            peers_without_nat,
            managers,
            task: slices.map(|net| Ipv4Addr::from(u32::from(net.network()) + offset)),
        }
    }
}

fn published(port: &wire::node_network::Published) -> Option<Published> {
    Some(Published {
        port: Port(port.protocol().try_into().ok()?, port.port.try_into().ok()?),
        target: port.target.try_into().ok()?,
        address: port.address.parse().ok(),
    })
}
