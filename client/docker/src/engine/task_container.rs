//! Adds what only the cluster knows to the engine's description of a task's container: its networks,
//! addresses and ports. Pure.

use serde_json::{Map, Value, json};
use std::collections::BTreeSet;
use std::net::IpAddr;
use weft_proto::assignment::NetworkRecord;
use weft_proto::object::{ContainerStatus, Task};

/// What Swarm calls the network of the routing mesh.
const INGRESS: &str = "ingress";

/// The container of a task on this node.
#[derive(Clone, Debug)]
pub struct TaskContainer {
    /// The container.
    pub container: ContainerStatus,
    /// Its task.
    pub task: Task,
    /// The networks of the task.
    pub networks: Vec<NetworkRecord>,
}

/// A port that a container exposes, and where its node publishes it.
#[derive(Debug)]
struct Port {
    target: u16,
    protocol: String,
    published: Option<(String, u16)>,
}

/// The addresses of a container on a network, with the lengths of their prefixes.
#[derive(Debug, Default)]
struct Addresses {
    v4: Option<(IpAddr, u8)>,
    v6: Option<(IpAddr, u8)>,
}

impl TaskContainer {
    /// Completes its entry in a list of containers. `exposed` are the `ExposedPorts` of its image.
    pub(super) fn complete_summary(&self, summary: &mut Map<String, Value>, exposed: &Value) {
        let runs =
            summary.get("State").is_some_and(|state| state == "running" || state == "paused");
        let ports = self.ports(exposed).into_iter().filter(|_| runs).map(|port| {
            let mut shown = json!({"PrivatePort": port.target, "Type": port.protocol});
            if let Some((address, number)) = port.published {
                (shown["IP"], shown["PublicPort"]) = (address.into(), number.into());
            }
            shown
        });
        summary.insert("Ports".to_owned(), ports.collect());
        self.add_networks(summary, runs);
    }

    /// Completes the response to `docker inspect`.
    pub(super) fn complete_details(&self, details: &mut Map<String, Value>) {
        let runs = details.get("State").is_some_and(|state| state["Running"] == true);
        let exposed = details.get("Config").map_or(&Value::Null, |config| &config["ExposedPorts"]);
        let mut ports = Map::new();
        for port in self.ports(exposed).into_iter().filter(|_| runs) {
            let key = format!("{}/{}", port.target, port.protocol);
            let bindings = ports.entry(key).or_insert(Value::Null);
            if let Some((address, number)) = port.published {
                let mut all = bindings.as_array().cloned().unwrap_or_default();
                all.push(json!({"HostIp": address, "HostPort": number.to_string()}));
                *bindings = all.into();
            }
        }
        set(details, "NetworkSettings", "Ports", ports.into());
        self.add_networks(details, runs);
    }

    /// Returns its entry in the `Containers` of a network; `None` unless it runs there.
    pub(super) fn member_of(&self, network: &NetworkRecord) -> Option<Value> {
        let on_it = self.container.pid > 0 && self.task.addresses.contains_key(&network.id);
        let Addresses { v4, v6 } = self.addresses(network);
        let cidr = |addr: Option<(IpAddr, u8)>| {
            addr.map(|(addr, length)| format!("{addr}/{length}")).unwrap_or_default()
        };
        on_it.then(|| {
            json!({
                "Name": self.task.container_name(),
                "EndpointID": self.task.id.to_string(),
                "MacAddress": "",
                "IPv4Address": cidr(v4),
                "IPv6Address": cidr(v6),
            })
        })
    }

    fn add_networks(&self, container: &mut Map<String, Value>, runs: bool) {
        let endpoint = |id: String, addresses: Addresses| {
            // The addresses of a task that has ended may be another's by now.
            let Addresses { v4, v6 } = if runs { addresses } else { Addresses::default() };
            let [(v4, v4_length), (v6, v6_length)] = [v4, v6].map(|addr| {
                addr.map(|(addr, length)| (addr.to_string(), length)).unwrap_or_default()
            });
            json!({
                "NetworkID": id, "EndpointID": self.task.id.to_string(), "MacAddress": "",
                "IPAddress": v4, "IPPrefixLen": v4_length, "Gateway": "",
                "GlobalIPv6Address": v6, "GlobalIPv6PrefixLen": v6_length, "IPv6Gateway": "",
                "IPAMConfig": null, "Links": null, "Aliases": null, "DriverOpts": null,
            })
        };
        let mut networks: Map<_, _> = (self.networks.iter())
            .map(|on| (on.name.to_string(), endpoint(on.id.to_string(), self.addresses(on))))
            .collect();
        // Only as a last resort: tools that take any network of a container could pick this one,
        // which other tasks cannot reach.
        if let Some(addr) = self.task.ingress_addr.filter(|_| networks.is_empty()) {
            let addresses = Addresses { v4: Some((addr.into(), 32)), v6: None };
            networks.insert(INGRESS.to_owned(), endpoint(INGRESS.to_owned(), addresses));
        }
        set(container, "NetworkSettings", "Networks", networks.into());
        set(container, "HostConfig", "NetworkMode", "default".into());
    }

    fn addresses(&self, network: &NetworkRecord) -> Addresses {
        let Some(&addr) = self.task.addresses.get(&network.id) else {
            return Addresses::default();
        };
        let subnet = network.subnets().containing(addr).unwrap_or(network.subnet);
        let own = Some((addr, subnet.prefix_len()));
        if addr.is_ipv6() {
            return Addresses { v4: None, v6: own };
        }
        let derived = network.derived_ipv6(addr).zip(network.subnet6);
        Addresses { v4: own, v6: derived.map(|(addr, subnet)| (addr.into(), subnet.prefix_len())) }
    }

    /// Lists the ports in host mode, and the others of the image. As in Swarm mode, those of the
    /// routing mesh belong to the service.
    fn ports(&self, exposed: &Value) -> Vec<Port> {
        let mut ports: Vec<Port> = (self.task.spec.host_ports.iter())
            .map(|port| {
                let only = port.address.filter(|net| net.prefix_len() == net.max_prefix_len());
                let address =
                    only.map_or_else(|| "0.0.0.0".to_owned(), |net| net.addr().to_string());
                let published = Some((address, port.published));
                Port { target: port.target, protocol: port.protocol.to_string(), published }
            })
            .collect();
        let published: BTreeSet<_> =
            ports.iter().map(|port| (port.target, port.protocol.clone())).collect();
        let others = exposed.as_object().into_iter().flat_map(Map::keys).filter_map(|key| {
            let (target, protocol) = key.split_once('/').unwrap_or((key, "tcp"));
            Some((target.parse().ok()?, protocol.to_owned()))
        });
        let others = others.filter(|port| !published.contains(port));
        ports.extend(others.map(|(target, protocol)| Port { target, protocol, published: None }));
        ports
    }
}

/// Sets a field of a part of the engine's response. The part may be missing or null.
fn set(object: &mut Map<String, Value>, part: &str, field: &str, value: Value) {
    let part = object.entry(part).or_insert(Value::Null);
    match part.as_object_mut() {
        Some(fields) => drop(fields.insert(field.to_owned(), value)),
        None => *part = json!({ field: value }),
    }
}
